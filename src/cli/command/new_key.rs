//! `gossip new-key`.

use std::io;
use std::path::PathBuf;

use gossip_protocol::Key;

use crate::api;
use crate::cli::key_file::{sync, to_hex, write};
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::{Error, Global, args, output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip new-key cluster.key
  gossip run-node --join seeds.example.org --key-file cluster.key

Nodes communicate only if they have the same key. Copy the file to each host, and keep it secret.

To rotate the key of a running cluster, change the file on every host in three steps. After each
step, wait until `gossip list-members` shows the same keys for all members.

  1. Append the new key: run `gossip new-key - >> cluster.key` once, and copy the file.
  2. Move the new key to the first line.
  3. Remove the old key.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File to create, or - for stdout; never overwrites a file
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Generates a random key in a file that only the current user can read.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let key = Key(args::random_bytes()?);
    let json = FlagOutput::json(global.json);
    let target = FileOutput { what: "the key", option: "FILE", path: Some(&args.file) };
    output::alone_on_stdout(target, json)?;

    if output::is_stdout(&args.file) {
        output::result(&format!("{}\n", to_hex(&key)))?;
        // A rotation appends it to a key file.
        return sync(io::stdout()).map_err(|error| Error::output(&error));
    }

    write(&args.file, &key).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Error::failed(
            format!("cannot create key file {}", args.file.display()),
            "the file exists, and replacing it would lock out the nodes that use it",
            "choose another file, or remove this one first",
        ),
        _ => Error::file("write a key to", &args.file, &error),
    })?;

    let document = api::KeyMade { file: args.file.to_string_lossy().into() };
    output::answer(global, &document, &format!("{}\n", args.file.display()))
}
