//! The interactive page in a browser, as the commands serve it. `tests/offline.rs` has its third
//! source.

use super::served::Served;
use super::steps::{Page, plays_everything, sends_crashes_partitions_and_heals};
use crate::harness::Lab;

#[test]
fn served_playground_works() {
    let lab = Lab::new();
    let served = Served::start(&lab, "open-playground");
    plays_everything(&served.url);
    served.interrupt();
}

#[test]
fn live_network_works() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    let served = Served::start(&lab, "open-network");
    let page = Page::open(&served.url);
    sends_crashes_partitions_and_heals(&page);
    // Commands appear in the page, and a restarted node has a message only once it has fetched it.
    lab.ok("partition-network 1-5 6");
    lab.ok("start-node 6");
    page.until_text(".coverage", "5 of 6");
    lab.ok("heal-network");
    lab.ok("add-node");
    page.until_text(".coverage", "7 of 7");
    page.browser.click_on("#slow-motion [value='200']");
    page.until_text("#commands", "--delay 200ms");
    page.until_text("#log", "slow motion");
    lab.ok("heal-network");
    page.browser.until("document.getElementById('slow-motion').value === '0'");
    // In a burst, the page says that it missed events, and still has the latest message.
    served.suspended(|| {
        lab.send_many(1, 1_000);
        lab.ok("wait-message last");
    });
    page.until_text("#missed", "missed");
    page.until_text("#message", "1.1001");
    served.interrupt();
    page.until_text("#notice", "has ended");
    page.finish();
}
