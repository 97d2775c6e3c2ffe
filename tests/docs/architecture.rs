//! The source layout: which code is pure, and which way dependencies point.
//!
//! Cargo enforces the dependencies between crates. These tests cover the dependencies between the
//! modules of a crate. Pure code has no side effects, so its output depends on its input alone.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

mod cycles;

const PROTOCOL: &str = "protocol/src";

/// The source directories of the three libraries and the program.
const CRATES: [&str; 4] = [PROTOCOL, "node/src", "sim/src", "src"];

/// The paths of the pure code.
const PURE: [&str; 3] = [PROTOCOL, "sim/src", "src/picture"];

/// The protocol's dependencies. None reads a clock, opens a socket or starts a thread.
const PROTOCOL_DEPENDENCIES: [&str; 13] = [
    "bincode",
    "blake2",
    "blake3",
    "constant_time_eq",
    "rand",
    "ring",
    "schemars",
    "serde",
    "smallvec",
    "snow",
    "thiserror",
    "x25519-dalek",
    "zeroize",
];

/// The program's modules, and the others that each may use.
const PROGRAM_LAYERS: [(&str, &[&str]); 8] = [
    ("picture", &[]),
    ("platform", &[]),
    ("network", &["platform"]),
    ("page", &["network"]),
    ("settings", &[]),
    ("experiment", &["network", "platform", "settings"]),
    ("api", &["experiment", "network"]),
    ("cli", &["api", "experiment", "network", "page", "picture", "platform", "settings"]),
];

/// The protocol's modules, and the others that each may use. Only `node` connects membership,
/// broadcast and aggregation.
const PROTOCOL_LAYERS: [(&str, &[&str]); 13] = [
    ("time", &[]),
    ("ids", &["time"]),
    ("config", &["ids"]),
    ("report", &["config", "ids", "time"]),
    ("datagram", &["config", "ids", "report", "time"]),
    ("effects", &["config", "datagram", "ids", "report", "time"]),
    ("membership", &["config", "datagram", "effects", "ids", "report", "time"]),
    ("broadcast", &["config", "datagram", "effects", "ids", "report", "time"]),
    ("subscription", &["broadcast", "config", "ids", "report", "time"]),
    ("survey", &["datagram", "effects", "ids", "report", "time"]),
    ("aggregation", &["datagram", "effects", "ids", "report", "time"]),
    ("members", &["ids"]),
    ("member_table", &["config", "datagram", "effects", "ids", "members", "time"]),
];

/// The node's modules from the bottom up. Each may use only its own layer and those below it, so the
/// runtime knows no handle, and a handle no front end.
const NODE_LAYERS: [&[&str]; 5] = [
    &[
        "addresses",
        "catch_up_goal",
        "confirm_request",
        "consumers",
        "discovery",
        "framed_batch",
        "key",
        "listener",
        "outlet",
        "payload_pool",
        "payloads",
        "raw_batch",
        "requester",
        "retained",
        "secret_file",
        "backlog",
        "spool",
        "spool_files",
        "storage",
        "sync",
    ],
    &["access", "runtime"],
    &["error", "handle", "reader", "send", "subscription", "worker"],
    NODE_FRONT_ENDS,
    &["builder"],
];
const NODE_FRONT_ENDS: &[&str] = &["control", "exporter", "http"];

/// The modules and crates that pure code must not use. Clippy can ban only single items, which
/// `.clippy.toml` lists.
const IMPURE: [&str; 11] = [
    "std::env",
    "std::fs",
    "std::io",
    "std::os",
    "std::process",
    "std::sync::atomic",
    "std::sync::mpsc",
    "std::thread",
    "crossbeam_channel::",
    "jiff::",
    "rustix::",
];

struct Source {
    path: PathBuf,
    text: String,
}

