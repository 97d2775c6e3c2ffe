//! Configures and starts a node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use gossip_protocol::members::{self, Tags};
use gossip_protocol::{
    ClusterOptions, ClusterOptionsError, Config, ConfigError, Encryption, Incarnation, Key, Keys,
    Limits, NodeId, NodeOptions, PeerAddr, Security, SecurityError, SlowPeers, Spreading, Start,
    Timing, fresh_incarnation,
};

use crate::discovery::{self, ParseSeedError};
#[cfg(feature = "async")]
use crate::handle::asynchronous::AsyncHandle;
use crate::handle::{Handle, Running};
use crate::key::{self, read_keys};
use crate::runtime::clock::Clock;
use crate::runtime::{self, ClusterConfig, HANDOVER_TIMEOUT, Options, Runtime};

mod bound;
mod launch;
#[cfg(feature = "storage")]
mod restore;

pub use bound::Bound;
use bound::Servers;
pub use launch::Launch;

/// With port 0, the maximum attempts to find a port number that is free for both UDP and TCP.
const PORT_ATTEMPTS: usize = 16;

/// Why a node could not be started. Nothing stays bound or locked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// This seed is invalid.
    #[error("invalid seed '{0}': {1}")]
    Seed(String, #[source] ParseSeedError),
    /// A number, limit or interval is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The name, the number of links or the advertised address is invalid.
    #[error(transparent)]
    Cluster(#[from] ClusterOptionsError),
    /// The cluster label is invalid, or the node must encrypt and the `encryption` feature is off.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// A socket or thread could not be created.
    #[error(transparent)]
    Runtime(#[from] runtime::Error),
    /// The metrics endpoint could not listen at this address.
    #[cfg(feature = "metrics")]
    #[error("cannot serve metrics at {0}: {1}")]
    Metrics(SocketAddr, #[source] io::Error),
    /// The data directory cannot be used.
    #[cfg(feature = "storage")]
    #[error(transparent)]
    Storage(#[from] crate::storage::StorageError),
    /// The configured incarnation must exceed this one, which is stored in the data directory.
    #[cfg(feature = "storage")]
    #[error("the incarnation must be higher than {0}, which the data directory records")]
    Incarnation(Incarnation),
    /// The tags are invalid, or the member table is off.
    #[error("cannot set the tags: {0}")]
    Tags(#[source] members::Error),
    /// [`Builder::min_members`] is too high, or the member table is off.
    #[error(
        "a minimum of members needs the member table, and must be at most {}",
        members::MEMBERS_MAX
    )]
    MinMembers,
    /// [`NodeOptions::commit_interval`] is too long, or there is no data directory.
    #[error(
        "a commit interval needs a data directory, and must be at most {} s",
        NodeOptions::COMMIT_INTERVAL_MAX.as_secs()
    )]
    CommitInterval,
}

/// The options of a node. Only the key is required; see the [crate documentation](crate).
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    /// The fields `node`, `start`, `key` and `seed` of this configuration are placeholders until
    /// `resolve_options` fills them in.
    config: Config,
    keys: Keys,
    key_file: Option<PathBuf>,
    encryption: Option<Encryption>,
    label: Option<String>,
    number: Option<NodeId>,
    first_number: Option<NodeId>,
    incarnation: Option<Incarnation>,
    rng_seed: Option<u64>,
    listen: Option<SocketAddr>,
    seeds: Vec<String>,
    cluster: ClusterOptions,
    options: NodeOptions,
    tags: Tags,
    handover_timeout: Duration,
    has_offload: bool,
    spool: crate::spool::Options,
    clock: Clock,
    /// Present for a node that a launcher starts.
    launched: Option<launch::Launched>,
    #[cfg(feature = "control")]
    has_control_port: bool,
    #[cfg(feature = "control")]
    control_socket_dir: Option<PathBuf>,
    #[cfg(feature = "metrics")]
    metrics: Option<SocketAddr>,
    #[cfg(feature = "metrics")]
    further_series: fn(NodeId) -> String,
    #[cfg(feature = "storage")]
    data_dir: Option<PathBuf>,
    #[cfg(feature = "storage")]
    adopted_fingerprint: Option<String>,
    #[cfg(feature = "storage")]
    history_bytes_max: Option<u64>,
}

