//! `gossip man`: generates man pages from the same definitions as `--help`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::api;
use crate::cli::render::count;
use crate::cli::{Error, Global, output};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip man ~/.local/share/man/man1

Then run `man gossip` for an overview, or `man gossip-send-message` for one command.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The output directory, created if it does not exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// Writes all man pages, overwriting existing ones.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let directory = &args.directory;
    let mut all = super::command();
    all.build();
    let commands: Vec<&Command> = [&all].into_iter().chain(all.get_subcommands()).collect();
    fs::create_dir_all(directory).map_err(|error| Error::file("create", directory, &error))?;
    for command in &commands {
        write(directory, command)?;
    }
    let pages = count(commands.len() as u64, "page");
    let document = api::PagesWritten {
        directory: directory.display().to_string(),
        page_count: commands.len(),
    };
    output::answer(global, &document, &format!("{pages} written to {}\n", directory.display()))
}

fn write(directory: &Path, command: &Command) -> Result<(), Error> {
    let man = Man::new(command.clone()).manual("gossip");
    let path = directory.join(man.get_filename());
    let text = page(command, &man).and_then(|text| fs::write(&path, text));
    text.map_err(|error| Error::file("write", &path, &error))
}

fn page(command: &Command, man: &Man) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    man.render_title(&mut text)?;
    man.render_name_section(&mut text)?;
    man.render_synopsis_section(&mut text)?;
    man.render_options_section(&mut text)?;
    let explained = command.get_after_long_help().map(ToString::to_string).unwrap_or_default();
    // Pages are generated before they are installed, so their prefix is unknown.
    let manual = format!("{} in /usr or /usr/local", super::MANUAL);
    let explained = explained.replace(&super::manual(), &manual);
    explanation(&explained).to_writer(&mut text)?;
    Ok(text)
}

/// Converts help text to roff. Paragraphs are filled; indented lines are kept verbatim.
fn explanation(text: &str) -> Roff {
    let mut roff = Roff::new();
    roff.control("SH", ["USAGE"]);
    let mut is_literal = false;
    for line in text.lines() {
        if line.starts_with(' ') != is_literal {
            is_literal = !is_literal;
            roff.control(if is_literal { "nf" } else { "fi" }, []);
        }
        match line {
            "" => roff.control("PP", []),
            line => roff.text([roman(line)]),
        };
    }
    roff
}
