//! Tests the server over real connections.

use std::io::{Read, Write};
use std::net::Shutdown;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::connection::{STEP_BYTES, STEP_TIME};
use super::*;

/// A server that replies with the path and the number of `Host` headers. For `/hold`, it
/// instead keeps the connection open until the client closes it.
fn echo_server(connections_max: usize) -> Server {
    let limits = Limits { connections_max, head_bytes_max: 1_000, stack_bytes: 128 << 10 };
    let echo = |request: Request| {
        let echo = format!("{} {}", request.path, request.headers("host").count());
        if request.path == "/hold" {
            let mut stream = request.stream("200 OK", &["A: b"])?;
            stream.set_read_timeout(None)?;
            return stream.read(&mut [0]).map(drop);
        }
        request.respond("200 OK", &[], &echo)
    };
    Server::spawn("test", TcpListener::bind("127.0.0.1:0").unwrap(), limits, echo).unwrap()
}

/// Sends a request, and returns the connection and the result of one read.
fn exchange(server: &Server, request: &str) -> (TcpStream, String) {
    let (mut stream, mut response) = (TcpStream::connect(server.addr()).unwrap(), [0; 200]);
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let read = stream.write_all(request.as_bytes()).and_then(|()| stream.read(&mut response));
    (stream, String::from_utf8_lossy(&response[..read.unwrap_or(0)]).into())
}

#[test]
fn malformed_requests_are_served_without_their_headers() {
    let server = echo_server(16);
    // Only the first is valid. The others lack the version or have a stray space.
    for (request, body) in [
        ("GET /a?b HTTP/1.1\r\nHOST: x\r\n\r\n", "/a 1"),
        ("GET /a\r\n\r\n", "/a 0"),
        ("GET /a HTTP/1.0 \nHost: x\n\n", "/a 0"),
        ("GET /a HTTP/1.1\r\nHost : x\r\n\r\n", "/a 0"),
    ] {
        assert!(exchange(&server, request).1.ends_with(body), "{request}");
    }
    let long = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(999));
    assert!(exchange(&server, &long).1.starts_with("HTTP/1.1 431"));
}

#[test]
fn connections_beyond_the_limit_are_refused() {
    let server = echo_server(3);
    let held = [(); 4].map(|()| exchange(&server, "GET /hold HTTP/1.1\r\n\r\n"));
    assert_eq!(
        held.each_ref().map(|(_, response)| response.is_empty()),
        [false, false, false, true]
    );
}

const CHUNKED: &str = "POST http://host/b HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n\
                       2\r\nde\r\n1;x=y\r\nf\r\n0\r\nTrailer: t\r\n\r\n";
const SIZED: &str = "POST /a HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc";

/// Replies with `<PATH BODY>`, for bodies of up to three bytes. `/ignore` does not read its body.
fn persistent_server() -> Server {
    let limits = Limits { connections_max: 1_000, head_bytes_max: 1_000, stack_bytes: 128 << 10 };
    let echo = |mut request: Request| {
        let body = if request.path == "/ignore" { None } else { request.body(3)? };
        let body = body.map_or("-".into(), String::from_utf8_lossy_owned);
        let echo = format!("<{} {body}>", request.path);
        request.respond("200 OK", &[], &echo)
    };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Server::spawn_persistent("test", listener, limits, |_| "<refused>".into(), echo).unwrap()
}

/// Sends all `parts`, and returns the bodies of the responses.
fn bodies<'a>(server: &Server, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<String> {
    let (mut stream, mut responses) = (TcpStream::connect(server.addr()).unwrap(), String::new());
    stream.set_nodelay(true).unwrap();
    parts.into_iter().for_each(|part| stream.write_all(part).unwrap());
    stream.shutdown(Shutdown::Write).unwrap();
    stream.read_to_string(&mut responses).unwrap();
    responses.split(['<', '>']).skip(1).step_by(2).map(String::from).collect()
}

#[test]
fn pipelined_requests_may_be_split_anywhere() {
    let (server, requests) = (persistent_server(), [SIZED, CHUNKED, SIZED].concat());
    for size in 1..=requests.len() {
        assert_eq!(
            bodies(&server, requests.as_bytes().chunks(size)),
            ["/a abc", "/b def", "/a abc"]
        );
    }
}

#[test]
fn unread_body_is_never_taken_for_a_request() {
    let (server, length) = (persistent_server(), content_length(SIZED));
    for (head, expected) in [
        (format!("POST /ignore HTTP/1.1\r\n{length}"), "/ignore -"),
        (format!("POST /long HTTP/1.1\r\n{length}"), "/long -"),
        (format!("POST /c HTTP/1.1\r\n{length}\r\nTransfer-Encoding: chunked"), "refused"),
        ("POST /c HTTP/1.1\r\nContent-Length : 0".into(), "refused"),
    ] {
        assert_eq!(bodies(&server, [format!("{head}\r\n\r\n{SIZED}").as_bytes()]), [expected]);
    }
}

