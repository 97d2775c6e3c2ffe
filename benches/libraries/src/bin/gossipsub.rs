//! libp2p's gossipsub with its defaults, over TCP, Noise and Yamux. The mode is `signed` or
//! `unsigned`.

use std::net::SocketAddrV4;
use std::time::Duration;

use futures_util::StreamExt;
use gossip_bench_libraries::{Args, Outcome, on_message, payloads};
use libp2p::gossipsub::{
    Behaviour, ConfigBuilder, Event, IdentTopic, MessageAuthenticity, ValidationMode,
};
use libp2p::identity::Keypair;
use libp2p::multiaddr::{Multiaddr, Protocol};
use libp2p::swarm::SwarmEvent;
use libp2p::{SwarmBuilder, noise, tcp, yamux};

/// Longer than any run, because nothing would dial a peer again.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let Args { mode, addr, seeds } = Args::parse();
    let key = Keypair::generate_ed25519();
    let (authenticity, validation) = match mode.as_str() {
        "signed" => (MessageAuthenticity::Signed(key.clone()), ValidationMode::Strict),
        _ => (MessageAuthenticity::Author(key.public().into()), ValidationMode::Permissive),
    };
    let config = ConfigBuilder::default().validation_mode(validation).build()?;
    let mut gossipsub: Behaviour = Behaviour::new(authenticity, config)?;
    let topic = IdentTopic::new("bench");
    gossipsub.subscribe(&topic)?;
    let mut swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)?
        .with_behaviour(|_| gossipsub)?
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIMEOUT))
        .build();
    let tcp = |addr: SocketAddrV4| Multiaddr::from(*addr.ip()).with(Protocol::Tcp(addr.port()));
    swarm.listen_on(tcp(addr))?;
    seeds.into_iter().try_for_each(|seed| swarm.dial(tcp(seed)))?;
    let mut payloads = payloads();
    loop {
        tokio::select! {
            Some(payload) = payloads.recv() => {
                swarm.behaviour_mut().publish(topic.clone(), payload)?;
            }
            event = swarm.select_next_some() => match event {
                SwarmEvent::Behaviour(Event::Message { message, .. }) => on_message(&message.data),
                SwarmEvent::Behaviour(Event::Subscribed { .. }) => println!("ready"),
                SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
    }
}
