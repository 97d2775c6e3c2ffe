//! Names each Rust item that the last release's user docs and the crates' front pages show.
//!
//! The compiler is the test: nothing here runs. Removing a line breaks a documented program, and
//! needs an upgrade step in the changelog. Every other public item is free to change.

#![expect(dead_code, unused_imports, reason = "the items only have to exist")]

type Fallible = Result<(), Box<dyn std::error::Error>>;

/// Names functions, constants and variants without using them.
macro_rules! exist {
    ($($item:path),* $(,)?) => { $(let _ = $item;)* };
}

mod program {
    use std::process::ExitCode;
    use std::time::Duration;

    use gossip::strategy::{
        Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rounds, Settings,
        Signal, SignalKind, Strategy, register,
    };

    fn entry_points(factory: fn() -> Factory) -> ExitCode {
        gossip::hostile::check(register(factory()).unwrap(), 0..20).unwrap();
        gossip::main_with([factory()])
    }

    fn parameters<S: Strategy + 'static>(build: fn() -> S) -> Factory {
        let second = Duration::from_secs(1);
        Factory::new("name", "summary", move |settings| {
            let _: u32 = settings.integer("fanout", 2, 0..=100);
            let _: Duration = settings.duration("wait", second, second..=second);
            exist!(Settings::fraction, Settings::duration_or_auto, Settings::boolean);
            exist!(Settings::choice::<u8, 2>);
            build()
        })
    }

    fn handlers<S: Strategy>() {
        exist!(S::on_publish, S::on_copy, S::on_stale_copy, S::on_signal, S::on_timer, S::deadline);
        exist!(S::is_spreading, S::max_delay, S::polls_when_idle, S::learns_routes, S::trace_as);
        exist!(S::pushes_payloads, S::is_eager, S::relays_chunks, S::acknowledges_with_copies);
    }

    fn actions(cx: &mut Context<'_>, link: LinkId, message: &Message<'_>, signal: &Signal<'_>) {
        let links = cx.links();
        let _ = cx.rng().sample(links, 2);
        let _: Monotonic = cx.now().monotonic;
        let _: Vec<MessageId> = signal.ids().collect();
        cx.signal(link, SignalKind::custom(0), message.id());
        exist!(Context::send_copy, Context::signal_list, Context::signal_data, Context::is_known);
        exist!(SignalKind::ANNOUNCE, SignalKind::REQUEST, SignalKind::GRAFT, SignalKind::PRUNE);
        exist!(Signal::kind, CopyKind::First);
    }
}

mod node {
    use std::time::Duration;

    use gossip_node::protocol::{Effect, FaultRule, Spreading};
    use gossip_node::strategy::register;
    use gossip_node::{
        AsyncHandle, AsyncWorker, Batch, Builder, Connectivity, Consumer, Cursor, Encryption,
        Error, Gap, Handle, Item, Key, Keys, Limits, Message, MessageId, NodeId, Reader, Refused,
        RetainError, ShutdownError, SpawnError, Stamp, StartAt, StorageError, StorageFailure,
        Subscription, Update, Worker, members,
    };

    use super::Fallible;

    fn builder(keys: Keys) -> Fallible {
        let _ = Builder::new(keys).join(["seed:7000"]).tag("role", "db").data_dir("data");
        let _ = Builder::new(Key([1; 32])).listen("127.0.0.1:0".parse()?).adopt_data_dir("0a1b");
        let _: Handle = Builder::from_key_file("cluster.key")?.encrypt().spawn()?;
        exist!(Builder::batch, Builder::gap_timeout, Builder::partition_wait, Builder::spreading);
        exist!(Builder::min_members, Builder::discovery_time, Builder::commit_interval);
        exist!(Builder::control_port, Builder::metrics, Builder::clock_skew_secs);
        exist!(Builder::spawn_async, Builder::encryption, Builder::spool_bytes_max);
        exist!(Limits::message_bytes_max);
        let _ = Limits { messages_max: 1_600, ..Limits::default() };
        Ok(())
    }

