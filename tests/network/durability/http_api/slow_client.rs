//! A stream whose client falls behind. The node writes a lone message to the socket in another way
//! than a burst, and a full socket may take only a part of either.

use std::io::{BufRead, BufReader, Read};
use std::net::TcpStream;

use gossip_protocol::NodeId;

use super::{AUTHORIZED, lab, open, serve};
use crate::follow::parse;

/// Together, they are more than the buffers of a connection hold.
const LONE_COUNT: usize = 700;
const LONE_BYTES: usize = 8_000;
const BURST_COUNT: usize = 500;

/// The body of a chunked response, which is read only on demand.
struct Stream {
    socket: BufReader<TcpStream>,
    unparsed: Vec<u8>,
}

impl Stream {
    fn after_head(socket: TcpStream) -> Self {
        let mut socket = BufReader::new(socket);
        socket.by_ref().lines().find(|line| line.as_ref().unwrap().is_empty());
        Self { socket, unparsed: Vec::new() }
    }

    fn next_line(&mut self) -> String {
        while !self.unparsed.contains(&b'\n') {
            let mut size = String::new();
            self.socket.read_line(&mut size).unwrap();
            let mut chunk = vec![0; usize::from_str_radix(size.trim_end(), 16).unwrap() + 2];
            self.socket.read_exact(&mut chunk).unwrap();
            self.unparsed.extend_from_slice(chunk.strip_suffix(b"\r\n").expect("a whole chunk"));
        }

        let mut line = String::new();
        let length = self.unparsed.as_slice().read_line(&mut line).unwrap();
        self.unparsed.drain(..length);
        line
    }

    #[track_caller]
    fn expect(&mut self, texts: &[String]) {
        for text in texts {
            assert_eq!(parse(&self.next_line())["text"], *text);
        }
    }
}

#[test]
fn gets_lone_messages_and_bursts_in_order() {
    let lab = lab();
    let _node = serve(&lab, "--events off");
    let mut client = lab.record().client(NodeId(1)).unwrap();
    let mut stream = Stream::after_head(open(&lab, "GET /v1/messages", AUTHORIZED, ""));
    let mut send_lone = |name: &str, count: usize, bytes: usize| {
        let texts =
            Vec::from_iter((0..count).map(|it| format!("{name} {it} {}", "x".repeat(bytes))));
        for text in &texts {
            assert_eq!(client.send_texts(&[text.as_str()], 1).unwrap().0.len(), 1);
        }
        texts
    };
    let send_burst = |name: &str| {
        let texts = Vec::from_iter((0..BURST_COUNT).map(|it| format!("{name} {it}")));
        lab.send_texts(1, &texts);
        texts
    };

    // The client keeps up.
    stream.expect(&send_lone("first", 1, 1));
    stream.expect(&[send_lone("a", 3, 1), send_burst("b"), send_lone("c", 3, 1)].concat());

    // It reads nothing until its socket is full, and then only a part.
    let backlog = [send_lone("d", LONE_COUNT, LONE_BYTES), send_burst("e")].concat();
    let (early, late) = backlog.split_at(LONE_COUNT / 2);
    stream.expect(early);
    let newer = [send_lone("f", 3, LONE_BYTES), send_burst("g")].concat();
    stream.expect(late);
    stream.expect(&newer);

    stream.expect(&send_lone("last", 1, 1));
}
