//! `man`: a page for each command, from the definitions that `--help` shows.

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

Then `man gossip` shows the program, and `man gossip-send-message` a command.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The directory to write them to; it is made if need be
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// Writes all pages, over those that are there.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let directory = &args.directory;
    let mut all = super::command();
    all.build();
    let commands: Vec<&Command> = [&all].into_iter().chain(all.get_subcommands()).collect();
    fs::create_dir_all(directory).map_err(|error| Error::file("make", directory, &error))?;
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
    explanation(&explained).to_writer(&mut text)?;
    Ok(text)
}

/// Paragraphs are filled, and indented lines, which are to be typed, stay as they are.
fn explanation(text: &str) -> Roff {
    let mut roff = Roff::new();
    roff.control("SH", ["USE"]);
    let mut is_typed = false;
    for line in text.lines() {
        if line.starts_with(' ') != is_typed {
            is_typed = !is_typed;
            roff.control(if is_typed { "nf" } else { "fi" }, []);
        }
        match line {
            "" => roff.control("PP", []),
            line => roff.text([roman(line)]),
        };
    }
    roff
}