    fn sending(node: &Handle, timeout: Duration) -> Result<(), Error> {
        let mut ids: Vec<MessageId> = vec![
            node.send("topic", "text")?,
            node.send_timeout("topic", b"bytes", timeout)?,
            node.try_send("topic", "text")?,
            node.send_confirmed("topic", "text", 2, timeout)?,
            node.send_retained("topic", "text")?,
            node.send_retained_timeout("topic", "text", timeout)?,
            node.clear_retained("topic")?,
            node.clear_retained_timeout("topic", timeout)?,
        ];
        node.send_all("topic", &["one", "two"], &mut ids)?;

        let _: usize = node.confirm(ids[0], 2, timeout)?;
        node.confirm_all(&ids, 2, timeout)?;
        node.enqueue("topic", "text")?;
        node.flush()
    }

    fn reading(node: &Handle, cursor: Cursor, timeout: Duration) -> Fallible {
        let items: Subscription = node.subscribe("topic")?;
        match items.recv_timeout(timeout)? {
            Item::Message(Message { id, payload, stamp, replayed, .. }) => {
                let _: (NodeId, Vec<u8>, Stamp, bool) = (id.origin.node, payload, stamp, replayed);
            }
            Item::Gap(gap) => drop((gap.is_unnamed(), gap.to_string())),
        }

        let mut reader: Reader = node.reader(Some("topic"), StartAt::Cursor(cursor))?;
        reader.report_connectivity();
        let _ = reader.read(timeout).map(|Batch { items, connectivity, .. }| (items, connectivity));
        exist!(Handle::subscribe_from, Handle::subscribe_prefix, Handle::prefix_reader);
        exist!(Handle::retained, Handle::unknown_retained, Handle::wait_caught_up);
        exist!(StartAt::Beginning, StartAt::Now, StartAt::Retained);
        exist!(Connectivity::CutOff, Connectivity::CaughtUp);
        Ok(())
    }

    fn consuming(node: &Handle, id: MessageId, timeout: Duration) -> Result<(), Error> {
        let consumer = Consumer::named("billing").topic("orders").start_at(StartAt::Now);
        let mut worker: Worker = node.consume(consumer.ignore_partitions(true))?;
        let _: Option<Item> = worker.next(timeout)?;
        worker.commit()?;
        worker.rewind();

        let _ = node.consumers()?.into_iter().map(|it| (it.name, it.workers, it.lag));
        node.reset_consumer("billing", StartAt::Beginning)?;
        node.skip_message("billing", id)?;
        exist!(Error::Consumer);
        node.remove_consumer("billing")
    }

    fn operating(node: &Handle, keys: Keys) -> Result<(), Error> {
        let table: members::Table = node.member_table()?;
        let _ = (table.live().count(), table.is_complete, node.info()?.node);
        let _ = node.follow_members()?.map(|event| (event.kind, event.member.addr));
        node.set_tags([("zone", "b")])?;
        node.remove_tags(["zone"])?;
        node.set_keys(keys)?;

        let effect = Effect { loss: 1.0, ..Effect::default() };
        exist!(Handle::forget_member, Handle::local_addr, Handle::shutdown);
        node.set_faults(vec![FaultRule { from: vec![], to: vec![], effect }])
    }

    fn errors(error: &Error, shutdown: &ShutdownError) {
        let _ = matches!(error, Error::Refused(Refused::Full) | Error::Unconfirmed { .. });
        let _ = matches!(error, Error::Storage(StorageFailure { ids, .. }) if ids.is_empty());
        let _ = matches!(error, Error::NotCaughtUp | Error::TooFewMembers { .. });
        let _ = matches!(shutdown, ShutdownError::Undelivered(_));
    }

