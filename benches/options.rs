//! The command line of the bench.

use std::path::PathBuf;

use clap::Parser;

/// The first component of each benchmark's name.
const PARTS: [&str; 24] = [
    "latency",
    "throughput",
    "memory",
    "start-up",
    "command",
    "datagrams",
    "simulate",
    "import",
    "page",
    "cluster",
    "growth",
    "durable",
    "retention",
    "loss",
    "serf",
    "members",
    "paths",
    "hosts",
    "confirmed",
    "ordinary",
    "api",
    "interfaces",
    "sites",
    "libraries",
];

/// Benchmark gossip beside NATS and other references, print a table and save the results as JSON.
#[derive(Debug, Parser)]
#[command(
    name = "scripts/bench",
    after_help = "\
Examples:
  scripts/bench --quick
  scripts/bench --only latency/ring,loss --rounds 5
  scripts/bench --only paths/goodput,paths/spread/20
  scripts/bench --compare target/bench/before.json
  scripts/bench --compare before.json after.json     compare two saved runs"
)]
pub(crate) struct Options {
    /// Use fewer sizes and rounds (about three minutes)
    #[arg(long)]
    pub(crate) quick: bool,
    /// Measure the results in the manual, and print them as Markdown (about 15 minutes)
    #[arg(long)]
    pub(crate) headlines: bool,
    /// Run only these benchmarks, such as latency, latency/ring or latency/ring/1000
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = name)]
    pub(crate) only: Vec<String>,
    /// Number of rounds, each measuring gossip and its reference
    #[arg(long, value_name = "N")]
    pub(crate) rounds: Option<u32>,
    /// Show changes since a saved run that exceed the noise; with two files, only compare them
    #[arg(long, value_name = "OLD.json [NEW.json]", num_args = 1..=2)]
    pub(crate) compare: Vec<PathBuf>,
    /// Write the results to FILE
    #[arg(long, value_name = "FILE", default_value = "target/bench/latest.json")]
    pub(crate) json: PathBuf,
    /// The gossip binary to measure [default: the one next to this program]
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
    /// Set where the bench runs itself in a second process, to the part that it runs there
    #[arg(long, hide = true, value_name = "PART")]
    pub(crate) inside: Option<String>,
}

fn name(text: &str) -> Result<String, String> {
    let is_part = PARTS.iter().any(|part| text.split('/').next() == Some(part));
    if is_part { Ok(text.to_owned()) } else { Err(format!("the parts are {}", PARTS.join(", "))) }
}

impl Options {
    /// Whether a figure or a group of figures is asked for: by its name, by the beginning of that,
    /// or by the name of a figure in the group.
    pub(crate) fn wants(&self, figure: &str) -> bool {
        let contains =
            |group: &str, name: &str| format!("{name}/").starts_with(&format!("{group}/"));
        let is_meant = |only: &String| contains(only, figure) || contains(figure, only);
        self.only.is_empty() || self.only.iter().any(is_meant)
    }

    /// Like [`Options::wants`], for a figure that a quick run leaves out unless it is asked for.
    pub(crate) fn wants_slow(&self, figure: &str) -> bool {
        self.wants(figure) && !(self.quick && self.only.is_empty())
    }

    /// The usual sizes that are wanted, and others that are asked for by name, each with its name.
    pub(crate) fn sizes(
        &self,
        part: &str,
        full: &[u32],
        quick: &[u32],
    ) -> impl Iterator<Item = (u32, String)> {
        let name = move |size: u32| format!("{part}/{size}");
        let usual = if self.quick { quick } else { full }.iter().copied();
        let named = |only: &String| -> Option<u32> {
            only.strip_prefix(part)?.strip_prefix('/')?.parse().ok()
        };
        let mut sizes: Vec<u32> = usual.filter(|size| self.wants(&name(*size))).collect();
        sizes.extend(self.only.iter().filter_map(named));
        sizes.sort_unstable();
        sizes.dedup();
        let named = sizes.into_iter().map(move |size| (size, name(size)));
        named.inspect(|(_, name)| eprintln!("{name}"))
    }

    /// The rounds asked for, or the usual number.
    pub(crate) fn rounds_or(&self, full: u32, quick: u32) -> u32 {
        self.rounds.unwrap_or(if self.quick { quick } else { full })
    }
}
