//! Three replicas cache rows of one database, and invalidate each other's copies after a write.
//!
//! Run it with `cargo run -p gossip-network-node --example cache_invalidation`.

#![expect(clippy::print_stdout, reason = "it shows what happens")]

use std::collections::HashMap;
use std::error::Error;
use std::time::Duration;

use gossip_node::{Builder, Handle, Item, Key, StartAt, Subscription};

const TOPIC: &str = "cache";

type Database = HashMap<&'static str, &'static str>;

struct Replica {
    node: Handle,
    invalidations: Subscription,
    cache: HashMap<String, String>,
}

impl Replica {
    fn new(builder: Builder) -> Result<Self, Box<dyn Error>> {
        // Clearing the cache after a gap is better than serving stale rows while the node waits
        // for a partition to heal.
        let node = builder.partition_wait(Duration::ZERO).spawn()?;
        // The cache begins empty, so earlier invalidations do not matter.
        let invalidations = node.subscribe_from(Some(TOPIC), StartAt::Now)?;
        Ok(Self { node, invalidations, cache: HashMap::new() })
    }

    fn get(&mut self, database: &Database, key: &str) -> &str {
        self.cache.entry(key.into()).or_insert_with(|| database[key].into())
    }

    fn apply(&mut self, item: Item) {
        match item {
            Item::Message(message) => {
                self.cache.remove(&*String::from_utf8_lossy(&message.payload));
            }
            // The missed messages could have named any key.
            Item::Gap(_) => self.cache.clear(),
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    // In production, use `from_key_file`, and one replica per host with the default address.
    let builder = Builder::new(Key([7; 32])).listen("127.0.0.1:0".parse()?);
    let first = Replica::new(builder.clone())?;
    let builder = builder.join([first.node.local_addr()]);
    let mut replicas = [first, Replica::new(builder.clone())?, Replica::new(builder)?];

    let mut database = Database::from([("user:42", "Ada")]);
    for replica in &mut replicas {
        println!("before: {}", replica.get(&database, "user:42"));
    }

    // Write first: a replica may reload the row as soon as it gets the message.
    database.insert("user:42", "Grace");
    replicas[0].node.send(TOPIC, "user:42")?;

    for replica in &mut replicas {
        // A server would `select!` on this channel and its requests.
        replica.apply(replica.invalidations.recv_timeout(Duration::from_secs(60))?);
        let name = replica.get(&database, "user:42");
        println!("after: {name}");
        assert_eq!(name, "Grace");
    }
    Ok(())
}

#[test]
fn every_replica_drops_the_stale_row() {
    main().unwrap();
}
