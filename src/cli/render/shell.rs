//! Quotes paths and users' text for the commands that errors and hints advise.

use std::path::Path;

pub(crate) use gossip_sim::simulator::experiment::script::shell_word as word;

/// A path as one argument, which no command takes for an option.
pub(crate) fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text.starts_with('-') { word(&format!("./{text}")) } else { word(&text) }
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
    fn path_is_not_an_option() {
        assert_eq!(path(Path::new("-rf")), "./-rf");
        assert_eq!(path(Path::new("keys/my.key")), "keys/my.key");
    }
}
