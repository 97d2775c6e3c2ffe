//! The HTTP API beside the commands, on two hosts.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use super::costs::timed;
use crate::embedded::PAYLOAD;
use crate::environment::Site;
use crate::gossip_hosts::Nodes;
use crate::namespace;
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report};
use crate::system::{self, Children};
use crate::testbed::{self, Testbed};

const TOKEN: &str = "a token for the bench";
const PORT: u16 = 7080;
const SENDS: usize = 2_000;
/// With those sends, they fit the default retention.
const BACKLOG: usize = 90_000;
/// The connections of a bulk send, and the most that the API serves.
const POOL: usize = 8;
const CLIENTS: usize = 256;
const SENT: &[u8] = br#"{"format":1,"id""#;
pub(super) const LINES_SENT: &[u8] = br#"{"format":1,"node""#;
const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    if !site.options.wants_slow("api") {
        return Ok(());
    }
    if site.options.inside.is_none() {
        return namespace::run_inside("api", testbed::PROBE, report);
    }

    let (testbed, options) = (Testbed::bridged(2)?, options(site)?);
    if ["api/send", "api/bulk", "api/follow"].iter().any(|name| site.options.wants(name)) {
        beside_commands(site, &testbed, &options, report)?;
    }
    if site.options.wants("api/memory") {
        report.add_rounds(site.options.rounds_or(3, 1), |report| {
            memory(&Nodes::join(site, &testbed, &options)?, &testbed, report)
        })?;
    }
    Ok(())
}

/// Writes the token file, and returns the options of `run-node` that serve the API.
pub(super) fn options(site: &Site) -> Outcome<String> {
    fs::write(site.state_home.join("token"), TOKEN)?;
    Ok(format!("--api {PORT} --api-token-file ../token"))
}

fn beside_commands(
    site: &Site,
    testbed: &Testbed,
    options: &str,
    report: &mut Report,
) -> Outcome<()> {
    let (mut sends, mut bulks, mut follows) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..site.options.rounds_or(3, 1) {
        let mut nodes = Nodes::join(site, testbed, options)?;
        sends.push(send(&nodes, &connect(testbed, 1)?)?);
        nodes.send_texts(BACKLOG as u64, PAYLOAD.len())?;
        nodes.wait_for([2], (BACKLOG + 2 * SENDS) as u64)?.ok_or("the messages did not arrive")?;
        follows.push(follow(&nodes, &connect(testbed, 2)?)?);
        bulks.push(bulk(&nodes, testbed)?);
    }
    for (name, unit, rounds) in [
        ("api/send", "µs", sends),
        ("api/bulk", MESSAGES_PER_SECOND, bulks),
        ("api/follow", MESSAGES_PER_SECOND, follows),
    ] {
        let (http, command) = rounds.into_iter().unzip();
        report.add(name.into(), unit, http, command);
    }
    Ok(())
}

/// The samples over HTTP, and with the command.
type Round = (Vec<f64>, Vec<f64>);

/// Sends one message at a time, over HTTP and through the pipe in turn, and waits for each id.
fn send(nodes: &Nodes<'_>, mut http: &TcpStream) -> Outcome<Round> {
    let mut command = nodes.command(1, "send-message local - -q")?;
    let mut pipe = Children(vec![command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?]);
    let (mut stdin, stdout) =
        pipe.0[0].stdin.take().zip(pipe.0[0].stdout.take()).ok_or("no pipes")?;
    let (mut ids, mut responses) = (BufReader::new(stdout), BufReader::new(http));
    let (request, line) = (request("POST /v1/messages?", &PAYLOAD), [&PAYLOAD[..], b"\n"].concat());
    let micros = |to: &mut dyn Write, bytes: &[u8], from: &mut dyn BufRead, start: &[u8]| {
        let exchange = || to.write_all(bytes).map(|()| skip_lines(from, start, 1))?;
        timed(exchange).map(|(seconds, ())| seconds * 1e6)
    };
    let both = |_| {
        Ok((
            micros(&mut http, &request, &mut responses, SENT)?,
            micros(&mut stdin, &line, &mut ids, b"")?,
        ))
    };
    (0..SENDS).map(both).collect()
}

/// Sends as fast as a pool of connections can, and then as the pipe can.
fn bulk(nodes: &Nodes<'_>, testbed: &Testbed) -> Outcome<Round> {
    let request = request("POST /v1/messages?", &PAYLOAD);
    let over_http = timed(|| at_once(testbed, POOL, SENDS, &request, SENT))?.0;
    let lines = [&PAYLOAD[..], b"\n"].concat().repeat(BACKLOG);
    let piped = time_pipe(nodes, 1, "", &lines)?;
    Ok((vec![(POOL * SENDS) as f64 / over_http], vec![BACKLOG as f64 / piped]))
}

