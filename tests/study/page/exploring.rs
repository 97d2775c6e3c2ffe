//! Sessions in the playground that do not depend on how the page reaches its engine, and so run only
//! against the served page.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use gossip_protocol::StrategyChoice;
use serde_json::{Value, json};

use super::browser::{ARROW_RIGHT, END, ENTER};
use super::steps::{Page, fragment_for};

/// A link of release 9194e42 with every kind of action, and the deliveries that it had there.
pub(crate) fn released_run() -> Value {
    serde_json::from_str(include_str!("../../compat/releases/9194e42/playground.json")).unwrap()
}

/// The controls change the outcome, and the counters say how it came about.
pub(crate) fn tunes_a_run(page: &Page) {
    page.go(&fragment_for(&json!([{ "topology": "random:4", "nodes": 16 }])));
    page.seek(3_000);
    page.send(1, "fig");
    page.until_text("#commands", "fig");
    page.seek(9_000);
    // A flood sends a copy each way over each link. The time line ends soon after it.
    page.until_text(".copies dd", "64");
    page.browser.until("document.getElementById('seek').max < 4000");
    page.click("#replay");
    page.browser.until("parseFloat(document.getElementById('time').textContent) < 4");
    page.browser.eval("document.getElementById('degree').focus()");
    page.browser.press(ARROW_RIGHT);
    page.until_text("#commands", "random:5");
    page.seek(4_000);
    page.until_text(".copies dd", "80");

    page.browser.click_on(".strategy [value='push']");
    page.until_text("#strategies p", "push".parse::<StrategyChoice>().unwrap().summary());
    page.browser.fill("[name=fanout]", &format!("1{ENTER}"));
    page.until_text(".upcoming", "push:fanout=1");
    page.send(1, "plum");
    page.until_text("#commands", "plum");
    page.seek(15_000);
    page.until_text(".pane h2", "push:fanout=1");
    page.until_text(".coverage", "16 of 16");
    let repaired = page.browser.eval("return document.querySelectorAll('.pane .repaired').length");
    page.until_text(".coverage dd + dd", &repaired.to_string());
    page.click("#repair");
    page.until_text("#commands", "--repair off");
    page.browser.eval("document.getElementById('initial-loss').focus()");
    page.browser.press(END);
    page.until_text("#commands", "--loss 100%");
    page.seek(6_000);
    page.until_text(".coverage", ", 1 of 16");
}

/// A heading names the strategies that spread the message, and not one that was chosen afterwards.
pub(crate) fn headings_match_results(page: &Page) {
    let switching_at = |time: u32| {
        json!({ "topology": "circular", "nodes": 12, "actions": [
            { "at-ms": 2100, "do": "send", "node": 1, "text": "fig" },
            { "at-ms": time, "do": "set-strategy", "strategy": "push:fanout=7" },
        ] })
    };
    page.go(&fragment_for(&json!([switching_at(4_000), switching_at(2_250)])));
    page.seek(5_000);
    page.until_text(".upcoming:not([hidden])", "fanout=7");
    page.browser.until("document.querySelector('.pane h2').textContent === 'flood'");
    page.browser
        .until("/flood.*fanout=7/.test(document.querySelector('.pane + .pane h2').textContent)");

    // The hub tells one leaf, and only repair reaches the others.
    page.go(&fragment_for(&json!([{
        "topology": "star", "nodes": 6, "strategy": "push:fanout=1", "actions": [
            { "at-ms": 2100, "do": "send", "node": 1, "text": "fig" },
            { "at-ms": 2150, "do": "set-strategy", "strategy": "flood" },
        ],
    }])));
    page.seek(9_000);
    page.until_text(".coverage", "4 by repair");
    page.until_text(".upcoming:not([hidden])", "flood");
    page.browser.until("document.querySelector('.pane h2').textContent === 'push:fanout=1'");
}

/// Random partners and neighbours draw their deliveries with different lines.
pub(crate) fn legend_repeats_nothing(page: &Page) {
    let actions = json!([{ "at-ms": 2100, "do": "send", "node": 1, "text": "fig" }]);
    let run = |partners| json!({ "nodes": 6, "partners": partners, "actions": actions });
    page.go(&fragment_for(&json!(["neighbours", "everybody"].map(run))));
    page.seek(3_000);
    page.until_count("#legend :is(.tree, .route)", 2);
    let words = |line| {
        page.browser.eval(&format!(
            "return document.querySelector('#legend span:has(.{line})').textContent"
        ))
    };
    assert_ne!(words("tree"), words("route"));
}

/// Each of 99 nodes is missed with probability (1 - 5/99)^99, so none is in 55.6 % of runs.
pub(crate) fn story_states_how_often_push_reaches_all(page: &Page) {
    page.go("#story=fanout&step=6&guess=1");
    page.browser.until(r"/\b55\s%/.test(document.getElementById('caption').textContent)");
}

pub(crate) fn cost_includes_pull_requests(page: &Page) {
    page.go(&fragment_for(&json!([{
        "topology": "circular", "nodes": 6, "repair": false,
        "strategy": "mongering:mode=pull,feedback=no,digest=yes,k=20,round=250ms",
        "actions": [{ "at-ms": 2100, "do": "send", "node": 1, "text": "fig" }],
    }])));
    // Six nodes ask in each of 20 rounds.
    page.seek(7_100);
    page.until_text(".round dd + dd", "120");
    page.browser.until("parseInt(document.querySelector('.cost dd').textContent) > 120");
}

/// A crash changes no link until a neighbour suspects it, and Space then repeats no action.
pub(crate) fn separates_facts_from_beliefs(page: &Page) {
    let doubted = ".pane .link.unsure:not([d=''])";
    page.go(&fragment_for(&json!([{ "topology": "circular", "nodes": 6 }])));
    page.seek(3_000);
    page.browser.point_at("[data-node='1']", "touch");
    page.click("#kill");
    page.until_text("#send:enabled:not([hidden])", "2");
    page.until_count(doubted, 0);
    let before = page.fragment();
    page.browser.until("document.activeElement.id === 'start'");
    page.browser.press(" ");
    page.until_count("#play[aria-label='Pause']", 1);
    page.seek(5_500);
    page.until_count(doubted, 1);
    assert_eq!((page.fragment(), page.browser.text("notice-text")), (before, String::new()));
}

pub(crate) fn opens_a_released_link(page: &Page) {
    let released = released_run();
    page.go(released["link"].as_str().unwrap());
    page.seek(8_000);
    page.until_text(".coverage", "8 of 8");

    // The address now has the current format, with the same network and steps.
    let [old, new] = [released["link"].as_str().unwrap(), &page.fragment()].map(|link| {
        let json = BASE64_URL_SAFE_NO_PAD.decode(link.strip_prefix("#v1.").unwrap()).unwrap();
        serde_json::from_slice::<Value>(&json).unwrap()[0].take()
    });
    for (key, value) in old.as_object().unwrap() {
        assert_eq!(new[key].to_string().replace(",round=100ms", ""), value.to_string(), "{key}");
    }
}
