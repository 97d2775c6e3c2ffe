//! Three nodes write to a replicated configuration map at once, and agree on the result.
//!
//! Run it with `cargo run -p gossip-network-node --example config_map`. The map is in `map.rs`.

#![expect(clippy::print_stdout, reason = "it shows what happens")]

mod map;

use std::error::Error;
use std::time::Duration;

use gossip_node::{Builder, Key};
use map::ConfigMap;

fn main() -> Result<(), Box<dyn Error>> {
    // In production, use `from_key_file`, and one node per host with the default address.
    let builder = Builder::new(Key([7; 32])).encrypt().listen("127.0.0.1:0".parse()?);
    let first = builder.clone().spawn()?;
    let builder = builder.join([first.local_addr()]);
    let mut maps = Vec::new();
    for node in [first, builder.clone().spawn()?, builder.spawn()?] {
        maps.push(ConfigMap::new(node)?);
    }

    for (map, level) in maps.iter().zip(["error", "info", "debug"]) {
        map.set("log-level", level)?;
    }
    while maps.iter().any(|map| map.get("log-level").is_none())
        || maps.iter().any(|map| map.get("log-level") != maps[0].get("log-level"))
    {
        for map in &mut maps {
            map.poll(Duration::from_millis(10))?;
        }
    }
    println!("all nodes have log-level = {:?}", maps[0].get("log-level"));
    Ok(())
}

#[test]
fn concurrent_writers_agree() {
    main().unwrap();
}
