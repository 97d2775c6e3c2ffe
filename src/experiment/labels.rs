//! Shortens the strategies in the labels of cases to the parameters in which they differ.

use std::collections::{BTreeMap, BTreeSet};

use super::Case;

/// Sets [`Case::labels`] on the axis `strategy`, if there is one.
pub(crate) fn shorten(axes: &[String], cases: &mut [Case]) {
    let Some(axis) = axes.iter().position(|axis| axis == "strategy") else { return };
    let in_full = |case: &Case| format!("{:#}", case.scenario.strategy);
    let strategies = cases.iter().map(|case| (case.values[axis].as_str(), in_full(case)));
    let labels = shortened(&strategies.collect());
    for case in cases {
        case.labels[axis].clone_from(&labels[&case.values[axis]]);
    }
}

/// Leaves out each `parameter=value` that all of several strategies with one name have.
/// `strategies` maps each as it was written to its form with all defaults.
fn shortened(strategies: &BTreeMap<&str, String>) -> BTreeMap<String, String> {
    let mut by_name: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for text in strategies.keys() {
        by_name.entry(text.split(':').next().unwrap_or(text)).or_default().push(text);
    }

    let mut labels = BTreeMap::new();
    for (name, variants) in &by_name {
        let differs = |it: &&str| variants.iter().any(|text| !parameters(text).contains(it));
        let differing = variants.iter().flat_map(|text| parameters(text)).filter(differs);
        let keys: BTreeSet<&str> = differing.map(key).collect();

        let own = |text: &&str| {
            let mut own = parameters(text);
            let is_bare = own.is_empty();
            own.retain(differs);
            // Without parameters, the label would stand for the defaults of the shared ones too.
            if own.is_empty() && !is_bare {
                own = parameters(&strategies[text]);
                own.retain(|it| keys.contains(key(it)));
            }
            own.join(",")
        };
        let own: Vec<String> = variants.iter().map(own).collect();
        let distinct: BTreeSet<&String> = own.iter().filter(|it| !it.is_empty()).collect();
        let is_clear = distinct.len() == variants.len();

        for (text, own) in variants.iter().zip(&own) {
            let label = if is_clear { format!("{name}:{own}") } else { (*text).into() };
            labels.insert((*text).to_owned(), label);
        }
    }
    labels
}

fn parameters(strategy: &str) -> Vec<&str> {
    strategy.split_once(':').map_or(Vec::new(), |(_, all)| all.split(',').collect())
}

fn key(parameter: &str) -> &str {
    parameter.split('=').next().unwrap_or(parameter)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::StrategyChoice;

    use super::*;

    fn labels(strategies: &str) -> String {
        let in_full = |text: &str| format!("{:#}", text.parse::<StrategyChoice>().unwrap());
        let labels = shortened(&strategies.split(' ').map(|it| (it, in_full(it))).collect());
        Vec::from_iter(strategies.split(' ').map(|it| labels[it].as_str())).join(" ")
    }

    #[test]
    fn shared_parameters_are_left_out() {
        assert_eq!(
            labels("mongering:fanout=1,k=2 mongering:k=2,fanout=3 push:fanout=2"),
            "mongering:fanout=1 mongering:fanout=3 push:fanout=2"
        );
        assert_eq!(
            labels("mongering:k=1,feedback=no,mode=pull mongering:k=2,feedback=no"),
            "mongering:k=1,mode=pull mongering:k=2"
        );
    }

    #[test]
    fn default_is_named_where_nothing_else_differs() {
        assert_eq!(
            labels("mongering:k=9 mongering:k=9,mode=pull"),
            "mongering:mode=push mongering:mode=pull"
        );
        assert_eq!(
            labels("mesh:degree=8 mesh:degree=8,large=push"),
            "mesh:large=auto mesh:large=push"
        );
    }

    #[test]
    fn labels_stay_distinct_and_keep_a_parameter() {
        for strategies in [
            "flood push:fanout=3",
            "push push:fanout=1",
            "mongering:k=9 mongering:k=9,mode=push",
            "mongering:fanout=1,k=2 mongering:k=2,fanout=1",
        ] {
            assert_eq!(labels(strategies), strategies);
        }
    }
}
