//! The harness for tests that run the `gossip` program.
//!
//! A [`Lab`] isolates one test: it has a private block of ports and a private state directory.
//! Every process of a lab inherits the path of that directory in its environment. Dropping the lab,
//! even after a failure, finds leaked processes by that path, kills them and reports them. The
//! program inherits only `PATH` from the test's environment.

#![allow(dead_code, unused_imports, reason = "each test file uses a part of it")]

#[cfg(target_os = "linux")]
pub(crate) mod hosts;
pub(crate) mod namespace;
mod ports;
mod wait;

use std::assert_matches;
use std::ffi::OsStr;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use gossip::internals::{Record, StateDir};
use gossip_node::Refused;
use gossip_protocol::NodeId;
pub(crate) use ports::connect;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
pub(crate) use wait::{Lines, TEST_TIMEOUT, pause, pause_until, try_within, wait_for, wait_until};

/// A `PATH` in which `gossip` is the program under test.
pub(crate) fn path_to_program() -> String {
    let program = Path::new(env!("CARGO_BIN_EXE_gossip")).parent().unwrap();
    format!("{}:{}", program.display(), std::env::var("PATH").unwrap())
}

/// Returns the executable of an example, and builds it if it is missing or stale. Cargo builds
/// examples only when it builds all test targets.
pub(crate) fn example(name: &str) -> PathBuf {
    let program = Path::new(env!("CARGO_BIN_EXE_gossip"));
    let path = program.with_file_name("examples").join(name);
    let modified = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    // Cargo writes a Makefile rule, `EXECUTABLE: SOURCES`, to a `.d` file beside the executable.
    let sources = fs::read_to_string(path.with_extension("d")).unwrap_or_default();
    // It escapes the spaces within a path. NUL, which no path has, stands for them while splitting.
    let sources = sources.replace("\\ ", "\0");
    let sources = sources.split_whitespace().skip(1).map(|it| it.replace('\0', " "));
    let built_at = modified(&path);
    let edited_at = sources.filter_map(|it| modified(Path::new(&it))).max();
    if built_at.is_none() || edited_at > built_at {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["build", "--frozen", "--example", name]);
        let profile = program.parent().unwrap().file_name().unwrap();
        if profile != "debug" {
            cargo.arg("--profile").arg(profile);
        }
        let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    path
}

/// A temporary directory and a block of ports in which to run the program.
pub(crate) struct Lab {
    directory: PathBuf,
    ports_origin: u16,
    /// Holds the first port of the block, so that no other test takes the block.
    _reserved: UdpSocket,
}