impl Builder {
    /// Creates a builder with the network's [`Key`], which all its nodes share, or with several
    /// [`Keys`].
    pub fn new(keys: impl Into<Keys>) -> Self {
        let mut cluster = ClusterOptions::default();
        cluster.fixed_neighbours = true;
        Self {
            config: Config::new(
                NodeId(0),
                Start { incarnation: 0, nonce: [0; 16] },
                Key([0; 32]),
                0,
            ),
            keys: keys.into(),
            key_file: None,
            encryption: None,
            label: None,
            number: None,
            first_number: None,
            incarnation: None,
            rng_seed: None,
            listen: None,
            seeds: Vec::new(),
            cluster,
            options: NodeOptions::default(),
            tags: Tags::new(),
            handover_timeout: HANDOVER_TIMEOUT,
            has_offload: true,
            spool: crate::spool::Options::default(),
            clock: Clock::default(),
            launched: None,
            #[cfg(feature = "control")]
            has_control_port: false,
            #[cfg(feature = "control")]
            control_socket_dir: None,
            #[cfg(feature = "metrics")]
            metrics: None,
            #[cfg(feature = "metrics")]
            further_series: |_| String::new(),
            #[cfg(feature = "storage")]
            data_dir: None,
            #[cfg(feature = "storage")]
            adopted_fingerprint: None,
            #[cfg(feature = "storage")]
            history_bytes_max: None,
        }
    }

    /// Creates a builder with the keys in a file written by `gossip new-key`. The node reloads the
    /// file when it changes, so keys can be rotated without a restart.
    ///
    /// # Errors
    ///
    /// The same as [`read_keys`].
    pub fn from_key_file(path: impl Into<PathBuf>) -> io::Result<Self> {
        let path = path.into();
        Ok(Self::new(read_keys(&path)?).watch_key_file(path))
    }

    /// Reloads the keys whenever this file changes. While it is missing or invalid, or has keys that
    /// [`Handle::set_keys`] would refuse, the previous keys stay in use and the node reports that.
    /// The file need not exist yet. If the path is a pipe or device at the start, it is not watched.
    pub fn watch_key_file(self, path: impl Into<PathBuf>) -> Self {
        Self { key_file: Some(path.into()), ..self }
    }

    /// Encrypts all traffic, even on loopback. The node then links only with nodes that encrypt too.
    #[cfg(feature = "encryption")]
    pub fn encrypt(self) -> Self {
        self.encryption(Encryption::Required)
    }

    /// Sets whether the node encrypts. The default is `Required`, or `Off` if the node
    /// [listens](Self::listen) on loopback. Anything but `Off` needs the `encryption` feature.
    pub fn encryption(self, encryption: Encryption) -> Self {
        Self { encryption: Some(encryption), ..self }
    }

    /// Sets the cluster's label. Nodes with different labels never link, even if they share a key.
    pub fn cluster(self, label: impl Into<String>) -> Self {
        Self { label: Some(label.into()), ..self }
    }

    /// Adds seeds through which to find the cluster, as `HOST[:PORT]`. They may include this node,
    /// and need not be up yet. At most 64 are allowed.
    pub fn join(mut self, seeds: impl IntoIterator<Item = impl ToString>) -> Self {
        self.seeds.extend(seeds.into_iter().map(|seed| seed.to_string()));
        self
    }

    /// Sets the UDP address. The default is port 7000 on all addresses, and port 0 picks a free
    /// port.
    pub fn listen(self, addr: SocketAddr) -> Self {
        Self { listen: Some(addr), ..self }
    }