/// Returns the seconds that a pipe with these options takes for its `input`.
pub(super) fn time_pipe(nodes: &Nodes<'_>, host: u8, options: &str, input: &[u8]) -> Outcome<f64> {
    let mut command = nodes.command(host, &format!("send-message local - -q {options}"))?;
    let mut pipe = Children(vec![command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?]);
    let (seconds, ()) = timed(|| {
        pipe.0[0].stdin.take().ok_or("no pipe")?.write_all(input)?;
        Ok(pipe.0[0].wait()?.success().then_some(()).ok_or("the pipe failed")?)
    })?;
    Ok(seconds)
}

/// Reports the node's peak memory after each kind of request, beside that with only a full store.
fn memory(nodes: &Nodes<'_>, testbed: &Testbed, report: &mut Report) -> Outcome<()> {
    let peak = || {
        system::memory_peak(nodes.pids()[0])
            .map(|bytes| vec![vec![bytes / f64::from(1 << 20)]])
            .ok_or("the node has stopped")
    };
    let payload = vec![0xff; 4 << 20];
    let post = request("POST /v1/messages?", &payload);
    at_once(testbed, 1, 17, &post, SENT)?;
    at_once(testbed, 1, 1, &request("POST /v1/messages?retain=true&topic=a&", &payload), SENT)?;
    let largest_batch = [&vec![b'x'; (4 << 20) - 1][..], b"\n"].concat().repeat(4);
    // A body of this size does not wait for its turn, so all clients send at once.
    let densest_batch = b"1234567\n".repeat(8 << 10);
    let before = peak()?;
    // An empty chunk ends a complete answer.
    for (name, request, end) in [
        ("list", request("GET /v1/retained?", &[]), &b"0\r\n"[..]),
        ("read", request("POST /v1/reads?topic=a&", &[]), b"0\r\n"),
        ("post", post, SENT),
        ("lines", request("POST /v1/lines?", &largest_batch), LINES_SENT),
        ("short-lines", request("POST /v1/lines?", &densest_batch), LINES_SENT),
    ] {
        at_once(testbed, CLIENTS, 1, &request, end)?;
        report.add(format!("api/memory/{name}"), "MiB", peak()?, before.clone());
    }
    Ok(())
}

/// Has each client send `request` `count` times, and read up to a line that begins with `end`.
fn at_once(
    testbed: &Testbed,
    clients: usize,
    count: usize,
    request: &[u8],
    end: &[u8],
) -> Outcome<()> {
    let streams = (0..clients).map(|_| connect(testbed, 1)).collect::<Outcome<Vec<_>>>()?;
    let succeeds = |mut stream: &TcpStream| {
        let mut responses = BufReader::new(stream);
        (0..count).all(|_| {
            stream.write_all(request).is_ok() && skip_lines(&mut responses, end, 1).is_ok()
        })
    };
    let all_succeeded = thread::scope(|scope| {
        let threads = Vec::from_iter(streams.iter().map(|stream| scope.spawn(|| succeeds(stream))));
        threads.into_iter().all(|thread| thread.join().unwrap_or(false))
    });
    Ok(all_succeeded.then_some(()).ok_or("a request failed")?)
}

/// Reads stored messages, so that no publisher limits the rate.
fn follow(nodes: &Nodes<'_>, mut http: &TcpStream) -> Outcome<Round> {
    let rate = |from: &mut dyn Read| -> Outcome<Vec<f64>> {
        let (mut lines, start) =
            (BufReader::with_capacity(1 << 16, from), br#"{"format":1,"event":"delivered""#);
        skip_lines(&mut lines, start, 1)?;
        Ok(vec![BACKLOG as f64 / timed(|| skip_lines(&mut lines, start, BACKLOG))?.0])
    };
    http.write_all(&request("GET /v1/messages?", &[]))?;
    let over_http = rate(&mut http)?;
    let mut command = nodes.command(2, "follow-messages local --json -q --timeout 60s")?;
    let mut follower = Children(vec![command.stdout(Stdio::piped()).spawn()?]);
    Ok((over_http, rate(follower.0[0].stdout.as_mut().ok_or("no pipe")?)?))
}

pub(super) fn connect(testbed: &Testbed, host: u8) -> Outcome<TcpStream> {
    let stream = testbed.host(host).enter(|| TcpStream::connect(("127.0.0.1", PORT)))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

/// `start` is the request line up to where another parameter may follow.
pub(super) fn request(start: &str, body: &[u8]) -> Vec<u8> {
    let headers = format!("Authorization: Bearer {TOKEN}\r\nContent-Length: {}", body.len());
    [format!("{start}timeout=60s HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes(), body].concat()
}

/// Reads past `count` lines that begin with `start`.
pub(super) fn skip_lines(from: &mut dyn BufRead, start: &[u8], mut count: usize) -> Outcome<()> {
    let mut line = Vec::new();
    while count > 0 {
        line.clear();
        if from.read_until(b'\n', &mut line)? == 0 {
            return Err("the output ended early".into());
        }
        count -= usize::from(line.starts_with(start));
    }
    Ok(())
}
