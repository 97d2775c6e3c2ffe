//! Starts the page's server and opens the browser, for `open-playground` and `open-network`.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::{Error, Global, args, output};
use crate::api;
use crate::page::Server;

#[derive(Debug, clap::Args)]
pub(crate) struct PageOptions {
    /// Only print the address, without opening a browser
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// TCP port of the page, on loopback [default: a free one]
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

/// Serves the page, and prints its address. `what` names what it shows.
pub(crate) fn start(global: &Global, options: &PageOptions, what: &str) -> Result<Server, Error> {
    let secrets = [args::random_bytes()?, args::random_bytes()?].map(u128::from_le_bytes);
    let server = Server::start(options.port.unwrap_or(0), secrets).map_err(|error| {
        let next = "choose another --port, or omit it to use a free one";
        Error::failed("cannot serve the page", error.to_string(), next)
    })?;
    let document = api::PageOpened { url: server.url.clone() };
    output::answer(global, &document, &format!("{what} is at {}\n", server.url))?;
    if !options.no_browser {
        open_browser(&server.launch_url);
    }
    Ok(server)
}

/// Runs `$BROWSER`, or the system's program for opening addresses, without waiting for it.
fn open_browser(url: &str) {
    let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let program = env::var_os("BROWSER").filter(|it| !it.is_empty());
    let program = program.unwrap_or_else(|| OsString::from(opener));
    let mut command = Command::new(&program);
    command.arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // In a process group of its own, the browser does not get the terminal's Ctrl-C.
    if let Err(error) = command.process_group(0).spawn() {
        let program = program.display();
        output::note(&format!("cannot run {program}: {error}; open the address in a browser"));
    }
}
