//! The tokens of DOT.

use std::borrow::Cow;

use crate::topology::file::error::ReadError;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'a> {
    /// An unquoted name or numeral, which may be a keyword.
    Bare(&'a str),
    /// The contents of one quoted string, or of several joined by `+`.
    Quoted(Cow<'a, str>),
    /// The contents of an HTML string.
    Html(&'a str),
    /// `--` or `->`.
    Edge {
        is_directed: bool,
    },
    Symbol(char),
    End,
}

/// A lexer with one token of lookahead.
pub(super) struct Lexer<'a> {
    text: &'a str,
    /// The end of `token`.
    position: usize,
    pub(super) token: Token<'a>,
    /// The start of `token`.
    pub(super) token_at: usize,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Result<Self, ReadError> {
        let mut lexer = Self { text, position: 0, token: Token::End, token_at: 0 };
        lexer.advance()?;
        Ok(lexer)
    }

    /// An error at the current token.
    pub(super) fn error(&self, what: &str) -> ReadError {
        ReadError::syntax(self.token_at, what)
    }

    /// The text after the current token.
    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.position..]
    }

    pub(super) fn is_keyword(&self, keyword: &str) -> bool {
        matches!(self.token, Token::Bare(word) if word.eq_ignore_ascii_case(keyword))
    }

    /// Consumes the current token if it is `symbol`.
    pub(super) fn eat(&mut self, symbol: char) -> Result<bool, ReadError> {
        let is_next = matches!(self.token, Token::Symbol(next) if next == symbol);
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    pub(super) fn expect(&mut self, symbol: char) -> Result<(), ReadError> {
        if self.eat(symbol)? { Ok(()) } else { Err(self.error(&format!("expected `{symbol}`"))) }
    }

    /// Consumes the current token if it is an ID of any kind.
    pub(super) fn id(&mut self) -> Result<Option<Cow<'a, str>>, ReadError> {
        let id = match &mut self.token {
            Token::Bare(id) | Token::Html(id) => Cow::Borrowed(*id),
            Token::Quoted(id) => std::mem::take(id),
            _ => return Ok(None),
        };
        self.advance()?;
        Ok(Some(id))
    }

    /// Consumes an ID. `what` names it in the error.
    pub(super) fn expect_id(&mut self, what: &str) -> Result<Cow<'a, str>, ReadError> {
        self.id()?.ok_or_else(|| self.error(&format!("expected {what}")))
    }

    pub(super) fn advance(&mut self) -> Result<(), ReadError> {
        self.skip_blanks();
        self.token_at = self.position;
        let rest = self.rest();

        // Read `10ms` or `a.b` as one token, as the author meant. Graphviz would split it and warn.
        let is_id_byte =
            |byte: u8| byte.is_ascii_alphanumeric() || b"_.".contains(&byte) || !byte.is_ascii();
        let (token, length) = match *rest.as_bytes() {
            [] => (Token::End, 0),
            // `concatenation` advances the position itself.
            [b'"', ..] => (Token::Quoted(self.concatenation()?), 0),
            [b'<', ..] => {
                let length =
                    html_len(rest).ok_or_else(|| self.error("unterminated HTML string"))?;
                (Token::Html(&rest[1..length - 1]), length)
            }
            [b'-', next @ (b'-' | b'>'), ..] => (Token::Edge { is_directed: next == b'>' }, 2),
            [first, ..] if is_id_byte(first) || first == b'-' => {
                let length = 1 + rest.bytes().skip(1).take_while(|byte| is_id_byte(*byte)).count();
                (Token::Bare(&rest[..length]), length)
            }
            [symbol, ..] => (Token::Symbol(symbol.into()), 1),
        };

        self.position += length;
        self.token = token;
        Ok(())
    }

    /// Consumes `"a"` or `"a" + "b"`.
    fn concatenation(&mut self) -> Result<Cow<'a, str>, ReadError> {
        let mut joined = Cow::Borrowed("");
        loop {
            let (part, length) =
                quoted(self.rest()).ok_or_else(|| self.error("unterminated string"))?;
            joined += part;
            self.position += length;

            self.skip_blanks();
            if !self.rest().starts_with('+') {
                return Ok(joined);
            }

            self.position += 1;
            self.skip_blanks();
            if !self.rest().starts_with('"') {
                return Err(ReadError::syntax(self.position, "expected a string after `+`"));
            }
        }
    }

    /// Skips whitespace and comments.
    fn skip_blanks(&mut self) {
        loop {
            let rest = self.rest().trim_start();
            self.position = self.text.len() - rest.len();
            let length = match rest.as_bytes() {
                [b'#', ..] | [b'/', b'/', ..] => rest.find('\n'),
                [b'/', b'*', ..] => rest[2..].find("*/").map(|offset| offset + "/**/".len()),
                _ => return,
            };
            self.position += length.unwrap_or(rest.len());
        }
    }
}

/// The contents of the quoted string that starts `text`, and its length with the quotes.
fn quoted(text: &str) -> Option<(Cow<'_, str>, usize)> {
    let mut plain = Cow::Borrowed("");
    let mut rest = &text[1..];
    loop {
        let (literal, special) = rest.split_at(rest.find(['"', '\\'])?);
        plain += literal;
        if special.starts_with('"') {
            return Some((plain, text.len() - special.len() + 1));
        }

        let (replacement, length) = match special.as_bytes()[1..] {
            // The line breaks of a label: centred, left and right.
            [b'n' | b'l' | b'r', ..] => (" ", 2),
            // A backslash at the end of a line continues the string on the next line.
            [b'\n', ..] => ("", 2),
            [b'\r', b'\n', ..] => ("", 3),
            [b'"' | b'\\', ..] => (&special[1..2], 2),
            _ => ("\\", 1),
        };
        plain += replacement;
        rest = &special[length..];
    }
}

/// The length of the HTML string that starts `text`, with its brackets.
fn html_len(text: &str) -> Option<usize> {
    let mut open = 0;
    let end = text.bytes().position(|byte| {
        open += i64::from(byte == b'<') - i64::from(byte == b'>');
        open == 0
    });
    end.map(|end| end + 1)
}
