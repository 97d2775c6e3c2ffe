//! iroh-gossip as in its README, but without relays or discovery. The mode is Tokio's runtime:
//! `current_thread` or `multi_thread`.

use std::net::SocketAddrV4;

use futures_util::TryStreamExt;
use gossip_bench_libraries::{Args, Outcome, on_message, payloads};
use iroh::address_lookup::memory::MemoryLookup;
use iroh::endpoint::presets;
use iroh::protocol::Router;
use iroh::{Endpoint, EndpointAddr, RelayMode, SecretKey};
use iroh_gossip::api::Event;
use iroh_gossip::{ALPN, Gossip, TopicId};
use tokio::runtime::Builder;

/// The default of 4,096 leaves little room for headers beside a payload of 4 kB.
const MESSAGE_BYTES_MAX: usize = 1 << 16;

fn main() -> Outcome {
    let args = Args::parse();
    let mut runtime = match args.mode.as_str() {
        "current_thread" => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    runtime.enable_all().build()?.block_on(run(args))
}

async fn run(Args { addr, seeds, .. }: Args) -> Outcome {
    let key = |addr: &SocketAddrV4| SecretKey::from_bytes(&[addr.ip().octets()[3]; 32]);
    let lookup = MemoryLookup::new();
    for seed in &seeds {
        lookup
            .add_endpoint_info(EndpointAddr::new(key(seed).public()).with_ip_addr((*seed).into()));
    }
    let endpoint = Endpoint::builder(presets::Minimal)
        .secret_key(key(&addr))
        .address_lookup(lookup)
        .relay_mode(RelayMode::Disabled)
        .clear_ip_transports()
        .bind_addr(addr)?
        .bind()
        .await?;
    let gossip = Gossip::builder().max_message_size(MESSAGE_BYTES_MAX).spawn(endpoint.clone());
    let _router = Router::builder(endpoint).accept(ALPN, gossip.clone()).spawn();
    let bootstrap = seeds.iter().map(|seed| key(seed).public()).collect();
    let topic = gossip.subscribe_and_join(TopicId::from_bytes([1; 32]), bootstrap).await?;
    let (sender, mut receiver) = topic.split();
    println!("ready");
    tokio::spawn(async move {
        let mut payloads = payloads();
        while let Some(payload) = payloads.recv().await {
            sender.broadcast(payload.into()).await.expect("the topic is open");
        }
    });
    // A task gets as many turns as those of the library. The future of `block_on` gets fewer.
    let subscriber = tokio::spawn(async move {
        while let Some(event) = receiver.try_next().await.expect("the topic is open") {
            match event {
                Event::Received(message) => on_message(&message.content),
                Event::Lagged => println!("gap"),
                Event::NeighborUp(_) | Event::NeighborDown(_) => {}
            }
        }
    });
    Ok(subscriber.await?)
}
