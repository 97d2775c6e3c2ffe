//! The `gossip` executable: parses the command line, runs it, and reports any error.
//!
//! Nodes spawned by `start-network` bypass argument parsing: a thousand may start at once, so each
//! must stay small.

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use clap::error::ErrorKind;
use gossip::cli::{self, launched};

fn main() -> ExitCode {
    cli::write_panics_on_one_line();
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if launched::is_meant_by(&arguments) {
        return launched::run();
    }
    match cli::answer_shell(&arguments) {
        Ok(false) => {}
        Ok(true) => return ExitCode::SUCCESS,
        Err(error) => return help_or_usage(&error),
    }
    let done = match cli::parse(&arguments) {
        Ok(cli) => cli::run(&cli),
        Err(answer) => match cli::misuse(&answer, &arguments) {
            Some(error) => Err(error),
            None => return help_or_usage(&answer),
        },
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error.print(cli::is_for_programs(&arguments));
            error.exit_code()
        }
    }
}

/// Prints clap's own output. Help and version go to stdout and exit with 0.
fn help_or_usage(answer: &clap::Error) -> ExitCode {
    let written = if answer.kind() == ErrorKind::DisplayVersion {
        std::io::stdout().write_all(cli::version().as_bytes())
    } else {
        answer.print()
    };
    match written {
        _ if answer.use_stderr() => ExitCode::from(2),
        Err(error) => cli::unwritten(&error),
        Ok(()) => ExitCode::SUCCESS,
    }
}
