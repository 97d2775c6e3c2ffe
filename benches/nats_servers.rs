//! A NATS server on each host of a testbed, with TLS on the routes between them.
//!
//! Clients connect to their own host over loopback, without TLS, as our commands do.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::environment::Site;
use crate::gossip_cluster::succeed;
use crate::report::Outcome;
use crate::system::{self, Children};
use crate::testbed::{Testbed, address};

const PROGRAM: &str = "nats-server";
const CLIENT_ADDR: &str = "127.0.0.1:4222";
const ROUTE_PORT: u16 = 6222;
/// The servers that all are told of. JetStream needs its replicas among them.
const SEEDS: u8 = 3;

/// Returns the name and version of the server, if there is one.
pub(crate) fn version() -> Option<String> {
    system::first_line(Command::new(PROGRAM).arg("--version"))
}

/// Whether there is a server to run. If not, says that `part` is skipped.
pub(crate) fn is_installed(part: &str) -> bool {
    let is_installed = version().is_some();
    if !is_installed {
        eprintln!("{part}: skipped\n  why:  there is no `{PROGRAM}`");
        eprintln!("  next: put the program from Debian's nats-server on the PATH");
    }
    is_installed
}

/// Starts servers with the default options, each named after its host, and waits until they answer.
/// A host for which `store` returns a directory runs JetStream.
pub(crate) fn start(
    site: &Site,
    testbed: &Testbed,
    store: impl Fn(u8) -> Option<PathBuf>,
) -> Outcome<Children> {
    let directory = site.state_home.join("nats");
    fs::create_dir_all(&directory)?;
    write_certificate(&directory, testbed)?;

    let mut servers = Children::default();
    for host in 1..=testbed.host_count() {
        let file = format!("{host}.conf");
        fs::write(directory.join(&file), configuration(host, testbed))?;

        let mut server = testbed.host(host).command(PROGRAM);
        server.args(["--config", &file]).current_dir(&directory);
        if let Some(store) = store(host) {
            server.args(["--jetstream", "--store_dir"]).arg(store);
        }
        let log = fs::File::create(directory.join(format!("{host}.log")))?;
        servers.0.push(server.stdout(Stdio::null()).stderr(log).spawn()?);
        site.wait_until("a NATS server answers", || Ok(connect(testbed, host).is_ok()))?;
    }
    Ok(servers)
}

/// Opens a client's connection to the server of a host.
pub(crate) fn connect(testbed: &Testbed, host: u8) -> Outcome<TcpStream> {
    testbed.host(host).enter(|| TcpStream::connect(CLIENT_ADDR))
}

fn configuration(host: u8, testbed: &Testbed) -> String {
    let route = |host| format!("{}:{ROUTE_PORT}", address(host));
    let seeds = (1..=SEEDS.min(testbed.host_count())).map(|seed| format!("nats://{}", route(seed)));
    let configuration = serde_json::json!({
        "server_name": host.to_string(),
        "listen": CLIENT_ADDR,
        "cluster": {
            "name": "bench",
            "listen": route(host),
            "routes": Vec::from_iter(seeds),
            "tls": { "cert_file": "cert.pem", "key_file": "key.pem", "ca_file": "cert.pem" },
        },
    });
    format!("{configuration:#}\n")
}

/// One self-signed certificate serves all hosts, and is their authority.
fn write_certificate(directory: &Path, testbed: &Testbed) -> Outcome<()> {
    let names = (1..=testbed.host_count()).map(|host| format!("IP:{}", address(host)));
    let line = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=bench \
         -keyout key.pem -out cert.pem -addext subjectAltName={}",
        Vec::from_iter(names).join(",")
    );
    let written = succeed(Command::new("openssl").args(line.split(' ')).current_dir(directory));
    written
        .map(drop)
        .map_err(|error| format!("NATS needs a certificate from openssl: {error}").into())
}
