//! Scripted user sessions in the interactive page, which shows a running network and lets the user
//! send messages and inject faults.
//!
//! The page has three sources of data, and the tests of each share these sessions: the simulator
//! behind `open-playground`, the simulator in the offline file, and the live network behind
//! `open-network`. A *run* is a simulated network's settings and timed actions. The page keeps its
//! runs in the URL fragment, so that a link reproduces them.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::{Value, json};

use super::browser::{ARROW_LEFT, ARROW_RIGHT, Browser, ENTER};
use crate::harness::make_directory;

/// A text that would become HTML or a shell command unless the page escapes it.
const MARKUP: &str = "</script><img src=x onerror=alert(1)> <b>'\"&amp; $(id)";

/// A browser that shows the interactive page.
pub(crate) struct Page {
    pub(crate) browser: Browser,
    url: String,
}

impl Page {
    pub(crate) fn open(url: &str) -> Self {
        let browser = Browser::start(&make_directory());
        browser.screen((1100, 800), "light", "no-preference");
        Self::open_in(browser, url)
    }

    pub(crate) fn open_in(browser: Browser, url: &str) -> Self {
        let page = Self { browser, url: url.into() };
        page.go("");
        page
    }

    /// Loads the page anew, with this fragment.
    pub(crate) fn go(&self, fragment: &str) {
        self.browser.go("about:blank");
        self.browser.go(&format!("{}{fragment}", self.url));
        self.browser.until("document.querySelector('.node.up')");
    }

    /// Clicks a control once it is shown.
    #[track_caller]
    pub(crate) fn click(&self, selector: &str) {
        self.browser
            .until(&format!("document.querySelector({})?.checkVisibility()", json!(selector)));
        self.browser.click_on(selector);
    }

    /// Waits until the text of the first element that matches `selector` contains `part`.
    #[track_caller]
    pub(crate) fn until_text(&self, selector: &str, part: &str) {
        let (selector, part) = (json!(selector), json!(part));
        self.browser
            .until(&format!("document.querySelector({selector})?.textContent.includes({part})"));
    }

    /// Waits until exactly `count` elements match `selector`.
    #[track_caller]
    pub(crate) fn until_count(&self, selector: &str, count: usize) {
        self.browser
            .until(&format!("document.querySelectorAll({}).length === {count}", json!(selector)));
    }

    /// Selects a node, and sends a message from it.
    pub(crate) fn send(&self, node: u32, text: &str) {
        self.browser.fill("#selection", &node.to_string());
        self.until_text("#send", &format!("node {node}"));
        self.browser.fill("#message-text", text);
        self.click("#send");
    }

    /// Pauses the simulation at `time`, in milliseconds.
    pub(crate) fn seek(&self, time: u32) {
        self.browser.eval(&format!(
            "const seek = document.getElementById('seek'); seek.value = seek.max = {time}; \
             seek.dispatchEvent(new Event('input'))"
        ));
        self.until_text("#time", &format!("{:.3}", f64::from(time) / 1e3));
    }

    /// Whether node `a` is drawn left of node `b`.
    fn is_left_of(&self, a: u32, b: u32) -> bool {
        let x = |node| {
            format!("document.querySelector('[data-node=\"{node}\"]').getBoundingClientRect().x")
        };
        self.browser.eval(&format!("return {} < {}", x(a), x(b))) == true
    }

    pub(crate) fn fragment(&self) -> String {
        self.browser.eval("return location.hash").as_str().unwrap().into()
    }

    /// Asserts that the page logged nothing to the console, and fetched nothing from elsewhere.
    pub(crate) fn finish(self) {
        assert_eq!(self.browser.console_messages(), [""; 0]);
        let is_foreign = |url: &String| !url.starts_with(&self.url) && !url.starts_with("data:");
        assert_eq!(self.browser.fetched().into_iter().find(is_foreign), None);
    }
}

/// The URL fragment that makes the page load these runs.
pub(crate) fn fragment_for(runs: &Value) -> String {
    format!("#v1.{}", BASE64_URL_SAFE_NO_PAD.encode(runs.to_string()))
}

/// The session that works with every source. The page must show a ring of six nodes.
pub(crate) fn sends_crashes_partitions_and_heals(page: &Page) {
    page.until_count(".node.up", 6);
    page.click("#events summary");
    page.send(1, "fig");
    page.until_text(".coverage", "100 %, 6 of 6");

    page.click("[data-node='6']");
    page.until_text("#details", "Node 6");
    page.click("#kill");
    page.until_text(".coverage", "100 %, 5 of 5");
    page.until_text("#commands", "gossip kill-node 6");

    page.browser.fill("#selection", "1-2");
    page.until_count("#cut:not([hidden])", 1);
    page.click("#partition");
    page.until_text("#commands", "gossip partition-network 1-2 3-6");
    page.send(2, MARKUP);
    page.until_text(".coverage", "2 of 5");
    page.click("#heal");
    page.until_text(".coverage", "100 %, 5 of 5");
    page.until_count(".pane .node.has", 5);

    // The second message must appear as plain text, be quoted in the equivalent shell command, and
    // create no HTML elements.
    for selector in ["#message", "#details"] {
        page.until_text(selector, MARKUP);
    }
    page.until_text(
        "#commands",
        r#"2 '</script><img src=x onerror=alert(1)> <b>'\''"&amp; $(id)'"#,
    );
    page.until_count("img, b", 0);
}

