//! Tests of `scripts/capture`: the ports that it captures, its choice of tool, and its errors.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use super::tshark::Tshark;
use crate::harness::namespace;
use crate::harness::{Lab, Run, finish, path_to_program};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");
/// The body of a fake tshark that lists the dissector among its protocols.
const LISTS_DISSECTOR: &str = r#"[ "$1" = -G ] && printf 'Gossip\tGOSSIP\tgossip\n' && exit"#;
/// The capture filter for ports 7001 to 7016, without empty datagrams.
const FILTER: &str =
    "udp portrange 7001-7016 and not (ip and udp[4:2] = 8) and not (ip6 and ip6[44:2] = 8)";
/// The programs that the script itself calls.
const SCRIPT_TOOLS: [&str; 8] = ["bash", "dirname", "grep", "head", "id", "realpath", "cat", "sed"];

/// A directory to use as `PATH`. It has only the script's own tools and those that a test adds.
struct BinDir {
    directory: PathBuf,
    /// The operating system that the script sees, as bash names it.
    system: &'static str,
}

impl BinDir {
    fn new(lab: &Lab) -> Self {
        let directory = lab.directory().join("bin");
        fs::create_dir(&directory).unwrap();
        let bin = Self { directory, system: "linux-gnu" };
        let path = std::env::var_os("PATH").unwrap();
        for tool in SCRIPT_TOOLS {
            let found = std::env::split_paths(&path).map(|path| path.join(tool));
            bin.link(&found.into_iter().find(|path| path.exists()).unwrap());
        }
        bin
    }

    fn link(&self, program: &Path) {
        symlink(program, self.directory.join(program.file_name().unwrap())).unwrap();
    }

    fn with_gossip(self) -> Self {
        self.link(Path::new(env!("CARGO_BIN_EXE_gossip")));
        self
    }

