//! Starts the page's server and opens the browser, for `open-playground` and `open-network`.

use super::{Error, Global, args, browser, output};
use crate::api;
use crate::page::Server;

#[derive(Debug, clap::Args)]
pub(crate) struct PageOptions {
    /// Only print the address, without opening a browser
    ///
    /// Otherwise, $BROWSER chooses one. It lists commands, separated by colons, and the first that
    /// starts is used. The address replaces %s, or is appended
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
        browser::open(&server.launch_url);
    }
    Ok(server)
}
