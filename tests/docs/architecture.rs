//! The source layout: which code is pure, and which way dependencies point.
//!
//! Cargo enforces the dependencies between crates. These tests cover the dependencies between the
//! modules of a crate. Pure code has no side effects, so its output depends on its input alone.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

mod cycles;

const PROTOCOL: &str = "protocol/src";

/// The source directories of the three libraries and the program.
const CRATES: [&str; 4] = [PROTOCOL, "node/src", "sim/src", "src"];

/// The paths of the pure code.
const PURE: [&str; 4] = [PROTOCOL, "sim/src", "src/picture", "src/picture.rs"];

/// The protocol's dependencies. None reads a clock, opens a socket or starts a thread.
const PROTOCOL_DEPENDENCIES: [&str; 12] = [
    "bincode",
    "blake3",
    "chacha20poly1305",
    "constant_time_eq",
    "rand",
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
    ("experiment", &["compat", "network", "platform"]),
    ("api", &["compat", "experiment", "network"]),
    ("compat", &["api", "cli", "network", "platform"]),
    ("cli", &["api", "compat", "experiment", "network", "page", "picture", "platform"]),
];

/// The protocol's modules, and the others that each may use. Only `node` connects membership,
/// broadcast and aggregation.
const PROTOCOL_LAYERS: [(&str, &[&str]); 14] = [
    ("time", &[]),
    ("ids", &["time"]),
    ("config", &["ids"]),
    ("report", &["config", "ids", "time"]),
    ("datagram", &["config", "ids", "report", "time"]),
    ("effects", &["config", "datagram", "ids", "report", "time"]),
    ("membership", &["config", "datagram", "effects", "ids", "report", "time"]),
    ("broadcast", &["config", "datagram", "effects", "ids", "report", "time"]),
    ("subscription", &["broadcast", "ids", "report", "time"]),
    ("capabilities", &["datagram", "effects", "ids", "time"]),
    ("survey", &["capabilities", "datagram", "effects", "ids", "report", "time"]),
    ("aggregation", &["datagram", "effects", "ids", "report", "time"]),
    ("members", &["ids"]),
    ("member_table", &["config", "datagram", "effects", "ids", "members", "time"]),
];

/// Identifiers that indicate sockets, threads, clocks, output, files, hidden randomness and locks.
const IMPURE: [&str; 37] = [
    "UdpSocket",
    "TcpStream",
    "TcpListener",
    "ToSocketAddrs",
    "UnixStream",
    "socket2",
    "rustix",
    "thread",
    "thread_local",
    "crossbeam_channel",
    "mpsc",
    "Instant",
    "SystemTime",
    "clock",
    "jiff",
    "print",
    "println",
    "eprint",
    "eprintln",
    "dbg",
    "stdin",
    "stdout",
    "stderr",
    "fs",
    "File",
    "env",
    "process",
    "ThreadRng",
    "SysRng",
    "OsRng",
    "RandomState",
    "from_rng",
    "Mutex",
    "RwLock",
    "OnceLock",
    "AtomicBool",
    "AtomicU64",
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

    fn is_pure(&self) -> bool {
        PURE.iter().any(|path| self.path.starts_with(root().join(path)))
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// All Rust files below a directory.
fn sources(directory: &str) -> Vec<Source> {
    let mut found = Vec::new();
    let mut pending = vec![root().join(directory)];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            found.push(Source { path, text });
        }
    }
    assert!(!found.is_empty(), "no Rust files in {directory}");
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
    for source in code_sources().iter().filter(|source| source.is_pure()) {
        // `env!` is evaluated at compile time, unlike `std::env`.
        let mut code = source.code().replace("env!(", "(");
        // The strategy registry may use `OnceLock`: each slot is written once, before any node can
        // use it.
        if source.path.ends_with("strategy/registry.rs") {
            code = code.replace("OnceLock", "");
        }
        let used: BTreeSet<&str> = words(&code).filter(|word| IMPURE.contains(word)).collect();
        found.extend(used.iter().map(|word| format!("{}: {word}", source.path.display())));
        for path in ["rand::rng(", "rand::random", "rand::make_rng", "std::io", "static mut"] {
            if code.contains(path) {
                found.push(format!("{}: {path}", source.path.display()));
            }
        }
    }
    assert_none("side effects in pure modules", &found);
}

/// Iteration order varies between runs, so pure code may use hash maps only for lookups.
#[test]
fn pure_modules_never_iterate_hash_maps() {
    let mut found = Vec::new();
    for source in code_sources().iter().filter(|source| source.is_pure()) {
        let code = source.code();
        // Find the names of hash maps and sets: the last word before the `:` or `=` in each line
        // that mentions such a type.
        let declared =
            code.lines().filter(|line| line.contains("HashMap") || line.contains("HashSet"));
        let names: BTreeSet<&str> = declared
            .filter_map(|line| line.split([':', '=']).next())
            .filter_map(|name| words(name).last())
            .collect();
        for name in names {
            for method in ["iter", "keys", "values", "drain", "into_iter", "retain", "extract_if"] {
                if code.contains(&format!("{name}.{method}")) {
                    found.push(format!("{}: {name}.{method}", source.path.display()));
                }
            }
        }
    }
    assert_none("iteration over hash maps or sets", &found);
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
    assert_layers("src", &PROGRAM_LAYERS, &["lib", "main"]);
}