/// The exit code and output of a command.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Lab {
    pub(crate) fn new() -> Self {
        let (ports_origin, reserved) = ports::reserve();
        Self { directory: make_directory(), ports_origin, _reserved: reserved }
    }

    /// The working directory of commands.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The `XDG_STATE_HOME` of commands.
    pub(crate) fn state_home(&self) -> PathBuf {
        self.directory.join("state")
    }

    pub(crate) fn state(&self) -> StateDir {
        StateDir::at(&self.state_home().join("gossip"))
    }

    /// The directory in which the program stores the state of the network with this name.
    pub(crate) fn network_dir(&self, name: &str) -> PathBuf {
        self.state().directory(name).unwrap()
    }

    /// The stored record of the default network: its key and its nodes.
    pub(crate) fn record(&self) -> Record {
        self.state().load("default").unwrap()
    }

    /// The value for `--ports-origin`. The 79 ports after this one are reserved for the lab.
    pub(crate) fn ports_origin(&self) -> u16 {
        self.ports_origin
    }

    /// An address for a socket of the test itself, counted from the end of the block. Port 0 could
    /// yield a port of another lab.
    pub(crate) fn spare_addr(&self, index: u16) -> SocketAddr {
        ([127, 0, 0, 1], self.ports_origin + ports::PER_BLOCK - 1 - index).into()
    }

    /// Binds a spare address. A child of another test can briefly hold the socket that found it free.
    pub(crate) fn spare_socket(&self, index: u16) -> UdpSocket {
        let mut socket = None;
        wait_for("a spare port", || {
            socket = UdpSocket::bind(self.spare_addr(index)).ok();
            socket.is_some()
        });
        socket.unwrap()
    }

    /// Builds a `gossip` command from arguments separated by whitespace.
    pub(crate) fn command(&self, args: &str) -> Command {
        self.command_of(args.split_whitespace())
    }

    /// Builds a `gossip` command from separate arguments, which may contain whitespace.
    pub(crate) fn command_of<S: AsRef<OsStr>>(
        &self,
        words: impl IntoIterator<Item = S>,
    ) -> Command {
        let mut command = self.tool(env!("CARGO_BIN_EXE_gossip"));
        command.args(words);
        command
    }

    /// Builds a command for any program. It inherits neither the test's locale, terminal and home
    /// nor its ignored signals.
    pub(crate) fn tool(&self, program: impl AsRef<OsStr>) -> Command {
        catch_signals();
        let mut command = Command::new(program);
        command.env_clear().current_dir(&self.directory);
        if let Some(path) = std::env::var_os("PATH") {
            command.env("PATH", path);
        }
        command.env("HOME", &self.directory).env("XDG_STATE_HOME", self.state_home());
        command.env("TZ", "UTC");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a command to completion.
    pub(crate) fn run(&self, args: &str) -> Run {
        finish(self.command(args).spawn().unwrap())
    }

    /// Like [`Lab::run`], with separate arguments, which may contain whitespace.
    pub(crate) fn run_words<S: AsRef<OsStr>>(&self, words: impl IntoIterator<Item = S>) -> Run {
        finish(self.command_of(words).spawn().unwrap())
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub(crate) fn ok(&self, args: &str) -> String {
        self.run(args).ok(args)
    }

    /// Runs a command with `--json` that must succeed, and parses its output.
    pub(crate) fn json(&self, args: &str) -> Value {
        let text = self.ok(&format!("{args} --json"));
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{args}: {error}: {text}"))
    }

    /// Runs a command that must fail with a three-line error, and returns the error.
    pub(crate) fn fails(&self, args: &str) -> String {
        self.run(args).fails(args)
    }

    /// Runs `start-network` on the lab's ports, and returns its stdout.
    pub(crate) fn start(&self, arguments: &str) -> String {
        self.ok(&format!("start-network {arguments} --ports-origin {}", self.ports_origin()))
    }

    /// Sends `count` messages from a node, over its control port.
    pub(crate) fn send_many(&self, node: u32, count: usize) {
        let text = |number| format!("one of many: {number}");
        self.send_texts(node, &Vec::from_iter((1..=count).map(text)));
    }

    /// Sends these texts from a node, over its control port.
    pub(crate) fn send_texts(&self, node: u32, texts: &[String]) {
        let mut client = self.record().client(NodeId(node)).unwrap();
        let mut rest = texts;
        while !rest.is_empty() {
            // The node may accept only some of the texts.
            let offer = Vec::from_iter(rest.iter().take(1_000).map(String::as_str));
            let (ids, refused) = client.send_texts(&offer, 1).unwrap();
            assert_matches!(refused, None | Some(Refused::Full), "{refused:?}");
            rest = &rest[ids.len()..];
        }
    }

    /// Polls a command until its JSON output satisfies `condition`, and returns that output.
    #[track_caller]
    pub(crate) fn until(&self, args: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let mut reply = Value::Null;
        wait_until(&format!("`{args}`"), TEST_TIMEOUT, || {
            reply = self.json(args);
            if condition(&reply) { Ok(()) } else { Err(reply.to_string()) }
        });
        reply
    }

    /// Waits until a node holds at least `count` messages, and returns the output of
    /// `get-messages`. This marks the messages as read.
    #[track_caller]
    pub(crate) fn until_messages(&self, node: u32, count: usize) -> Value {
        let args = format!("get-messages {node}");
        self.until(&args, |reply| reply["messages"].as_array().unwrap().len() >= count)
    }

    /// The number of nodes that are up in the first network, or 0 if there is no network.
    pub(crate) fn nodes_up(&self) -> u64 {
        self.json("list-networks")["networks"][0]["up"].as_u64().unwrap_or(0)
    }

    /// The processes that run in this lab, commands and nodes alike.
    #[cfg(target_os = "linux")]
    pub(crate) fn processes(&self) -> Vec<i32> {
        let variable = format!("XDG_STATE_HOME={}\0", self.state_home().display());
        let is_ours = |pid: &i32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            contains(&environment, variable.as_bytes())
        };
        let entries = fs::read_dir("/proc").unwrap();
        let numbers = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        numbers.filter(is_ours).collect()
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn processes(&self) -> Vec<i32> {
        use sysinfo::{ProcessRefreshKind, RefreshKind, System, UpdateKind};

        let variable = format!("XDG_STATE_HOME={}", self.state_home().display());
        let details = ProcessRefreshKind::nothing().with_environ(UpdateKind::Always);
        let system =
            System::new_with_specifics(RefreshKind::nothing().with_processes(details)).unwrap();
        let ours =
            system.processes().values().filter(|it| it.environ().contains(&(&variable).into()));
        ours.map(|process| process.pid().as_u32().try_into().unwrap()).collect()
    }

    /// Waits until all of the lab's processes have exited.
    pub(crate) fn until_empty(&self) {
        wait_for("all processes to end", || self.processes().is_empty());
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for (name, _) in self.state().list().unwrap_or_default() {
            let _ = self.command(&format!("stop-network --network {name}")).output();
        }
        let leaked = self.processes();
        for pid in &leaked {
            signal(*pid, Signal::KILL);
        }
        let _ = fs::remove_dir_all(&self.directory);
        if !thread::panicking() {
            assert!(leaked.is_empty(), "these processes were left behind: {leaked:?}");
        }
    }
}

impl Run {
    /// Asserts that the command succeeded, and returns its stdout. `what` describes the command in
    /// the failure message.
    #[track_caller]
    pub(crate) fn ok(self, what: &str) -> String {
        assert_eq!(self.code, Some(0), "{what}: {self:?}");
        self.stdout
    }

    /// Asserts exit code 1, an empty stdout and a three-line error, and returns the error.
    #[track_caller]
    pub(crate) fn fails(self, what: &str) -> String {
        self.fails_with(1, what)
    }

    /// Like [`Run::fails`], for a usage error (exit code 2).
    #[track_caller]
    pub(crate) fn fails_usage(self, what: &str) -> String {
        self.fails_with(2, what)
    }

    #[track_caller]
    fn fails_with(self, code: i32, what: &str) -> String {
        assert_eq!(self.code, Some(code), "{what}: {self:?}");
        assert_eq!(self.stdout, "", "{what}");
        let stderr = json_error_as_text(&self.stderr).unwrap_or(self.stderr.clone());
        let start = stderr.find("error: ").unwrap_or_else(|| panic!("{what}: {self:?}"));
        let error = &stderr[start..];
        let lines: Vec<&str> = error.lines().collect();
        let is_obvious = code == 2 && OBVIOUS_ERRORS.iter().any(|part| lines[0].contains(part));
        let next = match lines[1..] {
            [why, next] if why.starts_with("  why:  ") => next,
            [next] if is_obvious => next,
            _ => panic!("{what}: {error}"),
        };
        assert!(next.starts_with("  next: "), "{error}");
        // Neither a raw OS error nor `Debug` output may reach the user.
        assert!(!error.contains("os error") && !error.contains(" { "), "{error}");
        error.to_owned()
    }
}

/// The only errors that need no reason, because it would repeat them.
const OBVIOUS_ERRORS: [&str; 6] = [
    "unknown command",
    "unknown help topic",
    "unknown or ambiguous option",
    "missing value for",
    "' was given more than once",
    "' cannot be used with '",
];

/// Converts an error printed with `--json` to its three-line text form.
fn json_error_as_text(stderr: &str) -> Option<String> {
    let document: Value = serde_json::from_str(stderr.lines().last()?).ok()?;
    let part = |name| document[name].as_str();
    Some(format!(
        "error: {}\n  why:  {}\n  next: {}\n",
        part("error")?,
        part("why")?,
        part("next")?
    ))
}

/// The identifier of this boot and container, which follows the `@` in the names of state
/// directories.
pub(crate) fn host_context() -> String {
    let directory = StateDir::at(Path::new("/")).directory("default").unwrap();
    directory.to_str().unwrap().split_once('@').unwrap().1.to_owned()
}

/// Waits for a command to exit, and kills it on timeout.
#[track_caller]
pub(crate) fn finish(child: Child) -> Run {
    let pid = child.id();
    let Some(output) = try_within(TEST_TIMEOUT, move || child.wait_with_output()) else {
        // The child has not been reaped, so its pid cannot have been reused.
        signal(i32::try_from(pid).unwrap(), Signal::KILL);
        panic!("a command did not end within {TEST_TIMEOUT:?}");
    };
    let output = output.unwrap();
    Run {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Sends a signal to a process that the test started.
pub(crate) fn signal(pid: i32, signal: Signal) {
    // It may have exited already.
    let _ = kill_process(Pid::from_raw(pid).unwrap(), signal);
}

/// Gives child processes the default action for SIGINT and SIGHUP, which a background job or `nohup`
/// ignores. `exec` keeps an ignored signal ignored, but resets one that is caught.
#[expect(clippy::disallowed_methods, reason = "the signal must still end the tests")]
fn catch_signals() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| ctrlc::set_handler(|| std::process::exit(130)).unwrap());
}

pub(crate) fn make_fifo(path: &Path) {
    assert!(Command::new("mkfifo").args(["-m", "600"]).arg(path).status().unwrap().success());
}

/// Creates a directory and its parents such that the program trusts them, whatever the umask.
pub(crate) fn make_trusted_directory(path: &Path) {
    fs::DirBuilder::new().recursive(true).mode(0o755).create(path).unwrap();
}

/// Creates a unique temporary directory. The pid alone is not unique across pid namespaces.
pub(crate) fn make_directory() -> PathBuf {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("gossip-lab-{}-{number}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        match fs::create_dir(&directory) {
            Ok(()) => return directory,
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::AlreadyExists, "{error}"),
        }
    }
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

/// An unrelated process, which is killed on drop.
pub(crate) struct UnrelatedProcess(Child);

impl UnrelatedProcess {
    pub(crate) fn new() -> Self {
        let mut cat = Command::new("cat");
        Self(cat.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    pub(crate) fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Whether the process is alive and still echoes its input.
    pub(crate) fn echoes(&mut self) -> bool {
        let mut echo = [0; 3];
        let written = self.0.stdin.as_mut().unwrap().write_all(b"hi\n");
        written.is_ok() && self.0.stdout.as_mut().unwrap().read_exact(&mut echo).is_ok()
    }
}

impl Drop for UnrelatedProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
