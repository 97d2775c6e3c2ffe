//! Two nodes in a tokio program: one sends, and the other follows messages and members in one loop.

use std::error::Error;
use std::time::Duration;

use futures_util::StreamExt;
use gossip_node::{Builder, Key, Update};

#[tokio::main(flavor = "current_thread")]
#[expect(clippy::print_stdout, reason = "an example shows what happens")]
async fn main() -> Result<(), Box<dyn Error>> {
    // Without a handler, SIGTERM or Ctrl-C would end the process before the handover.
    let (mut on_signal, mut signals) = futures_channel::mpsc::channel(0);
    ctrlc::set_handler(move || _ = on_signal.try_send(()))?;
    // A cache would rather have a gap than wait for minutes through a partition.
    let builder = || {
        Builder::new(Key([7; 32])).listen(([127, 0, 0, 1], 0).into()).partition_wait(Duration::ZERO)
    };
    let first = builder().spawn_async()?;
    let second = builder().join([first.blocking().local_addr()]).spawn_async()?;
    let (mut cache, mut members) =
        (second.subscribe("cache").await?, second.follow_members().await?);
    let work = async {
        first.wait_caught_up(Duration::from_secs(40)).await?;
        first.send("cache", "user:42").await?;
        let key = loop {
            tokio::select! {
                Some(event) = members.next() => println!("node {}: {:?}", event.member.node, event.kind),
                update = cache.next() => match update.ok_or("the node has stopped")? {
                    Update::Message(message) => break String::from_utf8(message.payload)?,
                    Update::Gap(gap) => println!("missed {gap}: invalidate everything"),
                    Update::Connectivity(state) => println!("{state:?}"),
                },
            }
        };
        println!("invalidate {key}");
        Ok(())
    };
    let result = tokio::select! {
        result = work => result,
        _ = signals.next() => Ok(()),
    };
    tokio::try_join!(first.shutdown(), second.shutdown())?;
    result
}

#[test]
fn runs() {
    main().unwrap();
}