/// Runs the common session on a simulated ring, at a higher playback speed.
fn plays_the_basics(page: &Page) {
    page.go(&fragment_for(&json!([{ "topology": "circular", "nodes": 6 }])));
    page.click("#speed");
    page.browser.click_on("#speed [value='4']");
    sends_crashes_partitions_and_heals(page);
}

/// Rewinds a run and drops a datagram, which *forks* the run: its later actions are discarded. The
/// browser's history must restore the original run, and the new URL must restore the fork.
fn rewinds_forks_and_shares(page: &Page) {
    let send = json!({ "at-ms": 1000, "do": "send", "node": 1, "text": "fig" });
    let kill = json!({ "at-ms": 5000, "do": "kill", "nodes": [1] });
    page.go(&fragment_for(
        &json!([{ "topology": "line", "nodes": 4, "repair": false, "actions": [send, kill] }]),
    ));
    page.seek(6_000);
    // Coverage counts only live nodes, and node 1 has been killed by now.
    page.until_text(".coverage", "3 of 3");
    page.seek(1_200);
    page.until_count(".pane .node.has", 3);
    page.click("#previous");
    page.until_text("#time", "1.150");
    page.until_count(".pane .node.has", 2);

    // Clicking a row of the log selects its datagram. Drop the copy from node 2 to node 3.
    page.click("#events summary");
    page.until_text("#log", "2 sends 3 a copy");
    page.browser.eval("[...document.querySelectorAll('#log button')].find((row) => row.textContent.includes('2 sends 3')).click()");
    page.until_text("#in-flight :checked", "2 → 3");
    let before = page.fragment();
    page.click("#drop");
    page.browser.until(&format!("location.hash !== '{before}'"));
    // In the fork, the message stops at node 2, and node 1 is never killed.
    let shows_the_fork = || {
        page.seek(6_000);
        page.until_text(".coverage", "2 of 4");
        page.until_count(".pane .node.down", 0);
    };
    shows_the_fork();
    let forked = page.fragment();
    page.browser.eval("history.back()");
    page.until_count("#play[aria-label='Pause']", 1);
    page.seek(6_000);
    page.until_text(".coverage", "3 of 3");
    page.go(&forked);
    shows_the_fork();

    // A second pane gets the same actions, except for the dropped datagram.
    page.click("#compare");
    page.until_text(".pane + .pane .coverage", "4 of 4");
    // Select node 2 with the keyboard. Pausing it must affect both panes.
    page.browser.eval("document.querySelector('[data-node=\"1\"]').focus()");
    page.browser.press(if page.is_left_of(1, 2) { ARROW_RIGHT } else { ARROW_LEFT });
    page.browser.press(ENTER);
    page.until_text("#details", "Node 2");
    page.click("#pause");
    page.until_count(".node.paused[data-node='2']", 2);
}

/// Creates a network in the settings dialog, cuts a link, changes the strategy, and saves the run
/// as an experiment file.
fn builds_changes_and_saves_a_network(page: &Page) {
    page.go("");
    page.click("#explore");
    page.click("#new");
    page.browser.click_on("#set-topology :nth-child(2)");
    // 300 nodes exceed the limit, so the dialog stays open for a second attempt.
    page.browser.fill("#set-nodes", "300");
    page.click("#settings-start");
    page.browser.fill("#set-nodes", &format!("3{ENTER}"));
    page.until_count(".node.up", 3);
    page.until_count("dialog[open]", 0);
    page.seek(3_000);
    page.browser.fill("#selection", "2,3");
    page.click("#cut");
    page.until_text("#commands", "--from 2-3 --to 2-3 --loss 100%");
    page.browser.click_on(".strategy [value='tree']");
    page.until_text("#commands", "set-strategy tree");
    page.send(1, "fig");
    page.until_text("#commands", "send-message");
    page.seek(3_500);
    page.until_text(".coverage", "2 of 3");
    page.until_count(".pane .link.cut:not([d=''])", 1);

    // Intercept the download, and keep the file's text in `window.saved`.
    page.browser.eval("URL.createObjectURL = (blob) => { blob.text().then((text) => { window.saved = text; }); return 'data:,'; }");
    page.click(".save");
    page.browser.until("window.saved?.includes('loss-percent = 100')");
    page.until_count("#notice:not([hidden], .error)", 1);
}

/// After an invalid link, the page must give the reason and show the default network of 32 nodes.
fn refuses_bad_links(page: &Page) {
    let markup = json!([{ "topology": MARKUP }]);
    for (fragment, reason) in [
        (fragment_for(&json!([{ "nodes": 1_000_000 }])), "256"),
        (fragment_for(&markup), "topology"),
        ("#v1.W3s".into(), "incomplete"),
        (format!("#story={MARKUP}"), "story"),
        ("#v2.x".into(), "later release"),
    ] {
        page.go(&fragment);
        page.until_text("#notice.error", reason);
        page.until_count(".pane .node", 32);
        page.until_count("img, b", 0);
    }
}

/// Runs the sessions that both the served and the offline playground must pass.
pub(crate) fn plays_everything(page: &Page) {
    plays_the_basics(page);
    rewinds_forks_and_shares(page);
    builds_changes_and_saves_a_network(page);
    refuses_bad_links(page);
}
