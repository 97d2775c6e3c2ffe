//! Options for encryption and for telling clusters apart.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Whether a node encrypts its datagrams. They are always authenticated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub enum Encryption {
    /// Everything is readable on the wire.
    #[default]
    Off,
    /// For turning encryption on host by host: the node encrypts once a peer agrees to, and sends
    /// and accepts clear text otherwise. This gives no confidentiality.
    Transitional,
    /// The node never sends or accepts frames in clear text.
    Required,
}

impl Encryption {
    /// Returns the mode of a node that listens on this address, if none was chosen: `Required`,
    /// unless only its own host can reach it.
    #[must_use]
    pub fn default_on(listen: IpAddr) -> Self {
        if listen.to_canonical().is_loopback() { Self::Off } else { Self::Required }
    }
}

/// The options for [`Node::secure`](crate::Node::secure).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Security {
    /// Whether to encrypt. Anything but `Off` needs the crate's `encryption` feature.
    pub encryption: Encryption,
    /// The cluster's label: 1 to [`Security::LABEL_BYTES_MAX`] bytes without control characters.
    /// Nodes link only if they have the same label, or both have none. It is never transmitted.
    pub label: Option<String>,
    /// The age by which a new handshake replaces encryption keys; at least one second.
    /// A shorter time exposes less traffic if a node's memory is read, and costs more CPU. The
    /// default is two minutes, as in WireGuard. Keys that are not replaced expire one minute later.
    pub rekey_after: Duration,
    /// Whether the processor has instructions for AES-GCM. Two nodes that both say so encrypt with
    /// AES-256-GCM, which is then faster than ChaCha20-Poly1305, and otherwise far slower. The default
    /// is `false`. It describes the host, so it is not serialised.
    #[serde(skip)]
    pub has_fast_aes: bool,
}

/// An invalid [`Security`] value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// The label is empty, too long, or contains a control character.
    #[error(
        "a cluster label must have 1 to {} bytes and no control characters",
        Security::LABEL_BYTES_MAX
    )]
    Label,
    /// The time between handshakes is below one second.
    #[error("the rekeying interval must be at least 1 s")]
    RekeyAfter,
    /// The crate was built without its `encryption` feature.
    #[error(
        "encryption, which is the default beyond loopback, needs the Cargo feature `encryption`; \
         to send clear text instead, choose `Encryption::Off`"
    )]
    Unsupported,
}

impl Default for Security {
    fn default() -> Self {
        Self {
            encryption: Encryption::Off,
            label: None,
            rekey_after: Duration::from_secs(120),
            has_fast_aes: false,
        }
    }
}

impl Security {
    /// The maximum length of a label.
    pub const LABEL_BYTES_MAX: usize = 255;

    /// Checks the options.
    ///
    /// # Errors
    ///
    /// The first invalid value.
    pub fn validate(&self) -> Result<(), SecurityError> {
        let is_valid = |label: &str| {
            (1..=Self::LABEL_BYTES_MAX).contains(&label.len()) && !label.contains(char::is_control)
        };
        if !self.label.as_deref().is_none_or(is_valid) {
            return Err(SecurityError::Label);
        }
        if self.rekey_after < Duration::from_secs(1) {
            return Err(SecurityError::RekeyAfter);
        }
        if self.encryption != Encryption::Off && !cfg!(feature = "encryption") {
            return Err(SecurityError::Unsupported);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_clear_by_default() {
        let mode = |ip: &str| Encryption::default_on(ip.parse().unwrap());
        for ip in ["127.0.0.1", "127.8.0.2", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(mode(ip), Encryption::Off, "{ip}");
        }
        for ip in ["0.0.0.0", "::", "192.0.2.1", "fe80::1", "::ffff:192.0.2.1"] {
            assert_eq!(mode(ip), Encryption::Required, "{ip}");
        }
    }
}
