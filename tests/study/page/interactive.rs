//! The interactive page in a browser, as `open-playground` and `open-network` serve it.
//! `tests/offline.rs` tests the same page as a standalone file.

use super::exploring;
use super::served::Served;
use super::steps::{Page, plays_everything, sends_crashes_partitions_and_heals};
use crate::harness::Lab;

#[test]
#[ignore = "needs Chromium"]
fn served_playground_works() {
    let lab = Lab::new();
    let served = Served::start(&lab, "open-playground");
    let page = Page::open(&served.url);
    plays_everything(&page);
    exploring::tunes_a_run(&page);
    exploring::headings_match_results(&page);
    exploring::legend_repeats_nothing(&page);
    exploring::story_states_how_often_push_reaches_all(&page);
    exploring::cost_includes_pull_requests(&page);
    exploring::separates_facts_from_beliefs(&page);
    exploring::opens_a_released_link(&page);
    // `tests/offline.rs` reads all stories.
    page.go("#story=ring&step=4&guess=2");
    page.until_count("#verdict.right:not([hidden])", 1);
    page.finish();
    served.interrupt();
}

#[test]
#[ignore = "needs Chromium"]
fn live_network_works() {
    let lab = Lab::new();
    lab.start("circular -n 6");
    let served = Served::start(&lab, "open-network");
    let page = Page::open(&served.url);
    sends_crashes_partitions_and_heals(&page);
    // The page also shows the effects of CLI commands. Node 6, which the session above crashed,
    // restarts behind a partition, so it lacks the message until the network is healed.
    lab.ok("partition-network 1-5 6");
    lab.ok("start-node 6");
    page.until_text(".coverage", "5 of 6");
    lab.ok("heal-network");
    lab.ok("add-node");
    page.until_text(".coverage", "7 of 7");
    // The page's slow motion works by injecting a delay into the network. `heal-network` removes
    // that delay, so the page's control must return to 0.
    page.browser.click_on("#slow-motion [value='200']");
    page.until_text("#commands", "--delay 200ms");
    page.until_text("#log", "slow motion");
    lab.ok("heal-network");
    page.browser.until("document.getElementById('slow-motion').value === '0'");
    // The server is suspended during a burst of messages. The page must then say that it missed
    // events, and still show the latest message.
    served.suspended(|| {
        lab.send_many(1, 1_000);
        lab.ok("wait-message last");
    });
    page.until_text("#missed", "missed");
    // Node 1 sent one message before the burst, so the latest is its 1,001st.
    page.until_text("#message", "1.1001");
    lab.ok("remove-node 7");
    page.until_count(".pane .node.down", 1);
    page.until_count("#legend .node.down", 1);
    assert!(!page.browser.text("legend").contains("crash"));
    served.interrupt();
    page.until_text("#notice", "has ended");
    page.finish();
}

/// The origin pushes the shorter message, and relays announce both. Each node gets one payload.
#[test]
#[ignore = "needs Chromium"]
fn live_page_counts_no_announcement_as_a_payload() {
    let lab = Lab::new();
    lab.start("random 3 -n 12 --seed 1");
    let served = Served::start(&lab, "open-network");
    let page = Page::open(&served.url);
    for (id, bytes) in [("1.1", 20_000), ("1.2", 100_000)] {
        std::fs::write(lab.directory().join("payload"), ".".repeat(bytes)).unwrap();
        lab.ok("send-message 1 --file payload");
        page.until_text("#message", id);
        page.until_text(".coverage", "12 of 12");
        page.until_text(".copies", "11 with payload");
    }
    page.finish();
    served.interrupt();
}
