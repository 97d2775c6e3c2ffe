//! A command's `--help`, with a row for each option. Clap would give each a paragraph.

use clap::{Arg, Command};

use super::{TEMPLATE, TWO_COLUMN_WIDTH_MIN};
use crate::cli::render::columns::wrap;

/// The column at which descriptions begin, unless a name reaches beyond it.
const INDENT: usize = 26;
/// The same on a narrow terminal.
const NARROW_INDENT: usize = 8;
/// A `--help` that would be longer leaves its explanation to `gossip help`.
pub(super) const LINES_MAX: usize = 120;
/// The examples that are shown in its place, including their heading.
const EXAMPLE_LINES: usize = 4;

/// Gives this layout to the subcommands that have a long help.
pub(super) fn applied(mut all: Command, width: usize, lines_max: usize) -> Command {
    // This adds the global options to each subcommand.
    all.build();
    all.mut_subcommands(|command| {
        let Some(text) = command.get_after_long_help() else { return command };
        let options = options(&command, width);
        let room = lines_max.saturating_sub(options.lines().count());
        let text = options + &shortened(text.to_string(), room, command.get_name());
        command.help_template(TEMPLATE).after_help(&text).after_long_help(text)
    })
}

/// Lists the options under their headings. Those that `-h` shows come first.
fn options(command: &Command, width: usize) -> String {
    let mut all: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_hide_set()).collect();
    let is_global =
        |arg: &Arg| arg.is_global_set() || ["help", "version"].contains(&arg.get_id().as_str());
    all.sort_by_key(|arg| {
        let order = (!arg.is_positional() && !is_global(arg)).then(|| arg.get_display_order());
        (!arg.is_positional(), is_global(arg), arg.is_hide_short_help_set(), order)
    });

    let mut sections: Vec<(&str, String)> = Vec::new();
    for arg in all {
        let heading = match arg.get_help_heading() {
            _ if arg.is_positional() => "Arguments",
            _ if is_global(arg) => "Global options",
            heading => heading.unwrap_or("Options"),
        };
        match sections.iter_mut().find(|(name, _)| *name == heading) {
            Some((_, rows)) => rows.push_str(&row(arg, width)),
            None => sections.push((heading, row(arg, width))),
        }
    }

    let style = command.get_styles().get_header();
    sections.iter().map(|(heading, rows)| format!("{style}{heading}:{style:#}\n{rows}\n")).collect()
}

fn row(arg: &Arg, width: usize) -> String {
    let name = match (arg.get_short(), arg.get_long()) {
        (Some(short), Some(_)) => format!("  -{short}, {arg}  "),
        _ => format!("  {arg}  "),
    };

    let about = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut about = about.replace("\n\n", ". ");
    if arg.get_action().takes_values() {
        if let ([default], false) = (arg.get_default_values(), arg.is_hide_default_value_set()) {
            about += &format!(" [default: {}]", default.display());
        }
        let values = arg.get_possible_values();
        let listed = values.iter().filter(|value| !value.is_hide_set());
        let names: Vec<&str> = listed.map(|value| value.get_name()).collect();
        if !arg.is_hide_possible_values_set() && names.iter().any(|name| !about.contains(name)) {
            about += &format!(" [possible values: {}]", names.join(", "));
        }
    }

    let indent = if width < TWO_COLUMN_WIDTH_MIN { NARROW_INDENT } else { INDENT };
    wrap(&format!("{name:<indent$}{about}"), width, indent) + "\n"
}

/// If `text` exceeds `room` lines, keeps its first examples and points to `gossip help`.
fn shortened(text: String, room: usize, command: &str) -> String {
    match text.split_once("\n\n") {
        Some((examples, _)) if text.lines().count() > room => format!(
            "{}\n\n`gossip help {command}` has more examples, and explains the command.",
            examples.lines().take(EXAMPLE_LINES).collect::<Vec<_>>().join("\n")
        ),
        _ => text,
    }
}
