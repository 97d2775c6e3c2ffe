//! Opens an address in the user's browser.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, io};

use super::output;

/// Runs the first command in `$BROWSER` that can be started, without waiting for it. The commands
/// are separated by colons. The default is the system's program for opening addresses.
pub(crate) fn open(url: &str) {
    let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let list = env::var_os("BROWSER").filter(|it| !it.is_empty()).unwrap_or_else(|| opener.into());
    let mut failures = Vec::new();
    for entry in env::split_paths(&list) {
        match spawn(&words(&entry, url)) {
            Ok(()) => return,
            Err(error) => failures.push(format!("cannot run {}: {error}", entry.display())),
        }
    }
    output::note(&format!("{}; open the address in a browser", failures.join("; ")));
}

/// The program and arguments of one command. The address replaces `%s`, or else comes last.
fn words(entry: &Path, url: &str) -> Vec<OsString> {
    // The path of a program may contain spaces.
    let Some(line) = entry.to_str().filter(|it| !it.trim().is_empty() && !entry.is_file()) else {
        return vec![entry.into(), url.into()];
    };
    let line = if line.contains("%s") { line.replace("%s", url) } else { format!("{line} {url}") };
    // An unclosed quote leaves no words, and so no program to run.
    shlex::split(&line).into_iter().flatten().map(OsString::from).collect()
}

fn spawn(words: &[OsString]) -> io::Result<()> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::NotFound)?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // In a process group of its own, the browser does not get the terminal's Ctrl-C.
    command.process_group(0).spawn().map(drop)
}
