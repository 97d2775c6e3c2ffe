//! `gossip list-networks`.

use crate::api;
use crate::cli::network_text::{ports, ports_text};
use crate::cli::render::columns::table;
use crate::cli::render::{kind_json, links_text};
use crate::cli::{Error, Global, output};
use crate::network::{self, Record, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-networks
  gossip list-networks --json";

/// Lists the user's networks, including those with unreadable state.
pub(crate) fn run(global: &Global) -> Result<(), Error> {
    let state = StateDir::from_env()?;
    let mut networks = state.list()?;
    for network::Elsewhere { name, host, directory } in state.elsewhere() {
        output::note(&format!(
            "network {name} of host {host} was started in another boot or container and is \
             ignored: {}",
            directory.display()
        ));
    }

    networks.sort_by(|(one, _), (other, _)| one.cmp(other));
    if networks.is_empty() && !global.json {
        output::note("you have no networks; `gossip start-network` starts one");
        return Ok(());
    }

    let listed = networks.into_iter().map(|(name, record)| listed(&name, record));
    let (rows, documents): (Vec<_>, Vec<_>) = listed.unzip();
    let text = table(["network", "topology", "nodes", "ports"], rows);
    output::answer(global, &api::NetworkList { networks: documents }, &text)
}

/// A network's table row and JSON entry. For unreadable state, both give the reason.
fn listed(name: &str, record: Result<Record, network::Error>) -> ([String; 4], api::Listed) {
    match record {
        Ok(record) => {
            let all = record.nodes.len();
            let up = record.nodes.iter().filter(|node| record.is_running(node)).count();
            let up_text = format!("{up} of {all} up");
            let document = api::Listed::Running {
                network: name.into(),
                topology: kind_json(&record),
                rewired: record.rewired,
                node_count: all,
                up,
                ports: ports(&record),
            };
            ([name.into(), links_text(&record), up_text, ports_text(&record)], document)
        }
        Err(error) => {
            let reason = Error::from(error).on_one_line();
            let row = [name.into(), format!("broken: {reason}"), String::new(), String::new()];
            (row, api::Listed::Broken { network: name.into(), broken: reason })
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::test_record::record;
    use crate::network::Rewiring;

    #[test]
    fn a_broken_network_is_listed_with_the_reason() {
        let broken = network::Error::StateBroken("/x/network.json".into(), "cut short".into());
        let (row, document) = listed("old", Err(broken));
        let document = json!(document);
        let reason = "cannot read /x/network.json: it is cut short";
        assert_eq!(row, ["old", &format!("broken: {reason}"), "", ""]);
        assert_eq!(document, json!({ "network": "old", "broken": reason }));
        let (row, document) = listed("default", Ok(record()));
        let document = json!(document);
        assert_eq!(row, ["default", "circular", "0 of 2 up", "7001 to 7002"]);
        assert_eq!(document["ports"], json!([7001, 7002]));
        let rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 7 });
        let (row, document) = listed("default", Ok(Record { rewired, ..record() }));
        let document = json!(document);
        assert_eq!((&*row[1], &document["rewired"]["seed"]), ("circular, rewired", &json!(7)));
    }
}
