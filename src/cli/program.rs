//! The program's entry point: parses the command line, runs it, and reports any error.
//!
//! Nodes spawned by `start-network` bypass argument parsing: a thousand may start at once, so each
//! must stay small.

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use clap::error::ErrorKind;
use gossip_protocol::strategy::{self, Factory};

use crate::cli::{self, Error, launched};

/// Runs the whole `gossip` program, with these strategies beside the built-in ones.
///
/// Return its result from `main`, and do nothing else there: the nodes of a network are started by
/// running the same executable again. If a strategy cannot be [registered](strategy::register), it
/// prints why and returns a failure.
///
/// ```no_run
/// # fn my_strategy() -> gossip::strategy::Factory { unreachable!() }
/// fn main() -> std::process::ExitCode {
///     gossip::main_with([my_strategy()])
/// }
/// ```
pub fn main_with(strategies: impl IntoIterator<Item = Factory>) -> ExitCode {
    run(strategies.into_iter().collect())
}

fn run(strategies: Vec<Factory>) -> ExitCode {
    let suspects = if strategies.is_empty() { "gossip" } else { "gossip or a custom strategy" };
    cli::blame_panics_on(suspects);
    let arguments: Vec<OsString> = std::env::args_os().collect();
    if let Err(error) = strategies.into_iter().try_for_each(|it| strategy::register(it).map(drop)) {
        let next = "correct the strategy's factory, then build the program again";
        return fail(
            &Error::failed("cannot register a strategy", error.to_string(), next),
            &arguments,
        );
    }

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
    done.map_or_else(|error| fail(&error, &arguments), |()| ExitCode::SUCCESS)
}

fn fail(error: &Error, arguments: &[OsString]) -> ExitCode {
    error.print(cli::is_for_programs(arguments));
    error.exit_code()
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
