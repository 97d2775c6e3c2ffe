//! A worker of a named consumer charges two orders and stops. A worker on another node continues with the third.
//!
//! Run it with `cargo run -p gossip-network-node --example worker`.

#![expect(clippy::print_stdout, reason = "it shows what happens")]

use std::error::Error;
use std::time::Duration;

use gossip_node::{Builder, Consumer, Handle, Item, Key};

const TOPIC: &str = "orders";
const ORDERS: [&str; 4] = ["order-1", "order-2", "order-3", "order-4"];

/// Charges `count` orders, and returns them. A service would go on until it is told to stop.
fn work(node: &Handle, count: usize) -> Result<Vec<String>, Box<dyn Error>> {
    // The first worker creates the consumer, at the start of the history.
    let mut worker = node.consume(Consumer::named("billing").topic(TOPIC))?;
    let mut charged = Vec::new();

    while charged.len() < count {
        // A worker gets nothing while another is active. A service would ask again.
        match worker.next(Duration::from_secs(60))?.ok_or("no order has come")? {
            // After a crash, an order can come twice, so make its number a unique key.
            Item::Message(message) => {
                let order = String::from_utf8_lossy(&message.payload).into_owned();
                println!("{} charges {order}", node.local_addr());
                charged.push(order);
            }
            Item::Gap(gap) => println!("orders are lost: {gap:?}"),
        }
        // Commit after the work. If that fails, call `rewind` instead to get the order again.
        worker.commit()?;
    }

    // Dropping the worker lets another take over at once.
    Ok(charged)
}

fn main() -> Result<(), Box<dyn Error>> {
    // In production, use `from_key_file`, and one node per host with the default address and a data directory.
    let builder = Builder::new(Key([7; 32])).listen("127.0.0.1:0".parse()?);
    let first = builder.clone().spawn()?;
    let second = builder.join([first.local_addr()]).spawn()?;
    for order in ORDERS {
        first.send(TOPIC, order)?;
    }

    assert_eq!(work(&first, 2)?, ORDERS[..2]);
    assert_eq!(work(&second, 2)?, ORDERS[2..]);
    Ok(())
}

#[test]
fn second_worker_continues_where_the_first_stopped() {
    main().unwrap();
}
