//! One node sets a configuration value, and a node that joins later follows it.
//!
//! Run it with `cargo run -p gossip-network-node --example config_map`.

#![expect(clippy::print_stdout, reason = "it shows what happens")]

use gossip_node::{Builder, Item, Key, StartAt};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // In production, use `from_key_file`, and one node per host with the default address.
    let builder = Builder::new(Key([7; 32])).listen("127.0.0.1:0".parse()?);
    let first = builder.clone().spawn()?;
    first.send_retained("config/log-level", "debug")?;

    let second = builder.join([first.local_addr()]).spawn()?;
    for item in second.subscribe_prefix("config/", StartAt::Retained)?.take(1) {
        let Item::Message(value) = item else { continue };
        match &value.payload[..] {
            [] => println!("{} is cleared", value.topic),
            text => println!("{} = {}", value.topic, String::from_utf8_lossy(text)),
        }
    }
    Ok(())
}

#[test]
fn late_joiner_gets_the_value() {
    main().unwrap();
}
