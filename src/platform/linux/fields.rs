//! Reads single fields from the files of `/proc` that have `Name: value` lines.
//!
//! The procfs crate rejects such a file if any of Linux's usual fields is missing, and gVisor
//! provides only some of them.

use std::fs;

/// The text of such a file.
pub(super) struct Fields(String);

impl Fields {
    /// A file that cannot be read has no fields.
    pub(super) fn read(path: &str) -> Self {
        // The name of a process may be invalid UTF-8.
        Self(String::from_utf8_lossy_owned(fs::read(path).unwrap_or_default()))
    }

    /// The decimal number with which a field begins.
    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.first_word(name)?.parse().ok()
    }

    /// A hexadecimal field.
    pub(super) fn mask(&self, name: &str) -> Option<u64> {
        u64::from_str_radix(self.first_word(name)?, 16).ok()
    }

    fn first_word(&self, name: &str) -> Option<&str> {
        let value = self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        value.split_whitespace().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_field_does_not_hide_others() {
        let text = "Active(anon): 1 kB\nActive:   20 kB\nUid:\t7\t0\nGroups:\t\nSigIgn:\t0011\n";
        let fields = Fields(text.into());

        assert_eq!(fields.number("Active"), Some(20));
        assert_eq!(fields.number("Uid"), Some(7));
        assert_eq!(fields.mask("SigIgn"), Some(17));
        assert_eq!(fields.number("Groups"), None);
        assert_eq!(fields.mask("SigCgt"), None);
    }
}
