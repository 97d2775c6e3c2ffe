//! The copies that a network without faults sends. Its counters call a copy a *rumor*.

use super::lab::Lab;
use crate::harness::{TEST_TIMEOUT, wait_until};

#[test]
fn copies_match_relay_limit() {
    let mut lab = Lab::start("random 3", 32);
    lab.until_linked();
    let mut expected = 0;
    for relays in [1, 2, 3, 16] {
        lab.send_with(1, "message", relays);
        // Each of the 48 links carries `relays` copies in each direction.
        expected += 2 * 48 * u64::from(relays);
        until_copies(&mut lab, expected);
    }
    // A late copy of any of these would upset the total after the stream, too.
    for number in 0..320 {
        lab.send(1 + number % 32, "stream");
    }
    lab.until_all_hold(4 + 320);
    until_copies(&mut lab, expected + 320 * 2 * 48);
}

#[track_caller]
fn until_copies(lab: &mut Lab, expected: u64) {
    wait_until("all copies", TEST_TIMEOUT, || {
        let sent = lab.counters().rumors_sent;
        if sent == expected { Ok(()) } else { Err(format!("{sent} of {expected}")) }
    });
}
