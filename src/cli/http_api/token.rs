//! The bearer token, which admits a request.

use std::fs::File;
use std::io::Read;
use std::ops::RangeInclusive;
use std::path::Path;

use gossip_node::http::Request;
use gossip_node::shown_key_path;
use gossip_protocol::Keys;

use super::reply::{Refusal, Status};
use crate::cli::error::reason;
use crate::cli::{Error, key_file};

const CHARS: RangeInclusive<usize> = 16..=1_024;

/// The token's hash, which compares in constant time.
pub(super) struct Token(blake3::Hash);

impl Token {
    pub(super) fn read(path: &Path, keys: &Keys) -> Result<Self, Error> {
        let unusable = |why: &str| {
            let what = format!("cannot use the API token in {}", shown_key_path(path));
            Error::usage(what, why, "create a file of its own with `gossip new-key FILE`")
        };

        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|it| it.take(16 << 10).read_to_end(&mut bytes));
        read.map_err(|error| unusable(&reason(&error)))?;
        let text = String::from_utf8_lossy(&bytes);
        let token = text.trim_start_matches('\u{feff}').trim();

        if keys.iter().any(|key| token.to_lowercase().contains(&key_file::to_hex(key))) {
            return Err(unusable("it is the cluster key, which would make every client a member"));
        }
        if !CHARS.contains(&token.len()) || !token.chars().all(|it| matches!(it, ' '..='~')) {
            let (min, max) = CHARS.into_inner();
            return Err(unusable(&format!("expected one line of {min} to {max} ASCII characters")));
        }

        Ok(Self(blake3::hash(token.as_bytes())))
    }

    pub(super) fn admit(&self, request: &Request) -> Result<(), Refusal> {
        if request.headers("origin").next().is_some() {
            return Err(Status::FORBIDDEN
                .refuse("web pages cannot use the API", "the request has an Origin header"));
        }
        let given = request.headers("authorization").next().and_then(|it| it.split_once(' '));
        let why = match given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) {
            Some((_, token)) if blake3::hash(token.trim().as_bytes()) == self.0 => return Ok(()),
            Some(_) => "the token is wrong",
            None => "the request has no bearer token",
        };
        Err(Status::UNAUTHORIZED.refuse("access denied", why))
    }
}
