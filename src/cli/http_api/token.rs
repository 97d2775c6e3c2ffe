//! The bearer tokens, which admit a request, and the reloading of their file.
//!
//! The file has one token per line, and `#` begins a line of comment. Several tokens let one replace
//! another while clients run.

use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use gossip_node::access::{Access, Secrets};
use gossip_node::http::Request;
use gossip_node::secret_file::{self, Watcher};
use gossip_node::{Handle, shown_key_path};
use gossip_protocol::{Key, Keys};

use super::reply::{Refusal, Status};
use crate::cli::Error;
use crate::cli::error::reason;

const CHARS: RangeInclusive<usize> = 16..=1_024;
const KEY_DIGITS: usize = 2 * size_of::<Key>();

/// The tokens that are in force.
pub(super) struct Tokens {
    path: PathBuf,
    /// What the file had at the start.
    first: TokenList,
    current: Arc<Secrets<blake3::Hash>>,
    watcher: Option<Watcher>,
}

/// What is kept of a token file, which is no secret.
#[derive(Clone, Debug, Default, PartialEq)]
struct TokenList {
    /// The hash of each token, which compares in constant time.
    hashes: Vec<blake3::Hash>,
    /// The fingerprint of everything in the tokens that has the form of a cluster key.
    fingerprints: Vec<String>,
}

impl Tokens {
    pub(super) fn read(path: &Path, keys: &Keys) -> Result<Self, Error> {
        let fingerprints: Vec<String> = keys.iter().map(Key::fingerprint).collect();
        let list = TokenList::read(path, File::open(path)).map_err(|error| reason(&error));
        let list = list.and_then(|list| list.unless_key(&fingerprints)).map_err(|why| {
            Error::usage(
                cannot_use(path),
                why,
                "create a file of its own with `gossip new-key FILE`",
            )
        })?;

        let current = Arc::new(Secrets::default());
        current.replace(&list.hashes);
        Ok(Self { path: path.into(), first: list, current, watcher: None })
    }

    /// Follows the file from now on. No token may be one of the keys that `node` has at the time.
    pub(super) fn watch(&mut self, node: Handle) -> io::Result<()> {
        let current = Arc::clone(&self.current);
        let first = self.first.clone();
        let what = cannot_use(&self.path);

        let apply = move |found: Result<TokenList, String>| {
            let Ok(security) = node.security_status() else { return false };
            match found.and_then(|list| list.unless_key(&security.fingerprints)) {
                Ok(list) => {
                    current.replace(&list.hashes);
                    tracing::info!(count = list.hashes.len(), "changed the API tokens");
                }
                Err(why) => tracing::error!("{what}: {why}; the tokens from before stay in force"),
            }
            true
        };

        self.watcher =
            secret_file::watch("tokens", &self.path, Some(first), TokenList::read, apply)?;
        Ok(())
    }

    pub(super) fn admit(&self, request: &Request) -> Result<Access, Refusal> {
        if request.headers("origin").next().is_some() {
            return Err(Status::FORBIDDEN
                .refuse("web pages cannot use the API", "the request has an Origin header"));
        }

        let given = request.headers("authorization").next().and_then(|it| it.split_once(' '));
        let why = match given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            Some((_, token)) => match self.current.access(&blake3::hash(token.trim().as_bytes())) {
                Some(access) => return Ok(access),
                None => "the token is wrong",
            },
            None => "the request has no bearer token",
        };
        Err(Status::UNAUTHORIZED.refuse("access denied", why))
    }
}

fn cannot_use(path: &Path) -> String {
    format!("cannot use the API token in {}", shown_key_path(path))
}

impl TokenList {
    fn read(_: &Path, file: io::Result<File>) -> io::Result<Self> {
        secret_file::parse(file?, str::parse)
    }

    /// Fails if a token contains a key with one of these fingerprints.
    fn unless_key(self, fingerprints: &[String]) -> Result<Self, String> {
        if self.fingerprints.iter().any(|found| fingerprints.contains(found)) {
            return Err("it is the cluster key, which would make every client a member".into());
        }
        Ok(self)
    }
}

impl FromStr for TokenList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..);
        let mut list = Self::default();
        for (token, number) in lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'))
        {
            if !CHARS.contains(&token.len()) || !token.chars().all(|it| matches!(it, ' '..='~')) {
                let (min, max) = CHARS.into_inner();
                return Err(format!(
                    "line {number} is not a token of {min} to {max} ASCII characters"
                ));
            }
            list.hashes.push(blake3::hash(token.as_bytes()));

            // Nothing is hashed here: `Hash` only serves as a parser of hexadecimal digits.
            let keys = token.as_bytes().windows(KEY_DIGITS).flat_map(blake3::Hash::from_hex);
            list.fingerprints.extend(keys.map(|digits| Key(digits.into()).fingerprint()));
        }

        if list.hashes.is_empty() {
            return Err("it has no token; a line that begins with # is a comment".into());
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::key_file::to_hex;

    #[test]
    fn comments_and_empty_lines_are_no_tokens() {
        let text =
            "\u{feff}# the shipper, since January\r\n first token, with # \r\n\n0123456789abcdef";
        let tokens = ["first token, with #", "0123456789abcdef"];
        let list: TokenList = text.parse().unwrap();
        assert_eq!(list.hashes, tokens.map(|token| blake3::hash(token.as_bytes())));
        assert!("# a comment is long enough\n".parse::<TokenList>().is_err());
    }

    #[test]
    fn one_bad_line_refuses_the_file_without_being_quoted() {
        for bad in ["short secret", "a secret with an ümlaut", &"secret".repeat(200)] {
            let error = format!("0123456789abcdef\n{bad}").parse::<TokenList>().unwrap_err();
            assert!(error.contains("line 2") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_key_is_found_inside_any_token() {
        let (key, other) = (Key([0xab; 32]), Key([1; 32]));
        let text = format!("0123456789abcdef\nff{}ff", to_hex(&key).to_uppercase());
        let list: TokenList = text.parse().unwrap();
        assert!(list.clone().unless_key(&[other.fingerprint()]).is_ok());
        assert!(list.unless_key(&[other.fingerprint(), key.fingerprint()]).is_err());
    }
}