#[test]
fn protocol_respects_layers() {
    assert_layers(PROTOCOL, &PROTOCOL_LAYERS, &["inspect", "lib", "node", "testing"]);
}

#[test]
fn experiment_engine_uses_no_terminal() {
    let banned = ["clap", "indicatif", "println", "eprintln", "stdout", "stderr"];
    let files = sources("src/experiment").into_iter().chain(sources("src/experiment.rs"));
    let found: Vec<String> = files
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

/// Each of these names may appear only in the file that wraps it.
#[test]
fn bincode_and_clocks_are_wrapped() {
    let mut found = Vec::new();
    let wrappers = [("bincode", "codec.rs"), ("Instant", "clock.rs"), ("SystemTime", "clock.rs")];
    for (word, file) in wrappers {
        for source in code_sources() {
            if !source.path.ends_with(file) && words(&source.code()).any(|used| used == word) {
                found.push(format!("{}: {word}", source.path.display()));
            }
        }
    }
    assert_none("used outside the module that wraps it", &found);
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

#[test]
fn pure_modules_use_no_locks() {
    let locks = ["Mutex", "RwLock", "RefCell", "Condvar"];
    let found: Vec<String> = code_sources()
        .iter()
        .filter(|source| source.is_pure())
        .filter(|source| words(&source.code()).any(|word| locks.contains(&word)))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("locks", &found);
}

#[test]
fn files_have_doc_headers() {
    let found: Vec<String> = code_sources()
        .iter()
        .chain(&sources("tests"))
        .chain(&sources("benches"))
        .filter(|source| !source.text.starts_with("//! "))
        .map(|source| source.path.display().to_string())
        .collect();
    assert_none("files without a header", &found);
}

/// Tests must poll with a deadline instead of sleeping, and none may be disabled.
#[test]
fn no_sleeping_or_ignored_tests() {
    // The strings are split so that this file does not match them.
    let forbidden =
        [concat!("thread::", "sleep"), concat!("#[", "ignore"), concat!("park_", "timeout")];
    let mut found = Vec::new();
    for source in code_sources().iter().chain(&sources("tests")) {
        // Check the unit tests at the end of a source file, or the whole of a file in `tests`.
        let tests = match source.text.split_once("#[cfg(test)]\nmod ") {
            Some((_, tests)) => tests,
            None if source.path.starts_with(root().join("tests")) => &source.text,
            None => continue,
        };
        let used = forbidden.iter().filter(|word| tests.contains(**word));
        found.extend(used.map(|word| format!("{}: {word}", source.path.display())));
    }
    assert_none("tests that sleep or are ignored", &found);
}

#[test]
fn no_american_spelling_or_placeholders() {
    let american = concat!("neigh", "bor");
    let mut found = Vec::new();
    for source in code_sources().iter().chain(&sources("tests")).chain(&sources("benches")) {
        // Allow petgraph's method, which has the American spelling.
        let text = source.text.to_lowercase().replace(&format!(".{american}s("), "");
        let unfinished =
            ["todo!", "unimplemented!", "fixme"].iter().any(|word| text.contains(word));
        // This file has to spell out the placeholders.
        if text.contains(american) || (unfinished && !source.path.ends_with("architecture.rs")) {
            found.push(source.path.display().to_string());
        }
    }
    for document in crate::transcripts::documents().iter().map(|name| root().join(name)) {
        if fs::read_to_string(&document).unwrap().to_lowercase().contains(american) {
            found.push(document.display().to_string());
        }
    }
    assert_none("American spelling or unfinished code", &found);
}

#[test]
fn scripts_are_executable_and_documented() {
    let described = fs::read_to_string(root().join("scripts/README.md")).unwrap();
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(root().join("scripts")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        if name == "README.md" || path.is_dir() {
            continue;
        }
        // The dissector is loaded by Wireshark, not executed.
        if !name.ends_with(".lua") {
            let mode = fs::metadata(&path).unwrap().permissions().mode();
            assert_eq!(mode & 0o111, 0o111, "scripts/{name} is not executable");
            assert!(fs::read_to_string(&path).unwrap().starts_with("#!"), "scripts/{name}");
        }
        names.insert(name);
    }
    // The README's table must list exactly these scripts.
    let lines = described.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    assert_eq!(lines.map(str::to_owned).collect::<BTreeSet<_>>(), names, "scripts/README.md");
}

#[test]
fn no_unexpected_top_level_entries() {
    let expected = [
        "Cargo.toml",
        "Cargo.lock",
        "README.md",
        "src",
        "protocol",
        "node",
        "sim",
        "scripts",
        "tests",
        "LICENSE",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "docs",
        "benches",
        "deploy",
        "examples",
        "experiments",
        "fuzz",
        "wasm",
        "target",
    ];
    let found: Vec<String> = fs::read_dir(root())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| !name.starts_with('.') && !expected.contains(&name.as_str()))
        .collect();
    assert_none("unexpected top-level entries", &found);
}
