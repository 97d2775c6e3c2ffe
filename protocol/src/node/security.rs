//! The node's interface for encryption, cluster labels and key rotation.

use super::Node;
use crate::config::{Keys, Security, SecurityError, scrubbed};
use crate::datagram::sessions::keyring::{self, DERIVATION_STACK_BYTES, KeySerial, Keyring};
use crate::datagram::sessions::mismatch::Symptom;
use crate::effects::Effects;
use crate::report::security::SecurityStatus;
use crate::time::Now;

impl Node {
    /// Sets the node's encryption and cluster label. Call it once, before any other method.
    ///
    /// `entropy` must be secret random bytes from the operating system, drawn anew for every start.
    /// All ephemeral keys derive from it, so never take it from [`Config::seed`](crate::Config),
    /// and erase your own copies of it.
    ///
    /// # Errors
    ///
    /// Fails, and changes nothing, if [`Security::validate`] does.
    pub fn secure(
        &mut self,
        security: &Security,
        mut entropy: [u8; 32],
    ) -> Result<(), SecurityError> {
        security.validate()?;
        let Effects { config, sessions, .. } = &mut self.fx;
        // `scrubbed` zeroes the stack afterwards, so the key derivation leaves no secret there.
        let ring = scrubbed::<DERIVATION_STACK_BYTES, _>(|| {
            let entropy = || keyring::seed_entropy(&mut entropy, &config.start.nonce);
            Keyring::new(security, &config.key, entropy)
        });
        sessions.set_keyring(config, ring);
        Ok(())
    }

    /// Replaces the network keys. Initially the only key is [`Config::key`](crate::Config).
    ///
    /// The node uses the first key for new sessions, and accepts all. Sessions that were made with a
    /// key that is no longer among them end, and their peers are contacted again at once. To rotate
    /// without interruption, add the new key on every node, then put it first on every node, and
    /// then remove the old one.
    pub fn set_keys(&mut self, now: Now, keys: &Keys) {
        self.fx.set_time(now);
        let ring = self.keyring();
        ring.key_error = None;
        let configured_key_serial = KeySerial::default();
        let has_configured_key = ring.has(configured_key_serial);
        let Effects { config, sessions, counters, .. } = &mut self.fx;
        if has_configured_key && !keys.iter().any(|key| *key == config.key) {
            // The key that the node started with is being removed. Replace it with its hash, which
            // only serves to make the node's nonces unpredictable.
            keyring::retire(&mut config.key);
            config.launch = None;
        }
        sessions.set_keys(config, now.monotonic, keys, counters);
    }

    /// Records why the driver cannot load new keys, until the next [`Node::set_keys`].
    pub fn report_key_error(&mut self, error: String) {
        self.keyring().key_error = Some(error);
    }

    /// Reports the members whose encryption does not fit this node's, and forgets those that are gone.
    pub(super) fn check_encryption(&mut self) {
        let Effects { config, sessions, now, discovery_time, .. } = &mut self.fx;
        let Some(ring) = &mut sessions.keyring else { return };

        // After a failed attempt to link, a member tries again at its next poll of the seeds.
        let between_attempts = config.timing.first_contact_timeout + *discovery_time;
        ring.mismatches.expire(*now, between_attempts * 2);
        if let Some(table) = &self.member_table {
            ring.mismatches.forget_silent_members(|addr| table.lists(addr));
        }

        // A node that has caught up is in its cluster, so a peer that falls silent has crashed.
        let is_caught_up = self.broadcast.catch_up.is_done();
        for mismatch in ring.mismatches.as_slice() {
            let is_explained = is_caught_up && mismatch.symptom == Symptom::NoKeyExchange;
            if mismatch.is_lasting(*now) && !is_explained {
                self.report_once.on_mismatch(mismatch);
            }
        }
    }

    /// Returns the keyring. If `secure` was never called, creates one without encryption.
    fn keyring(&mut self) -> &mut Keyring {
        let Effects { config, sessions, .. } = &mut self.fx;
        sessions.keyring.get_or_insert_with(|| {
            // Without encryption, the entropy is never used.
            let entropy = || keyring::seed_entropy(&mut [0; 32], &config.start.nonce);
            Keyring::new(&Security::default(), &config.key, entropy)
        })
    }

    /// Returns the fingerprints of the node's keys, and the state of its encryption.
    #[must_use]
    pub fn security_status(&self) -> SecurityStatus {
        let Effects { config, sessions, .. } = &self.fx;
        let ring = sessions.keyring.as_deref();
        let clear = self.broadcast.links.alive().filter(|link| sessions.is_clear(link.node));
        SecurityStatus {
            encryption: sessions.encryption(),
            fingerprints: ring
                .map_or_else(|| vec![config.key.fingerprint()], Keyring::fingerprints),
            key_error: ring.and_then(|ring| ring.key_error.clone()),
            clear_neighbours: clear.count() as u64,
            key_exchanges: ring.map_or(0, |ring| ring.key_exchanges),
            dropped_clear: ring.map_or(0, |ring| ring.dropped_clear),
        }
    }
}