    async fn asynchronous(node: AsyncHandle, timeout: Duration) -> Fallible {
        node.send("topic", "text").await?;
        node.send_timeout("topic", "text", timeout).await?;
        node.send_retained("topic", "text").await?;
        node.enqueue("topic", "text").await?;
        node.flush().await?;

        let _updates = node.subscribe_from(Some("topic"), StartAt::Now).await?;
        let mut worker: AsyncWorker = node.consume(Consumer::named("billing")).await?;
        let _: Item = worker.next().await?;
        worker.commit().await?;

        exist!(Update::Message, Update::Gap, Update::Connectivity, AsyncHandle::blocking);
        Ok(node.shutdown().await?)
    }
}

mod protocol {
    use std::net::SocketAddr;

    use gossip_protocol::{
        Config, Event, Faults, Gap, Key, Limits, Monotonic, Node, NodeId, NodeOptions, Now,
        Outputs, PeerAddr, Refused, SlowPeers, Stamp, Start, Statistics, Timing, Topic, Wall,
        fresh_incarnation, incarnation_at, members, strategy,
    };

    use super::Fallible;

    fn driver(addr: SocketAddr) -> Fallible {
        let start = Start { incarnation: 1, nonce: [1; 16] };
        let now = Now { monotonic: Monotonic(0), wall: Wall(0) };
        let mut config = Config::new(NodeId(1), start, Key([7; 32]), 1);
        config.neighbours = vec![PeerAddr { node: NodeId(2), addr }];
        config.validate()?;
        let _ = (config.launch.is_some(), Timing::default().leave_timeout);

        let mut node = Node::new(&config, now);
        let mut out = Outputs::default();
        node.set_options(NodeOptions::default());
        node.send(now, b"banana", 1)?;
        node.tick(now);
        node.flush(&mut out);
        out.datagrams().for_each(|(to, bytes)| node.receive(now, to, bytes));
        let _ = matches!(out.events[0], Event::Delivered { .. } | Event::NumberTaken { .. });
        out.clear();
        Ok(node.restore(now, None, 0, [(b"stored", false)])?)
    }

    fn further_calls() {
        exist!(Node::deadline, Node::receive_alone, Node::count_socket_errors, Node::link);
        exist!(Node::send_on, Node::send_retained, Node::send_window, Node::subscribe, Node::read);
        exist!(Node::messages, Node::status, Node::statistics, Node::secure, Node::set_keys);
        exist!(Node::hand_over, Node::is_handed_over, Node::unshared, Node::leave, Node::has_left);
        exist!(Limits::message_bytes_max, Refused::Full);
    }
}

mod simulator {
    use gossip_sim::analysis::run_metrics::{RunMetrics, Summary, metrics};
    use gossip_sim::analysis::summary::{Measured, estimate};
    use gossip_sim::analysis::theory::laws;
    use gossip_sim::hostile::check;
    use gossip_sim::simulator::experiment::{Experiment, Incident, Running, Seeds, Workload};
    use gossip_sim::simulator::{Host, Hosts, Simulation, Violation};
    use gossip_sim::topology::file::import;
    use gossip_sim::topology::{Kind, build};

    use super::Fallible;

    fn experiment(effect: gossip_protocol::Effect) -> Fallible {
        let seeds = Seeds::drawn_from(1);
        let (graph, _) = build(Kind::Random { degree: Some(3) }, 100, seeds.graph)?;
        let experiment = Experiment { seeds, effect, ..Experiment::default() };

        let runs = vec![Measured::of(experiment.run(&graph)?.into(), &experiment.spreading)];
        let _ = estimate(&runs, "coverage").map(|it| (it.mean, it.margin));
        Ok(())
    }

    fn network_model(hosts: Hosts, host: Host) {
        let _ = (hosts.mtu, hosts.drop_fragments, hosts.packet_loss);
        let _ = (host.uplink, host.downlink, host.delay, host.jitter, host.wander);
        exist!(Simulation::on_hosts, Simulation::host_traffic);
        exist!(Simulation::set_security, Simulation::set_keys);
    }
}
