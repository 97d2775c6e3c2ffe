//! Quotes paths and users' text for the commands that errors and hints advise.

use std::path::Path;

pub(crate) use gossip_sim::simulator::experiment::script::shell_word as word;

/// A path as one argument, which no command takes for an option.
pub(crate) fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.starts_with('-') { word(&format!("./{text}")) } else { word(&text) }
}

/// Splits advice at the backticks around its commands, but not at those in a quoted word.
pub(crate) fn split_at_commands(advice: &str) -> impl Iterator<Item = &str> {
    let mut is_in_command = false;
    let mut is_quoted = false;
    let mut previous = ' ';
    advice.split(move |character| {
        let is_escaped = !is_quoted && previous == '\\';
        previous = character;
        is_quoted ^= is_in_command && character == '\'' && !is_escaped;

        let is_boundary = character == '`' && !is_quoted;
        is_in_command ^= is_boundary;
        is_boundary
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn shell_reads_each_word_back() {
        let texts = ["", "a b", "it's", "\"", "$HOME", "`echo`", "*", "~", "a\nb", "\\", "#", "ä;"];
        let script = format!("printf '[%s]' {}", texts.map(word).join(" "));

        let printed = Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), format!("[{}]", texts.join("][")));
    }

    #[test]
    fn quoted_backtick_does_not_end_a_command() {
        let command = format!("echo {}", word("it's `a`"));
        let advice = format!("don't: `{command}`.");
        assert_eq!(Vec::from_iter(split_at_commands(&advice)), ["don't: ", &command, "."]);
    }

    #[test]
    fn path_is_not_an_option() {
        assert_eq!(path(Path::new("-rf")), "./-rf");
        assert_eq!(path(Path::new("keys/my.key")), "keys/my.key");
    }
}
