//! The commands that serve the interactive page, and plain HTTP requests to them.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Child;

use rustix::process::Signal;
use serde_json::Value;

use crate::harness::{self, Lab, Lines, TEST_TIMEOUT, finish, signal};

/// A running `open-playground`, `open-network` or `start-network --open`.
pub(crate) struct Served {
    child: Option<Child>,
    pub(crate) url: String,
}

impl Served {
    /// Starts a command that serves the page, without opening a browser.
    pub(crate) fn start(lab: &Lab, command: &str) -> Self {
        Self::of(lab.command(&format!("{command} --no-browser --json")).spawn().unwrap())
    }

    /// Wraps a command that was started with `--json`, and waits until it prints the page's URL.
    pub(crate) fn of(mut child: Child) -> Self {
        let mut lines = Lines::of(child.stdout.take().unwrap());
        let mut served = Self { child: Some(child), url: String::new() };
        let line = lines.until("the page's address", |line| line.contains("\"url\""));
        served.url = serde_json::from_str::<Value>(&line).unwrap()["url"].as_str().unwrap().into();
        served
    }

    /// Splits the page's URL into `IP:PORT` and the path.
    pub(crate) fn host_and_path(&self) -> (&str, &str) {
        let rest = self.url.strip_prefix("http://").unwrap();
        rest.split_at(rest.find('/').unwrap())
    }

    pub(crate) fn connect(&self) -> TcpStream {
        let stream = harness::connect(self.host_and_path().0).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream
    }

    /// Sends raw bytes, and returns whatever comes back before the connection closes.
    pub(crate) fn exchange(&self, request: &str) -> String {
        let (mut stream, mut response) = (self.connect(), Vec::new());
        // A server that refuses a request may close the connection at any point.
        let _ = stream.write_all(request.as_bytes());
        let _ = stream.read_to_end(&mut response);
        String::from_utf8(response).unwrap()
    }

    /// Posts a JSON request as the page does, and returns the reply.
    pub(crate) fn ask(&self, request: &Value) -> Value {
        let request = minreq::post(format!("{}ask", self.url)).with_body(request.to_string());
        let response = request.with_timeout(TEST_TIMEOUT.as_secs()).send().unwrap();
        serde_json::from_str(response.as_str().unwrap()).unwrap()
    }

    /// Suspends the command with SIGSTOP, calls `meanwhile`, and resumes the command.
    pub(crate) fn suspended(&self, meanwhile: impl FnOnce()) {
        self.signal(Signal::STOP);
        meanwhile();
        self.signal(Signal::CONT);
    }

    fn signal(&self, which: Signal) {
        signal(self.child.as_ref().unwrap().id().try_into().unwrap(), which);
    }

    /// Sends SIGINT, after which the command must succeed.
    pub(crate) fn interrupt(self) {
        self.signal(Signal::INT);
        self.wait();
    }

    /// Waits for the command, which must succeed.
    pub(crate) fn wait(mut self) {
        let run = finish(self.child.take().unwrap());
        assert_eq!(run.code, Some(0), "{run:?}");
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