impl Source {
    /// The text without comments and unit tests.
    fn code(&self) -> String {
        let code = self.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        code.lines()
            .map(|line| line.split("//").next().unwrap_or_default())
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// The file's top-level module in the crate whose sources are in `directory`.
    fn module(&self, directory: &str) -> String {
        let relative = self.path.strip_prefix(root().join(directory)).unwrap();
        relative.iter().next().unwrap().to_str().unwrap().trim_end_matches(".rs").to_owned()
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// The file of a module, and those of the modules that it declares. `module` is the file's path
/// without its extension, or the source directory of a crate.
fn sources(module: &str) -> Vec<Source> {
    let extension = if CRATES.contains(&module) { "/lib.rs" } else { ".rs" };
    let path = root().join(format!("{module}{extension}"));
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{module}: {error}"));
    let declarations =
        text.lines().filter(|line| line.starts_with("mod ") || line.starts_with("pub"));
    let children = declarations.filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'));
    let mut found: Vec<_> =
        children.flat_map(|name| sources(&format!("{module}/{name}"))).collect();
    found.push(Source { path, text });
    found
}

/// All Rust files of the libraries and the program.
fn code_sources() -> Vec<Source> {
    CRATES.into_iter().flat_map(sources).collect()
}

/// Splits text into identifiers and numbers.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Fails with a list of all violations, if there are any.
#[track_caller]
fn assert_none(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n  {}", found.join("\n  "));
}

#[test]
fn pure_modules_have_no_side_effects() {
    let mut found = Vec::new();
    for source in PURE.into_iter().flat_map(sources) {
        let paths = source.code() + &cycles::imports(&source).join("\n");
        // Reading from memory has no side effect, and nothing else could be opened.
        let paths = paths.replace("std::io::Read", "");
        let used = IMPURE.iter().filter(|path| paths.contains(*path));
        found.extend(used.map(|path| format!("{}: {path}", source.path.display())));
    }
    assert_none("side effects in pure modules", &found);
}

/// Checks each `crate::` path in the crate at `directory` against `layers`, which lists each module
/// with the modules that it may use. Modules in `top` may use any other.
#[track_caller]
fn assert_layers(directory: &str, layers: &[(&str, &[&str])], top: &[&str]) {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    for source in sources(directory) {
        let module = source.module(directory);
        let Some((name, allowed)) = layers.iter().find(|(name, _)| *name == module) else {
            assert!(top.contains(&module.as_str()), "add {module} to the layers of {directory}");
            continue;
        };
        seen.insert(*name);
        let code = source.code();
        // The loop below reads only the first name after `crate::`, so it would miss a grouped
        // import.
        assert!(!code.contains("crate::{"), "{}: one `use` per module", source.path.display());
        for used in code.split("crate::").skip(1) {
            let target = words(used).next().unwrap_or_default();
            if target != module && !allowed.contains(&target) {
                found.push(format!("{} uses {target}", source.path.display()));
            }
        }
    }
    assert_eq!(seen.len(), layers.len(), "a module is missing: {seen:?}");
    assert_none("forbidden dependencies", &found);
}

#[test]
fn program_respects_layers() {
    assert_layers("src", &PROGRAM_LAYERS, &["internals", "lib"]);
}

#[test]
fn protocol_respects_layers() {
    assert_layers(PROTOCOL, &PROTOCOL_LAYERS, &["inspect", "lib", "node", "testing"]);
}

#[test]
fn node_respects_layers() {
    let below = Vec::from_iter((1..=NODE_LAYERS.len()).map(|count| NODE_LAYERS[..count].concat()));
    let layers = NODE_LAYERS.iter().zip(&below);
    let modules = layers.flat_map(|(layer, below)| layer.iter().map(|name| (*name, &below[..])));
    assert_layers("node/src", &Vec::from_iter(modules), &["lib"]);
}

/// These types lead to the socket loop, or into its queue of messages.
#[test]
fn front_ends_reach_the_node_only_through_a_handle() {
    let banned = ["Caller", "CommandQueue", "Runtime", "Submission"];
    let found: Vec<String> = NODE_FRONT_ENDS
        .iter()
        .flat_map(|name| sources(&format!("node/src/{name}")))
        .filter(|source| words(&source.code()).any(|word| banned.contains(&word)))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("front ends that bypass the handle", &found);
}

#[test]
fn experiment_engine_uses_no_terminal() {
    let banned = ["clap", "indicatif", "println", "eprintln", "stdout", "stderr"];
    let found: Vec<String> = sources("src/experiment")
        .iter()
        .filter(|source| words(&source.code()).any(|word| banned.contains(&word)))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("files that use the terminal", &found);
}

/// The packages that `package` needs at run time, each followed by its enabled features.
fn dependency_tree(package: &str) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--frozen", "--edges=normal", "--prefix=none", "--format={p} {f}"]);
    let output = cargo.args(["--package", package]).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn libraries_exclude_cli_dependencies() {
    for library in ["gossip-network-node", "gossip-network-sim"] {
        let tree = dependency_tree(library);
        let names: BTreeSet<&str> =
            tree.lines().filter_map(|line| line.split(' ').next()).collect();
        assert!(names.contains("gossip-network-protocol"), "{tree}");
        for name in ["clap", "plotters", "procfs", "gossip-network"] {
            assert!(!names.contains(name), "{library} depends on {name}");
        }
    }
}

#[test]
fn program_excludes_testing_feature() {
    let tree = dependency_tree("gossip-network");
    // Each line ends with a package's features. Finding the feature `inspect` confirms that they
    // are listed.
    assert!(tree.contains("inspect"), "{tree}");
    assert!(!tree.lines().any(|line| line.rsplit(' ').next().unwrap().contains("testing")));
}

#[test]
fn protocol_dependencies_match_allowlist() {
    let manifest = fs::read_to_string(root().join("protocol/Cargo.toml")).unwrap();
    let (_, dependencies) = manifest.split_once("\n[dependencies]\n").unwrap();
    let lines = dependencies.lines().take_while(|line| !line.starts_with('['));
    let names: Vec<&str> = lines
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split(['.', ' ']).next().filter(|name| !name.is_empty()))
        .collect();
    assert_eq!(names, PROTOCOL_DEPENDENCIES, "protocol/Cargo.toml");
    assert_eq!(
        manifest.matches("dependencies").count(),
        2,
        "expected only [dependencies] and [dev-dependencies]"
    );
}

#[test]
fn only_the_codec_uses_bincode() {
    let found: Vec<String> = sources(PROTOCOL)
        .iter()
        .filter(|source| !source.path.ends_with("codec.rs") && source.code().contains("bincode::"))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("files that use bincode", &found);
}

/// Code that reads `/proc` or `/sys` compiles everywhere, but works only on Linux. It therefore
/// belongs in `src/platform`.
#[test]
fn only_platform_reads_proc() {
    let found: Vec<String> = code_sources()
        .iter()
        .filter(|source| !source.path.to_string_lossy().contains("src/platform"))
        .filter(|source| ["\"/proc/", "\"/sys/"].iter().any(|path| source.code().contains(path)))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("Linux paths outside src/platform", &found);
}