    /// Adds a fake tool that runs the shell code `prelude`, then prints its arguments.
    fn with_tool(self, name: &str, prelude: &str) -> Self {
        let path = self.directory.join(name);
        fs::write(&path, format!("#!/bin/sh\n{prelude}\necho {name} \"$@\"\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        self
    }

    /// Runs the script with this `PATH`.
    fn capture(&self, lab: &Lab, arguments: &[&str]) -> Run {
        self.run(lab, &format!("{SCRIPTS}/capture"), arguments)
    }

    fn run(&self, lab: &Lab, script: &str, arguments: &[&str]) -> Run {
        let mut command = lab.tool(script);
        command.env("OSTYPE", self.system);
        finish(command.args(arguments).env("PATH", &self.directory).spawn().unwrap())
    }
}

/// Two networks run, and the script must capture only the ports of the one that it is asked for.
#[test]
#[ignore = "needs Linux and tshark"]
fn captures_network_ports() {
    namespace::inside(|| {
        let lab = Lab::new();
        lab.start("circular -n 3 --network other");
        // The port of the second network's node 1, well clear of the first network's ports.
        let first = lab.ports_origin() + 33;
        lab.ok(&format!("start-network circular -n 3 --ports-origin {}", first - 1));
        let script = |arguments: &str| {
            let mut command = lab.tool(format!("{SCRIPTS}/capture"));
            command.env("PATH", path_to_program());
            finish(command.args(arguments.split(' ')).spawn().unwrap())
        };
        let run = script("-- -c 20");
        let expected = format!(
            "capturing UDP ports {first} to {} on lo into gossip-default.pcapng; Ctrl-C ends it\n",
            first + 2
        );
        assert!(run.stderr.starts_with(&expected), "{run:?}");
        run.ok("scripts/capture");
        let file = lab.directory().join("gossip-default.pcapng");
        let tshark = Tshark::new(lab.directory(), &file);
        let ports = tshark.fields("gossip", &["udp.srcport"]);
        assert_eq!(ports.len(), 20);
        let own = first..first + 3;
        assert!(ports.iter().all(|row| own.contains(&row[0].parse().unwrap())), "{ports:?}");

        let live = script("--live --network other seen.pcapng -- -c 5");
        if live.stderr.contains("does not run") {
            // From version 4.4 on, tshark runs no scripts for root, and only root may capture here.
            live.fails("live, as root");
            return;
        }
        let lines: Vec<&str> = live.stdout.lines().collect();
        assert_eq!(lines.len(), 5, "{live:?}");
        assert!(lines.iter().all(|line| line.contains(" node ")), "{lines:?}");
        assert!(lab.directory().join("seen.pcapng").exists());
    });
}

#[test]
#[ignore = "needs tshark"]
fn dissects_simulated_capture() {
    let lab = Lab::new();
    lab.ok("simulate circular -n 3 --seed 1 --loss 20% --capture all.pcapng");
    let tshark = Tshark::new(lab.directory(), &lab.directory().join("all.pcapng"));
    assert!(tshark.fields("gossip.malformed || !gossip", &["frame.number"]).is_empty());
    let rumors = tshark.fields("gossip.rumor", &["frame.time_epoch", "udp.srcport"]);
    assert!(rumors.len() >= 3, "{rumors:?}");
    // Simulated time starts at 2026-01-01 00:00 UTC, and simulated ports follow 7000.
    let at_start =
        |row: &Vec<String>| row[0].starts_with("1767225600.") && row[1].starts_with("700");
    assert!(rumors.iter().all(at_start), "{rumors:?}");
    let lost = tshark.fields("frame.comment", &["frame.comment"]);
    assert!(!lost.is_empty() && lost.iter().all(|row| row[0] == "lost"), "{lost:?}");
}

#[test]
#[ignore = "needs bash"]
fn fails_for_unknown_network() {
    let lab = Lab::new();
    let bin = BinDir::new(&lab).with_gossip().with_tool("dumpcap", "");
    let stderr = bin.capture(&lab, &["--network", "nope"]).fails("capture");
    assert!(stderr.starts_with("error: no network nope is running\n"), "{stderr}");
    lab.start("circular -n 3 --network nope2");
    bin.capture(&lab, &["--network", "nope"]).fails("capture");
}

/// The script prefers dumpcap to tshark, and tshark to tcpdump. The test installs fakes in the
/// reverse order, and checks the command line that each gets.
#[test]
#[ignore = "needs bash"]
fn uses_first_installed_tool() {
    let lab = Lab::new();
    let command_line = |bin: &BinDir, arguments: &[&str]| {
        let arguments = [&["--ports", "7001-7016"], arguments].concat();
        bin.capture(&lab, &arguments).ok("capture")
    };
    let bin = BinDir::new(&lab).with_tool("tcpdump", "");
    let tcpdump = command_line(&bin, &["f", "--", "-c", "1"]);
    assert_eq!(tcpdump, format!("tcpdump -i lo -w f -U -c 1 {FILTER}\n"));
    let bin = bin.with_tool("tshark", LISTS_DISSECTOR);
    let dissector = fs::canonicalize(format!("{SCRIPTS}/gossip.lua")).unwrap();
    let options = format!(
        "-i lo -w gossip-default.pcapng -f {FILTER} \
         -o udp.try_heuristic_first:TRUE -X lua_script:{}",
        dissector.display()
    );
    assert_eq!(command_line(&bin, &[]), format!("tshark {options} -q\n"));
    let bin = bin.with_tool("dumpcap", "");
    let dumpcap = command_line(&bin, &["f"]);
    assert_eq!(dumpcap, format!("dumpcap -i lo -w f -q -f {FILTER}\n"));
    assert_eq!(command_line(&bin, &["--live"]), format!("tshark {options} -P -l\n"));
    let dumpcap = command_line(&bin, &["-"]);
    assert_eq!(dumpcap, format!("dumpcap -i lo -w - -q -f {FILTER}\n"));
    let both = bin.capture(&lab, &["--ports", "7001-7016", "--live", "-"]).fails("lines and -");
    assert!(both.starts_with("error: cannot capture into stdout\n"), "{both}");
}

#[test]
#[ignore = "needs bash"]
fn captures_on_lo0_on_macos() {
    let lab = Lab::new();
    let bin = BinDir { system: "darwin24", ..BinDir::new(&lab) };
    let bin = bin.with_tool("tcpdump", r#"[ "$1 $2" = "-i lo0" ] || exit 1"#);
    bin.capture(&lab, &["--ports", "7001-7016"]).ok("capture");
}

#[test]
#[ignore = "needs bash"]
fn reports_missing_tool_or_permission() {
    let lab = Lab::new();
    let bin = BinDir::new(&lab);
    let ports = ["--ports", "7001-7016"];
    let stderr = bin.capture(&lab, &ports).fails("no tool");
    assert_eq!(
        stderr,
        "error: cannot capture\n  \
         why:  of dumpcap tshark tcpdump none is installed\n  \
         next: apt-get install tshark, or whatever your system calls it\n"
    );
    let refuse = r#"[ "$IS_ROOT" ] || { echo 'no permission' >&2; exit 2; }"#;
    let bin = bin.with_tool("dumpcap", refuse).with_tool("sudo", r#"export IS_ROOT=1; exec "$@""#);
    let run = bin.capture(&lab, &[&ports[..], &["my ring", "--", "-a", "duration:6"]].concat());
    assert!(run.code == Some(1) && run.stderr.contains("no permission"), "{run:?}");
    // The advice keeps the file and the duration, and leaves opening the file to the shell.
    let advice = run.stderr.lines().find(|line| line.contains("sudo")).unwrap();
    bin.run(&lab, "bash", &["-c", advice]).ok(advice);
    assert_eq!(
        fs::read_to_string(lab.directory().join("my ring")).unwrap(),
        format!("dumpcap -i lo -w - -q -f {FILTER} -a duration:6\n")
    );
    let live = bin.capture(&lab, &[ports.as_slice(), &["--live"]].concat()).fails("no tshark");
    assert!(live.contains("of tshark none is installed"), "{live}");
    let bin = bin.with_tool("tshark", "");
    let live = bin.capture(&lab, &[ports.as_slice(), &["--live"]].concat()).fails("no scripts");
    assert!(live.starts_with("error: cannot show datagrams while capturing them\n"), "{live}");
    // The script looks for a build in its parent directory, and this copy has none there.
    let elsewhere = lab.directory().join("scripts/capture");
    fs::create_dir(elsewhere.parent().unwrap()).unwrap();
    fs::copy(format!("{SCRIPTS}/capture"), &elsewhere).unwrap();
    let stderr = bin.run(&lab, "bash", &[elsewhere.to_str().unwrap()]).fails("no program");
    assert!(stderr.contains("there is no program called gossip"), "{stderr}");
}

#[test]
#[ignore = "needs bash"]
fn invalid_arguments_print_usage() {
    let lab = Lab::new();
    let bin = BinDir::new(&lab);
    for arguments in
        [&["--network"][..], &["--ports", "7001"], &["--ports", "a-b"], &["--what"], &["f", "g"]]
    {
        let run = bin.capture(&lab, arguments);
        assert_eq!(run.code, Some(2), "{arguments:?}: {run:?}");
        assert!(run.stderr.starts_with("usage: scripts/capture "), "{run:?}");
    }
    let help = bin.capture(&lab, &["--help"]).ok("--help");
    assert!(
        help.starts_with("Captures the datagrams ") && help.contains("  scripts/capture --live"),
        "{help}"
    );
}

/// A ring of six has twelve copies. They are whole, in parts, bare, or the manifest of chunks.
#[test]
#[ignore = "needs tshark"]
fn one_field_finds_every_copy_at_every_size() {
    let lab = Lab::new();
    for options in ["--size 100", "--size 2kB", "--size 100kB", "--size 2kB --uplink 1Gbit"] {
        lab.ok(&format!("simulate circular -n 6 --from 1 --seed 1 --capture c.pcapng {options}"));
        let tshark = Tshark::new(lab.directory(), &lab.directory().join("c.pcapng"));
        let copies = tshark.fields(r#"gossip.message.id == "1.1""#, &["frame.number"]);
        assert_eq!(copies.len(), 12, "{options}");
    }
}