#[test]
fn only_a_wanted_body_gets_continue() {
    let server = persistent_server();
    for (path, length, status) in [("/a", 3, 100), ("/a", 4, 200), ("/ignore", 3, 200)] {
        let head = format!(
            "POST {path} HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: {length}\r\n\r\n"
        );
        assert!(exchange(&server, &head).1.starts_with(&format!("HTTP/1.1 {status}")), "{head}");
    }
}

/// A panic would end the whole node.
#[test]
fn mutated_requests_are_read_or_rejected() {
    let (listener, mut rng) =
        (TcpListener::bind("127.0.0.1:0").unwrap(), Xoshiro256PlusPlus::seed_from_u64(1));
    let (timeout, mut accepted) = (Duration::from_secs(60), 0);
    for request in [SIZED, CHUNKED].repeat(500) {
        let (mut bytes, alphabet) = (request.as_bytes().to_vec(), b"\r\n :;f0\0\xff");
        let (at, byte) =
            (rng.random_range(0..bytes.len()), alphabet[rng.random_range(0..alphabet.len())]);
        bytes.splice(at..=at, vec![byte; [0, 1, 20][rng.random_range(0..3)]]);
        TcpStream::connect(listener.local_addr().unwrap()).unwrap().write_all(&bytes).unwrap();
        let mut connection = Connection::new(listener.accept().unwrap().0, timeout, false).unwrap();
        if let Ok(Some(head)) = connection.read_head(1_000, timeout)
            && let Ok(Head { body: state, .. }) = connection::parse(&head)
            && let Ok(Some(body)) = connection.read_body(state, &Budget::new(3), 3, timeout)
        {
            assert!(body.as_ref().len() <= 3);
            accepted += 1;
        }
    }
    assert!((100..900).contains(&accepted), "{accepted}");
}

const TIMEOUT: Duration = Duration::from_secs(60);
const GET: &str = "GET / HTTP/1.1\r\n\r\n";

fn server_with(
    connections_max: usize,
    handle: impl Fn(Request) -> io::Result<()> + Send + Sync + 'static,
) -> Server {
    let limits = Limits { connections_max, head_bytes_max: 1_000, stack_bytes: 256 << 10 };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Server::spawn_persistent("test", listener, limits, |it| it.why.into(), handle).unwrap()
}

fn send(server: &Server, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(server.addr()).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

fn status(mut stream: &TcpStream) -> String {
    let mut start = [0; 12];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).into()
}

#[test]
fn burst_waits_its_turn_and_displaces_an_idle_connection() {
    let server = server_with(1, |request| request.respond("200 OK", &[], ""));
    let (mut idle, _) = exchange(&server, GET);
    let burst = [GET; 20].map(|request| send(&server, request));
    assert_eq!(burst.each_ref().map(status), ["200"; 20]);
    assert_eq!(idle.read(&mut [0]).unwrap(), 0);
}

#[test]
#[cfg(target_os = "linux")]
fn only_further_connections_have_capped_buffers() {
    let server = server_with(UNCAPPED_CONNECTIONS + 1, |request| {
        use rustix::net::sockopt::{socket_recv_buffer_size, socket_send_buffer_size};
        let socket = &request.connection.client.stream;
        let sizes = [socket_send_buffer_size(socket)?, socket_recv_buffer_size(socket)?];
        let is_capped = sizes == [2 * SOCKET_BUFFER_BYTES; 2];
        request.respond(if is_capped { "201 Capped" } else { "200 OK" }, &[], "")
    });
    let first = [GET; UNCAPPED_CONNECTIONS].map(|request| send(&server, request));
    assert_eq!(first.each_ref().map(status), ["200"; UNCAPPED_CONNECTIONS]);
    assert_eq!(status(&send(&server, GET)), "201");
}

#[test]
fn wait_for_a_slot_ends_at_its_timeout_or_with_the_server() {
    let slots = Slots::new(0);
    assert!(slots.take(Duration::from_millis(1)).is_none());
    slots.close();
    assert!(slots.take(Duration::MAX).is_none());
}

#[test]
fn rejection_says_whether_it_is_of_a_post() {
    let policy = Policy {
        timeout: Duration::ZERO,
        keep_alive: Some(Duration::from_secs(60)),
        refusal: ("Content-Type: text/plain", |it| format!("<{} {}>", &it.status[..3], it.is_post)),
    };
    // Without any slot, the server refuses a request before it has read the head.
    let limits = Limits { connections_max: 0, head_bytes_max: 100, stack_bytes: 128 << 10 };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = Server::start("test", listener, limits, policy, Arc::new(|_| Ok(()))).unwrap();

    for (method, expected) in [("POST", "503 true"), ("GET", "503 false")] {
        let request = format!("{method} / HTTP/1.1\r\n\r\n");
        assert_eq!(bodies(&server, [request.as_bytes()]), [expected]);
    }
}