    /// Sets the address at which others reach this node, if a port mapping changes it.
    pub fn advertise(mut self, addr: SocketAddr) -> Self {
        self.cluster.advertise = Some(runtime::canonical(addr));
        self
    }

    /// Sets the node's name in member lists.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.cluster.name = Some(name.into());
        self
    }

    /// Adds a tag to the node's entry in the [member table](crate::members).
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.tags.insert(key.into(), value.into());
        self
    }

    /// Sets the node's number, which must be unique. By default it is the one in the data
    /// directory, or is drawn at random and drawn again if it is taken.
    pub fn number(self, number: NodeId) -> Self {
        Self { number: Some(number), ..self }
    }

    /// Sets the number that the node tries first, instead of a random one. Unlike a number set with
    /// `number`, it is replaced by a random one if it is taken.
    pub fn first_number(self, number: NodeId) -> Self {
        Self { first_number: Some(number), ..self }
    }

    /// Sets the incarnation, which distinguishes the runs of a node and must rise with each
    /// restart. The default comes from the clock, the data directory and fresh randomness.
    pub fn incarnation(self, incarnation: Incarnation) -> Self {
        Self { incarnation: Some(incarnation), ..self }
    }

    /// Sets the seed of the node's random choices. The default is random.
    pub fn rng_seed(self, seed: u64) -> Self {
        Self { rng_seed: Some(seed), ..self }
    }

    /// Adds fixed neighbours.
    pub fn peers(mut self, peers: impl IntoIterator<Item = PeerAddr>) -> Self {
        self.config.neighbours.extend(peers);
        self
    }

    /// Sets how many random neighbours to aim for, from 2 to 64. The default is 4, except that a
    /// node with a number and no seeds has only its fixed neighbours.
    pub fn links(mut self, links: usize) -> Self {
        self.cluster.links = Some(links);
        self
    }

    /// Sets the limits, including how many messages and bytes are retained.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.config.limits = limits.into();
        self
    }

    /// Sets the timeouts and intervals.
    pub fn timing(mut self, timing: Timing) -> Self {
        self.config.timing = timing.into();
        self
    }

    /// Sets the broadcast strategy. The default is flooding with repair.
    pub fn spreading(mut self, spreading: Spreading) -> Self {
        self.config.spreading = spreading.into();
        self
    }

    /// Replaces all [`NodeOptions`], including any that `slow_peers`, `batch`, `gap_timeout`,
    /// `partition_wait`, `retention_age`, `min_members`, `discovery_time` and `commit_interval` have
    /// set.
    pub fn options(self, options: NodeOptions) -> Self {
        Self { options, ..self }
    }

    /// Sets [`NodeOptions::slow_peers`].
    pub fn slow_peers(mut self, slow_peers: SlowPeers) -> Self {
        self.options.slow_peers = slow_peers;
        self
    }

    /// Sets [`NodeOptions::batch`].
    pub fn batch(mut self, time: Duration) -> Self {
        self.options.batch = time;
        self
    }

    /// Sets [`NodeOptions::gap_timeout`].
    pub fn gap_timeout(mut self, timeout: Duration) -> Self {
        self.options.gap_timeout = timeout;
        self
    }

    /// Sets [`NodeOptions::partition_wait`]. `Duration::ZERO` turns the wait off, as a cache should.
    pub fn partition_wait(mut self, time: Duration) -> Self {
        self.options.partition_wait = Some(time);
        self
    }

    /// Sets [`NodeOptions::retention_age`].
    pub fn retention_age(mut self, age: Duration) -> Self {
        self.options.retention_age = Some(age);
        self
    }

    /// Sets [`NodeOptions::min_members`], up to [`members::MEMBERS_MAX`]. It needs the member table.
    pub fn min_members(mut self, count: usize) -> Self {
        self.options.min_members = count;
        self
    }

    /// Sets [`NodeOptions::discovery_time`]. A node on port 0 without seeds or peers does not wait.
    pub fn discovery_time(mut self, time: Duration) -> Self {
        self.options.discovery_time = time;
        self
    }

    /// Sets how long a shutdown serves the neighbours and hands over messages. The default is 8 s.
    pub fn handover_timeout(self, handover_timeout: Duration) -> Self {
        Self { handover_timeout, ..self }
    }

    /// Sets whether bursts of datagrams between hosts use segmentation and receive offload, where
    /// the system has them. The default is `true`.
    pub fn offload(self, has_offload: bool) -> Self {
        Self { has_offload, ..self }
    }

    /// Sets how much disk space the subscriptions of this process may use while they are behind, so
    /// that they lose nothing that the node evicts. The default is 1 GiB, and 0 turns the spool off.
    ///
    /// No subscription takes more than it leaves to the others, or the last GiB of the disk. One
    /// that finds no room goes on from the history or gets a gap, and a warning is logged. With the
    /// `encryption` feature, the spool is encrypted with keys that exist only in memory.
    pub fn spool_bytes_max(mut self, bytes: u64) -> Self {
        self.spool.bytes_max = bytes;
        self
    }

    /// Sets the directory of the [spool](Self::spool_bytes_max), whose files have no name. The
    /// default is the first of `$TMPDIR`, `/var/tmp` and `/tmp` that is writable and not in memory.
    pub fn spool_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.spool.dir = Some(path.into());
        self
    }

    /// Shifts the node's wall clock, to test how an application copes with a wrong one.
    pub fn clock_skew_secs(self, seconds: i32) -> Self {
        Self { clock: Clock { skew_ns: i64::from(seconds) * 1_000_000_000 }, ..self }
    }

    /// Opens a control port on loopback TCP, with the same number as the UDP port. Local users who
    /// have the key can then inspect the node, send through it and stop it.
    #[cfg(feature = "control")]
    pub fn control_port(self) -> Self {
        Self { has_control_port: true, ..self }
    }

    /// Lets connections to the control port move to Unix sockets, which exist briefly below this
    /// directory. Only this user may be able to write to it. Not a stable API.
    #[cfg(feature = "control")]
    #[doc(hidden)]
    pub fn control_socket_dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { control_socket_dir: Some(dir.into()), ..self }
    }

    /// Serves `/metrics`, `/health`, `/ready` and `/caught-up` over HTTP, without authentication.
    #[cfg(feature = "metrics")]
    pub fn metrics(self, addr: SocketAddr) -> Self {
        Self { metrics: Some(addr), ..self }
    }

    /// Appends the text that `series` returns for the node's number to `/metrics`. Not a stable API.
    #[cfg(feature = "metrics")]
    #[doc(hidden)]
    pub fn further_series(self, series: fn(NodeId) -> String) -> Self {
        Self { further_series: series, ..self }
    }

    /// Keeps the node's number, peers, read marks and [history](Self::history_bytes_max) in a directory, which is
    /// created if it is missing. A directory is refused if it was last used with another
    /// [label](Self::cluster), or with none of the node's keys.
    #[cfg(feature = "storage")]
    pub fn data_dir(self, path: impl Into<PathBuf>) -> Self {
        Self { data_dir: Some(path.into()), ..self }
    }

    /// Limits the *history*: the messages that stay in the [data directory](Self::data_dir) after they have
    /// left memory. The directory remembers the limit, which is 10 GiB until one is set. With 0, it keeps only
    /// what memory holds.
    #[cfg(feature = "storage")]
    pub fn history_bytes_max(self, bytes: u64) -> Self {
        Self { history_bytes_max: Some(bytes), ..self }
    }

    /// Accepts a data directory with this fingerprint, which
    /// [`StorageError::OtherCluster`](crate::StorageError::OtherCluster) names. Use it for a directory
    /// that has missed a whole key rotation: its messages and values spread to the node's cluster.
    #[cfg(feature = "storage")]
    pub fn adopt_data_dir(self, fingerprint: impl Into<String>) -> Self {
        Self { adopted_fingerprint: Some(fingerprint.into()), ..self }
    }

    /// Sets [`NodeOptions::commit_interval`], up to a minute. It needs a [data directory](Self::data_dir).
    ///
    /// An id then no longer means that the message is on disk, so send with replicas.
    #[cfg(feature = "storage")]
    pub fn commit_interval(mut self, interval: Duration) -> Self {
        self.options.commit_interval = interval;
        self
    }

    /// Starts the node on a thread of its own. It joins the cluster in the background, and can
    /// accept messages before that; see [`Handle::wait_caught_up`].
    ///
    /// # Errors
    ///
    /// See [`SpawnError`].
    pub fn spawn(self) -> Result<Handle, SpawnError> {
        Ok(self.bind()?.spawn(|ended| Ok(ended?))?)
    }

    /// Like [`Builder::spawn`], for async programs. It still blocks while it binds the ports and
    /// opens any data directory.
    ///
    /// # Errors
    ///
    /// See [`SpawnError`].
    #[cfg(feature = "async")]
    pub fn spawn_async(self) -> Result<AsyncHandle, SpawnError> {
        Ok(self.bind()?.spawn_async()?)
    }

    /// Like [`Builder::spawn`], but returns the node before it runs.
    #[doc(hidden)]
    pub fn bind(self) -> Result<Bound, SpawnError> {
        let (options, cluster) = self.resolve_options()?;
        #[cfg(feature = "storage")]
        if let Some(path) = self.data_dir.clone() {
            let thread = crate::handle::LoopThread::spawn()?;
            let mut bound = thread.call(move || self.bind_durable(&path, options, cluster))?;
            bound.running.loop_thread = Some(thread);
            return Ok(bound);
        }
        self.bind_ports(&options, &cluster)
    }

    /// Fills in the defaults and validates the result.
    fn resolve_options(&self) -> Result<(Options, ClusterConfig), SpawnError> {
        let rng_seed = self.rng_seed.map_or_else(|| random().map(u64::from_le_bytes), Ok)?;
        let node =
            self.number.or(self.first_number).unwrap_or_else(|| runtime::draw_number(rng_seed));
        let start = match self.launched {
            Some(_) => self.config.start,
            None => self.fresh_start()?,
        };
        let config =
            Config { node, start, seed: rng_seed, key: *self.keys.first(), ..self.config.clone() };

        config.validate()?;
        let listen = self.listen.unwrap_or_else(discovery::default_listen);
        self.security(listen).validate()?;
        let countable =
            if self.options.member_table == Some(false) { 1 } else { members::MEMBERS_MAX };
        if self.options.min_members > countable {
            return Err(SpawnError::MinMembers);
        }
        if self.options.commit_interval > self.commit_interval_max() {
            return Err(SpawnError::CommitInterval);
        }

        let parse = |text: &String| text.parse().map_err(|why| SpawnError::Seed(text.clone(), why));
        let seeds = self.seeds.iter().map(parse).collect::<Result<_, _>>()?;
        let mut options = self.cluster.clone();
        // Only a node with a number and no seeds has no random links by default.
        if self.number.is_none() || !self.seeds.is_empty() {
            options.links.get_or_insert(ClusterOptions::LINKS_DEFAULT);
        }
        options.validate()?;
        let cluster = ClusterConfig { options, seeds, redraw_number: self.number.is_none() };

        let faults = self.launched.as_ref().map(|it| it.faults.clone()).unwrap_or_default();
        let confirm_within = self.launched.as_ref().map(|it| it.confirm_within);
        Ok((Options { config, faults, listen, confirm_within }, cluster))
    }

    /// The Cargo feature never selects the mode: any other crate in the build can turn it on.
    fn security(&self, listen: SocketAddr) -> Security {
        let mut security = Security::default();
        security.encryption = self.encryption.unwrap_or(Encryption::default_on(listen.ip()));
        security.label.clone_from(&self.label);
        security.has_fast_aes = has_fast_aes();
        security
    }

    fn fresh_start(&self) -> Result<Start, runtime::Error> {
        let nonce = random()?;
        // No stored incarnation is known yet, hence 0. `bind_durable` redoes this if it finds one.
        Ok(Start { incarnation: self.incarnation_after(0, &nonce), nonce })
    }

    fn commit_interval_max(&self) -> Duration {
        #[cfg(feature = "storage")]
        if self.data_dir.is_some() {
            return NodeOptions::COMMIT_INTERVAL_MAX;
        }
        Duration::ZERO
    }

    /// Returns the configured incarnation, or else a fresh one above `stored`, the incarnation in
    /// the data directory.
    fn incarnation_after(&self, stored: Incarnation, nonce: &[u8; 16]) -> Incarnation {
        self.incarnation.unwrap_or_else(|| fresh_incarnation(self.clock.now().wall, stored, nonce))
    }

    /// Binds the UDP socket and the optional TCP ports.
    fn bind_ports(&self, options: &Options, cluster: &ClusterConfig) -> Result<Bound, SpawnError> {
        let mut attempts = 1;
        loop {
            match self.try_ports(options, cluster) {
                // With port 0, the system picks a free UDP port, but that TCP port may be taken.
                Err(SpawnError::Runtime(runtime::Error::ControlPortTaken(_)))
                    if options.listen.port() == 0 && attempts < PORT_ATTEMPTS =>
                {
                    attempts += 1;
                }
                result => return result,
            }
        }
    }

    fn try_ports(&self, options: &Options, cluster: &ClusterConfig) -> Result<Bound, SpawnError> {
        let mut runtime = match self.launched.is_some() && self.seeds.is_empty() {
            true => Runtime::outside_cluster(options, self.clock)?,
            false => Runtime::in_cluster(options, cluster.clone(), self.clock)?,
        };
        self.configure(&mut runtime, options)?;

        let limits = &options.config.limits;
        let running = Running::new(&runtime, limits);
        let servers = Servers {
            #[cfg(feature = "control")]
            _control: match self.has_control_port {
                true => {
                    let socket_dir = self.control_socket_dir.clone();
                    Some(bound::serve_control(&mut runtime, running.handle(), limits, socket_dir)?)
                }
                false => None,
            },
            #[cfg(feature = "metrics")]
            _metrics: match self.metrics {
                Some(addr) => Some(
                    crate::exporter::serve(addr, running.handle(), self.further_series)
                        .map_err(|error| SpawnError::Metrics(addr, error))?,
                ),
                None => None,
            },
        };
        Ok(Bound { runtime, servers, running })
    }

    fn configure(&self, runtime: &mut Runtime, options: &Options) -> Result<(), SpawnError> {
        runtime.secure(self.security(options.listen))?;
        runtime.set_keys(self.keys.clone());
        if let Some(path) = &self.key_file {
            runtime.watch_key_file(path)?;
        }

        runtime.set_options(self.options.clone());
        if !self.tags.is_empty() {
            runtime.node.replace_tags(self.tags.clone()).map_err(SpawnError::Tags)?;
        }
        runtime.readers.spool = self.spool.clone();
        runtime.set_offload(self.has_offload);
        runtime.set_handover_timeout(self.handover_timeout);
        Ok(())
    }
}

fn random<const N: usize>() -> Result<[u8; N], runtime::Error> {
    key::random().map_err(|error| runtime::Error::Io("get random bytes", error))
}

/// Whether this processor has the instructions with which `ring` computes AES-GCM.
fn has_fast_aes() -> bool {
    cfg_select! {
        any(target_arch = "x86", target_arch = "x86_64") => {
            is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq")
        }
        // This feature includes the carry-less multiplication.
        all(target_arch = "aarch64", target_endian = "little") => {
            std::arch::is_aarch64_feature_detected!("aes")
        }
        _ => false,
    }
}
