//! The encryption, cluster label and network keys of each simulated node.

use gossip_protocol::{Config, Encryption, Key, Keys, Node, Now, Security, SecurityError};

use super::{KEY, Life, Simulation};

/// The security settings of one node. They stand in for a real node's options and key file.
#[derive(Debug)]
pub(super) struct Settings {
    security: Security,
    keys: Keys,
    /// Whether the keys changed while the node was paused.
    is_reload_due: bool,
}

impl Settings {
    pub(super) fn first_key(&self) -> Key {
        *self.keys.first()
    }

    pub(super) fn encryption(&self) -> Encryption {
        self.security.encryption
    }

    /// Applies the settings to a new node. The entropy is derived from the start nonce instead of
    /// drawn from the RNG, so that encryption does not change any other random choice.
    pub(super) fn apply(&self, node: &mut Node, config: &Config, now: Now) {
        let entropy = blake3::hash(&config.start.nonce).into();
        node.secure(&self.security, entropy).expect("the options were validated");
        node.set_keys(now, &self.keys);
    }
}

impl Simulation {
    /// The network key of every node until [`Simulation::set_keys`] changes it.
    pub const KEY: Key = KEY;

    /// Sets a node's encryption and cluster label, from its next start on.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if [`Security::validate`] does. Encryption needs this crate's
    /// `encryption` feature.
    pub fn set_security(&mut self, node: u32, security: &Security) -> Result<(), SecurityError> {
        security.validate()?;
        self.settings(node).security = security.clone();
        Ok(())
    }

    /// Replaces a node's network keys, like a change to its key file. A running node takes them at
    /// once, a paused one when it resumes, and any other when it starts.
    pub fn set_keys(&mut self, node: u32, keys: &Keys) {
        let is_alive = self.members[node as usize - 1].is_alive();
        let settings = self.settings(node);
        settings.keys = keys.clone();
        settings.is_reload_due = is_alive;
        self.reload_keys(node);
    }

    /// How often other nodes have reported that this node's address uses another key or label.
    #[doc(hidden)]
    #[must_use]
    pub fn other_keys_reported(&self, node: u32) -> usize {
        self.checker.other_keys.iter().filter(|other| other.0 == node).count()
    }

    /// Gives a running node its new keys, if they have changed since it last loaded them.
    pub(super) fn reload_keys(&mut self, node: u32) {
        if self.life(node) == Life::Up
            && let Some(settings) = self.security.get_mut(&node)
            && std::mem::take(&mut settings.is_reload_due)
        {
            let keys = settings.keys.clone();
            self.ask(node, |node, now| node.set_keys(now, &keys));
        }
    }

    fn settings(&mut self, node: u32) -> &mut Settings {
        self.security.entry(node).or_insert_with(|| Settings {
            security: Security::default(),
            keys: KEY.into(),
            is_reload_due: false,
        })
    }
}
