//! The value of `topology`, which may be followed by flags of `simulate`, as in
//! `file:my graph.gml --undirected` or `random 3 -n 50`. This lets those options differ between the
//! topologies of one list.

use crate::experiment::scenario;
use crate::experiment::topology::FILE_PREFIX;

/// The flags that take no value.
const SWITCHES: [&str; 4] = ["undirected", "largest-piece", "heal", "round-trip"];
const SHORT_FLAGS: [(&str, &str); 3] = [("-n", "num-nodes"), ("-m", "messages"), ("-r", "relays")];

/// Splits the value into entries of a scenario's map.
pub(super) fn entries(value: &str) -> Vec<(String, String)> {
    let mut entries = Vec::new();
    let mut topology = Vec::new();
    let mut rest = value.trim();
    let mut is_file = false;

    while !rest.is_empty() {
        if let Some((key, after)) = flag(rest) {
            rest = after.trim_start();
            let is_switch = SWITCHES.contains(&key) && !rest.starts_with('=');
            rest = rest.trim_start_matches('=');
            entries.push((key.into(), if is_switch { "true" } else { word(&mut rest) }.into()));
        } else if is_file {
            // It cannot be part of the path, so let it fail as an unknown key.
            entries.push((word(&mut rest).into(), String::new()));
        } else if let Some(after) = rest.strip_prefix(FILE_PREFIX) {
            rest = after.trim_start();
            is_file = true;
            topology.push(format!("{FILE_PREFIX}{}", path(&mut rest)));
        } else {
            topology.push(word(&mut rest).into());
        }
    }

    entries.push(("topology".into(), topology.join(" ")));
    entries
}

/// If `text` starts with a known flag, returns its scenario key and the text after it.
fn flag(text: &str) -> Option<(&str, &str)> {
    let Some(long) = text.strip_prefix("--") else {
        let (flag, key) = SHORT_FLAGS.into_iter().find(|(flag, _)| text.starts_with(flag))?;
        let after = &text[flag.len()..];
        return (!after.starts_with(char::is_alphabetic)).then_some((key, after));
    };
    let end = long.find(|c: char| c == '=' || c.is_whitespace()).unwrap_or(long.len());
    let (key, after) = long.split_at(end);
    let mut known = scenario::keys().chain(["at"]);
    known.any(|known| known == key).then_some((key, after))
}

/// Takes a word, which may be in quotes.
fn word<'a>(rest: &mut &'a str) -> &'a str {
    quoted(rest).unwrap_or_else(|| take(rest, rest.find(char::is_whitespace)))
}

/// Takes a path. Unless it is in quotes, it ends before the first flag.
fn path<'a>(rest: &mut &'a str) -> &'a str {
    let is_flag = |text: &str| {
        let name = text.strip_prefix("--");
        name.is_some_and(|name| name.starts_with(char::is_alphabetic)) || flag(text).is_some()
    };
    quoted(rest).unwrap_or_else(|| {
        let mut spaces = rest.match_indices(char::is_whitespace);
        let end = spaces.find(|(at, space)| is_flag(&rest[at + space.len()..])).map(|(at, _)| at);
        take(rest, end)
    })
}

/// Takes text in single or double quotes, if it starts with one and the closing one ends a word.
fn quoted<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let (inside, after) = rest[1..].split_once(quote)?;
    (after.is_empty() || after.starts_with(char::is_whitespace)).then(|| {
        *rest = after.trim_start();
        inside
    })
}

/// Takes the text before `end`, or all of it.
fn take<'a>(rest: &mut &'a str, end: Option<usize>) -> &'a str {
    let (taken, after) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = after.trim_start();
    taken.trim_end()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::scenario;
    use super::*;

    #[test]
    fn a_topology_may_be_followed_by_flags() {
        let expected = scenario(vec![
            ("topology".into(), "random 3".into()),
            ("num-nodes".into(), "50".into()),
        ]);
        for text in ["random 3 -n 50", "random 3 -n50", "random -n=50 3", "--num-nodes=50 random 3"]
        {
            assert_eq!(scenario(entries(text)), expected, "{text}");
        }
        assert!(expected.is_ok());
        for text in ["random 3 --bananas 2", "file:a.csv --undirectd", "file:a -n 3 b"] {
            assert!(scenario(entries(text)).is_err(), "{text}");
        }
    }

    #[test]
    fn a_path_may_contain_spaces_dashes_and_quotes() {
        for (text, path) in [
            ("file:my  graphs/a - Copy (2).csv", "my  graphs/a - Copy (2).csv"),
            ("file:net -new.csv", "net -new.csv"),
            ("file:bob's net.csv", "bob's net.csv"),
            ("file:'a -n 3.csv'", "a -n 3.csv"),
        ] {
            let spec = scenario(entries(&format!("{text}  --undirected"))).unwrap().topology;
            assert_eq!((spec.file(), spec.undirected), (Some(path), true), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_quoted_path_is_kept(
            parts in prop::collection::vec(
                prop::sample::select(&["a", " ", "\u{a0}", "'", "-n", "--heal", "=", "é", "file:"][..]),
                1..8,
            ),
        ) {
            let path = parts.concat();
            let parsed = scenario(entries(&format!("file:\"{path}\" -m 2"))).unwrap();
            prop_assert_eq!((parsed.topology.file(), parsed.messages), (Some(&*path), 2));
            // Anything else is split without a panic.
            entries(&path);
        }
    }
}
