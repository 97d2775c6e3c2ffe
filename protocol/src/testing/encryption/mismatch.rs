//! Nodes that cannot link, because only some of them encrypt.

#[cfg(test)]
mod tests {
    use super::super::*;
    use crate::Connectivity::{CaughtUp, CutOff};
    use crate::Encryption::{Off, Required, Transitional};

    /// Far longer than a new node waits to be found.
    const LONG: Duration = Duration::from_secs(120);

    /// Starts unlinked nodes in these modes. All but `seed` join through it.
    fn joining(modes: &[Encryption], seed: u32) -> TestNetwork {
        let mut network = TestNetwork::with(modes.len() as u32, &[], |config| {
            (config.launch, config.start.nonce) = (None, [config.node.0 as u8; 16]);
        });
        for (node, mode) in (1..).zip(modes) {
            secure(&mut network, node, *mode, None);
            let now = network.now();
            network.node(node).set_seeds(now, &[addr(seed).addr], false);
        }
        network
    }

    /// Runs the network, and asserts every second that none of `nodes` has caught up.
    fn assert_never_caught_up(network: &mut TestNetwork, nodes: &[u32]) {
        for second in 0..LONG.as_secs() {
            network.run(SECOND);
            for &node in nodes {
                assert_eq!(network.node(node).connectivity(), CutOff, "{node} at {second} s");
            }
        }
    }

    fn notices(network: &mut TestNetwork, node: u32) -> Vec<Notice> {
        std::iter::from_fn(|| network.node(node).next_notice()).collect()
    }

    #[test]
    fn seed_does_not_take_itself_for_the_whole_cluster() {
        for (modes, expected) in [
            ([Required, Off], Notice::PeerSendsClearText { addr: addr(2).addr }),
            ([Off, Required], Notice::PeerRequiresEncryption { addr: addr(2).addr }),
        ] {
            let mut network = joining(&modes, 1);
            assert_never_caught_up(&mut network, &[1, 2]);

            assert!(!network.node(1).is_ready());
            assert!(network.node(1).catch_up_wait().unwrap().contains(&expected.to_string()));
            assert_eq!(notices(&mut network, 1), [expected]);
        }
    }

    /// A seed that does not encrypt sends a joiner nothing beyond the handshake.
    #[test]
    fn joiner_names_a_seed_that_ignores_the_key_exchange() {
        let mut network = joining(&[Off, Required], 1);
        network.run(SECOND * 5);

        let expected = Notice::NoKeyExchange { addr: addr(1).addr };
        assert!(network.node(2).catch_up_wait().unwrap().contains(&expected.to_string()));
        assert_eq!(notices(&mut network, 2), [expected]);
    }

    #[test]
    fn group_waits_while_one_of_it_refuses_a_member() {
        let mut network = joining(&[Required, Required, Off], 1);
        assert_never_caught_up(&mut network, &[1, 2]);

        // The wait ends once that member has gone.
        network.kill(3);
        network.run(LONG);
        assert_eq!([1, 2].map(|node| network.node(node).connectivity()), [CaughtUp; 2]);
    }

    /// Nodes 2 and 3 complete only their handshake, and then node 3 crashes. Only the member table
    /// shows that its encryption was not at fault.
    #[test]
    fn group_does_not_wait_for_its_own_member_that_fell_silent() {
        for (has_table, expected) in [(true, CaughtUp), (false, CutOff)] {
            let mut network = joining(&[Required; 3], 1);
            (1..=3).for_each(|node| network.node(node).keep_member_table(has_table));
            network.filter = Box::new(|from, to, frames| from == 1 || to == 1 || frames.is_empty());
            network.run(SECOND * 6);

            network.kill(3);
            network.run(SECOND * 50);
            assert_eq!([1, 2].map(|node| network.node(node).connectivity()), [expected; 2]);
        }
    }

    #[test]
    fn stray_node_disturbs_no_node_that_has_caught_up() {
        for modes in [&[Required, Off][..], &[Required, Required, Off]] {
            let (mut network, stray) = (joining(modes, 1), modes.len() as u32);
            network.filter = Box::new(move |from, to, _| from != stray && to != stray);
            network.run(SECOND * 20);

            network.filter = Box::new(|_, _, _| true);
            for _ in 0..30 {
                network.run(SECOND);
                for node in 1..stray {
                    assert!(network.node(node).is_ready());
                    assert_eq!(network.node(node).connectivity(), CaughtUp);
                }
            }
            let expected = Notice::PeerSendsClearText { addr: addr(stray).addr };
            assert_eq!(notices(&mut network, 1), [expected]);
        }
    }

    #[test]
    fn transitional_peer_is_no_mismatch() {
        let mut network = joining(&[Required, Transitional], 1);
        network.run(SECOND * 10);
        for node in [1, 2] {
            assert_eq!(network.node(node).connectivity(), CaughtUp);
            assert_eq!(notices(&mut network, node), []);
        }
    }
}