#[test]
fn hang_up_is_told_apart_from_half_close() {
    let (report, has_left) = bounded(3);
    let server = server_with(3, move |mut request| {
        let client = Arc::clone(&request.connection.client);
        let is_stream = request.path == "/stream";
        let mut response = request.response("200 OK", &[]);
        if is_stream {
            response.flush()?;
        }
        assert_eq!((&client.stream).read(&mut [0])?, 0);
        report.send(client.has_left()).unwrap();
        response.write_all(b"{}")?;
        response.finish()
    });
    drop(send(&server, GET));
    assert_eq!(has_left.recv_timeout(TIMEOUT), Ok(true));
    for (path, body) in [("/", "{}"), ("/stream", "00002\r\n{}\r\n0\r\n\r\n")] {
        let stream = send(&server, &format!("GET {path} HTTP/1.1\r\n\r\n"));
        stream.shutdown(Shutdown::Write).unwrap();
        let response = io::read_to_string(stream).unwrap();
        assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
        assert_eq!(response.split_once("\r\n\r\n").unwrap().1, body);
        assert_eq!(has_left.try_recv(), Ok(false));
    }
}

/// The budget has room for one of two bodies, and both stall.
#[test]
fn stalled_body_yields_only_to_a_waiting_one() {
    let budget = Budget::new(80_000);
    let (report, results) = bounded(2);
    let server = server_with(2, move |mut request| {
        let result = request.body_within(&budget, 80_000).map(drop);
        report.send((request.query.clone(), result.map_err(|error| error.to_string()))).unwrap();
        Ok(())
    });
    let body = "x".repeat(79_999);
    let post = |number| format!("POST /?{number} HTTP/1.1\r\nContent-Length: 80000\r\n\r\n{body}");
    let mut streams = [0, 1].map(|number| send(&server, &post(number)));
    let (loser, result) = results.recv_timeout(TIMEOUT).unwrap();
    assert!(result.unwrap_err().contains("others wait"));
    streams[usize::from(loser == "0")].write_all(b"x").unwrap();
    assert_eq!(results.recv_timeout(TIMEOUT).unwrap().1, Ok(()));
}

/// Sends the start of two bodies, of which the budget has room for one. Both then bring `bytes` in each
/// tenth of [`STEP_TIME`], for longer than that time. Returns their statuses, sorted.
fn statuses_at_pace(bytes: usize) -> [String; 2] {
    const STEPS: usize = 14;
    let length = 80_000 + STEPS * bytes;
    let budget = Budget::new(length);
    let server = server_with(2, move |mut request| match request.body_within(&budget, length) {
        Ok(_) => request.respond("200 OK", &[], ""),
        Err(_) => request.respond("408 Request Timeout", &[], ""),
    });

    let start =
        format!("POST / HTTP/1.1\r\nContent-Length: {length}\r\n\r\n{}", "x".repeat(80_000));
    let upload = || {
        let mut stream = send(&server, &start);
        for _ in crossbeam_channel::tick(STEP_TIME / 10).iter().take(STEPS) {
            // The server may have dropped the body.
            let _ = stream.write_all(&vec![b'x'; bytes]);
        }
        status(&stream)
    };
    let mut statuses =
        thread::scope(|scope| [(); 2].map(|()| scope.spawn(upload)).map(|it| it.join().unwrap()));
    statuses.sort();
    statuses
}

#[test]
#[ignore = "slow"]
fn slow_body_keeps_its_turn() {
    assert_eq!(statuses_at_pace(STEP_BYTES / 2), ["200"; 2]);
}

#[test]
#[ignore = "slow"]
fn trickling_body_loses_its_turn() {
    assert_eq!(statuses_at_pace(1), ["200", "408"]);
}

#[test]
#[cfg(target_os = "linux")]
fn writes_through_a_side_door_arrive_whole_and_in_order() {
    let limits = Limits { connections_max: 1, head_bytes_max: 1_000, stack_bytes: 128 << 10 };
    let (report, reports) = bounded(1);
    let respond = move |mut request: Request| {
        let door = SideDoor::default();
        let mut response = request.response("200 OK", &[]);
        assert_eq!(door.write(b"closed".into()), Sent::Nothing);

        // The client does not read yet, so no socket takes all of this.
        let write = || [&b"a"[..], &vec![b'b'; 32 << 20], b"c"].map(|it| door.write(it.into()));
        response.wait_beside(&door, || report.send(write()))?.0.unwrap();
        response.write_all(b"d")?;
        response.finish()
    };
    let server =
        Server::spawn("test", TcpListener::bind("127.0.0.1:0").unwrap(), limits, respond).unwrap();

    let mut stream = TcpStream::connect(server.addr()).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    assert_eq!(
        reports.recv_timeout(Duration::from_secs(60)),
        Ok([Sent::All, Sent::Part, Sent::Nothing])
    );

    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let body = format!("1\r\na\r\n2000000\r\n{}\r\n1\r\nd\r\n0\r\n\r\n", "b".repeat(32 << 20));
    assert!(text.split_once("\r\n\r\n").unwrap().1 == body);
}
