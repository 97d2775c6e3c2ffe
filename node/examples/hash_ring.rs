//! Keeps a consistent-hash ring of the members, on which a tag sets each one's weight.
//!
//! A live member has as many points on the ring as its weight, so it owns a proportional fraction
//! of the keys.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::{Builder, Key, NodeId, members::State};

fn hash(text: &str) -> [u8; 32] {
    blake3::hash(text.as_bytes()).into()
}

#[cfg_attr(test, test)]
#[allow(clippy::print_stdout, reason = "it shows what happens")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let builder = Builder::new(Key([7; 32])).listen("127.0.0.1:0".parse()?);
    let first = builder.clone().tag("weight", "50").spawn()?;
    let second = builder.tag("weight", "100").join([first.local_addr()]).spawn()?;

    let events = first.follow_members()?;
    let mut ring = BTreeMap::<[u8; 32], NodeId>::new();
    // Applies member events until the ring has this many points, and returns the owner of one key.
    let mut follow_until = |points| -> Result<NodeId, Box<dyn std::error::Error>> {
        while ring.len() != points {
            let member = events.recv_timeout(Duration::from_secs(60))?.member;
            // Replace the member's points. A member that has left or failed gets none.
            ring.retain(|_, node| *node != member.node);
            let weight = member.tags.get("weight").filter(|_| member.state == State::Alive);
            let weight: u16 = weight.and_then(|it| it.parse().ok()).unwrap_or(0);
            ring.extend((0..weight).map(|i| (hash(&format!("{}/{i}", member.node)), member.node)));
        }
        // A key belongs to the next point on the ring, wrapping around at the end.
        Ok(*ring.range(hash("user:42")..).chain(&ring).next().ok_or("no members")?.1)
    };
    println!("user:42 is at node {}", follow_until(50 + 100)?);
    first.set_tags([("weight", "200")])?;
    println!("user:42 is at node {}", follow_until(200 + 100)?);
    second.shutdown()?;
    // Only the first node's points remain, so it owns every key.
    assert_eq!(follow_until(200)?, first.info()?.node);
    Ok(())
}
