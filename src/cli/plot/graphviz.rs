//! Renders DOT by running Graphviz.

use std::io::{self, Read, Write};
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

use crossbeam_channel::bounded;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use crate::cli::Error;
use crate::cli::error::reason;

/// Looked up in `PATH`.
const PROGRAM: &str = "dot";

/// The rendering timeout. A thousand nodes take about three seconds.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Renders DOT text in `format`, a value for `dot -T`.
pub(crate) fn draw(dot: &str, format: &str) -> Result<Vec<u8>, Error> {
    run(PROGRAM, &[&format!("-T{format}")], dot, format, TIMEOUT)
}

/// Runs `program` with `text` on stdin and returns its stdout. Kills it on timeout.
fn run(
    program: &str,
    arguments: &[&str],
    text: &str,
    format: &str,
    timeout: Duration,
) -> Result<Vec<u8>, Error> {
    let (why, next) = match exchange(program, arguments, text, timeout) {
        Ok(Some(output)) if output.status.success() => return Ok(output.stdout),
        Ok(Some(output)) => {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let first = stderr.lines().map(str::trim).find(|line| !line.is_empty());
            let why = format!("Graphviz failed: {}", first.unwrap_or("no error message"));
            (why, "write a .dot file instead, and try another version of Graphviz on it")
        }
        Ok(None) => {
            let why = format!("Graphviz did not finish within {} s", timeout.as_secs());
            (
                why,
                "write a .dot file instead, and render it yourself: `dot -Tsvg FILE > picture.svg`",
            )
        }
        Err(error) => {
            let why = match error.kind() {
                io::ErrorKind::NotFound => {
                    format!("Graphviz is not installed: {program} was not found in PATH")
                }
                _ => format!("Graphviz ({program}) could not be started: {}", reason(&error)),
            };
            (why, "install Graphviz, or write a .dot file instead")
        }
    };
    Err(Error::failed(format!("cannot draw the picture as {format}"), why, next))
}

/// The program's exit status and output; `None` on timeout.
fn exchange(
    program: &str,
    arguments: &[&str],
    text: &str,
    timeout: Duration,
) -> io::Result<Option<Output>> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;

    let stdin = child.stdin.take();
    let text = text.to_owned();
    // A write error is ignored: the exit status reports any failure.
    let write = move || stdin.map(|mut stdin| stdin.write_all(text.as_bytes()));
    thread::Builder::new().name("dot-in".into()).spawn(write)?;

    let pid = Pid::from_child(&child);
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let errors = thread::Builder::new().name("dot-err".into()).spawn(move || read_all(stderr))?;
    let (sender, receiver) = bounded(1);
    // Pipe reads have no timeout, so wait on a separate thread.
    let read = move || {
        let printed = (read_all(stdout), errors.join().expect("reading does not panic"));
        // Without reaping, so that the pid cannot be reused before it is killed.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let _ = retry_on_intr(|| waitid(WaitId::Pid(pid), options));
        let _ = sender.send(printed);
    };
    thread::Builder::new().name("dot-out".into()).spawn(read)?;

    let Ok((stdout, stderr)) = receiver.recv_timeout(timeout) else {
        let _ = child.kill();
        let _ = child.wait();
        return Ok(None);
    };
    Ok(Some(Output { status: child.wait()?, stdout: stdout?, stderr: stderr? }))
}

fn read_all(pipe: Option<impl Read>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.expect("it is piped").read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(program: &str, arguments: &[&str], timeout: Duration) -> String {
        run(program, arguments, "graph {}", "svg", timeout).unwrap_err().to_string()
    }

    #[test]
    fn graphviz_failures_have_three_line_errors() {
        let slow = Duration::from_millis(20);
        for (text, why) in [
            (error("no-such-graphviz", &[], TIMEOUT), "no-such-graphviz was not found"),
            (error("/", &[], TIMEOUT), "could not be started: permission denied"),
            (error("sh", &["-c", "echo oh no >&2; exit 3"], TIMEOUT), "Graphviz failed: oh no"),
            (error("false", &[], TIMEOUT), "no error message"),
            (error("sleep", &["600"], slow), "did not finish within 0 s"),
        ] {
            assert!(text.starts_with("error: cannot draw the picture as svg\n"), "{text}");
            assert!(text.contains(why), "{text}");
            assert_eq!(text.lines().count(), 3, "{text}");
        }
    }

    #[test]
    fn large_input_and_output_do_not_deadlock() {
        let text = "x".repeat(1 << 20);
        let back = run("cat", &[], &text, "svg", TIMEOUT).unwrap();
        assert_eq!(back, text.as_bytes());
    }
}
