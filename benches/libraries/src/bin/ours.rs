//! Our library with its defaults, so it encrypts. The mode is the call: `send`, `enqueue` or `send_all`.

use std::time::Duration;
use std::{iter, thread};

use gossip_bench_libraries::{Args, Outcome, on_message, payloads};
use gossip_node::{Builder, Item, Key};

fn main() -> Outcome {
    let Args { mode, addr, seeds } = Args::parse();
    let node = Builder::new(Key([1; 32])).listen(addr.into()).join(seeds).spawn()?;
    let items = node.subscribe("bench")?;
    node.wait_caught_up(Duration::from_secs(60))?;
    println!("ready");
    thread::Builder::new().name("subscriber".into()).spawn(|| {
        for item in items {
            match item {
                Item::Message(message) => on_message(&message.payload),
                Item::Gap(_) => println!("gap"),
            }
        }
    })?;
    let mut payloads = payloads();
    while let Some(payload) = payloads.blocking_recv() {
        match mode.as_str() {
            "send" => node.send("bench", payload).map(drop)?,
            "enqueue" => node.enqueue("bench", payload)?,
            _ => {
                let waiting = iter::successors(Some(payload), |_| payloads.try_recv().ok());
                node.send_all("bench", &Vec::from_iter(waiting), &mut Vec::new())?;
            }
        }
    }
    Ok(())
}
