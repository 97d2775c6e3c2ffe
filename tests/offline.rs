//! The offline playground: one HTML file that contains the simulator as WebAssembly, tested in a
//! browser. `scripts/test-playground` builds the file and runs these tests. They are separate from
//! the other page tests because the build needs a WebAssembly toolchain.

#[path = "study/page/browser.rs"]
#[expect(dead_code, reason = "the tests of the other pages use the rest")]
mod browser;
mod harness;
#[path = "study/page/steps.rs"]
mod steps;
#[path = "study/page/stories.rs"]
mod stories;

use std::path::Path;

use browser::{Browser, url_of};
use gossip_sim::playground::Playground;
use serde_json::json;
use steps::{Page, plays_everything};
use stories::{ANSWERS, Hand, finishes_stories, stops_and_keeps_its_place};

fn offline_url() -> String {
    url_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("target/playground.html"))
}

/// One browser runs all these sessions, because starting it takes longer than most of them.
#[test]
fn offline_playground_works() {
    let page = Page::open(&offline_url());
    plays_everything(&page);
    stops_and_keeps_its_place(&page);
    page.click("#home");
    for (hand, size, scheme) in [
        (Hand::Pointer("mouse"), (1100, 700), "light"),
        (Hand::Keyboard, (800, 700), "dark"),
        (Hand::Pointer("touch"), (390, 664), "light"),
        (Hand::Pointer("touch"), (390, 844), "light"),
    ] {
        let touch = json!({ "enabled": matches!(hand, Hand::Pointer("touch")) });
        page.browser.devtools("Emulation.setTouchEmulationEnabled", &touch);
        page.browser.screen(size, scheme, "reduce");
        finishes_stories(&page, hand, ANSWERS.len());
    }
    page.finish();
}

#[test]
fn licence_notices_can_be_opened() {
    let page = Page::open(&offline_url());
    page.click("#licences summary");
    page.browser.until("document.querySelector('#licences pre').checkVisibility()");

    for part in [include_str!("../LICENSE"), "\npetgraph ", "Rust Standard Library"] {
        page.until_text("#licences pre", part);
    }
    page.finish();
}

#[test]
fn a_story_works_in_firefox() {
    let options = json!({ "args": ["-headless"], "prefs": { "ui.prefersReducedMotion": 1 } });
    let browser = Browser::start_with(
        &harness::make_directory(),
        ("geckodriver", "Listening on 127.0.0.1:"),
        &json!({ "moz:firefoxOptions": options }),
    );
    let page = Page::open_in(browser, &offline_url());
    // This driver has no access to the console.
    page.browser.eval(
        "window.errors = [];
         for (const type of ['error', 'unhandledrejection', 'securitypolicyviolation'])
           addEventListener(type, (it) => window.errors.push(`${it.message ?? it.reason ?? type}`))",
    );
    finishes_stories(&page, Hand::Pointer("mouse"), 1);
    assert_eq!(page.browser.eval("return window.errors"), json!([]));
}

/// For each strategy, the same simulation must give identical events in WebAssembly and natively.
#[test]
fn offline_events_equal_native_ones() {
    let page = Page::open(&offline_url());
    // The page embeds the module as gzip in Base64. Instantiate it, and keep its exports in `wasm`.
    page.browser.eval(
        "const packed = Uint8Array.from(atob(document.getElementById('engine').textContent), (c) => c.charCodeAt(0));
         const bytes = new Response(new Blob([packed]).stream().pipeThrough(new DecompressionStream('gzip'))).arrayBuffer();
         return bytes.then(WebAssembly.instantiate).then(({ instance }) => { window.wasm = instance.exports; })",
    );
    let topologies = ["random", "erdos-renyi", "powerlaw", "small-world", "geometric", "islands:2"];
    for (seed, strategy) in gossip_sim::playground::strategy_names().into_iter().enumerate() {
        let run = json!({
            "topology": topologies[seed % topologies.len()], "nodes": 24, "seed": seed.to_string(),
            "strategy": strategy, "actions": [
                { "at-ms": 500, "do": "degrade", "loss-percent": 20 },
                { "at-ms": 1000, "do": "send", "node": 1, "text": "fig" },
                { "at-ms": 1100, "do": "kill", "nodes": [2, 3] },
                { "at-ms": 1200, "do": "partition", "nodes": [1, 4, 5, 6] },
                { "at-ms": 1300, "do": "send", "node": 9, "text": "🍌" },
                { "at-ms": 6000, "do": "heal" },
                { "at-ms": 6500, "do": "start", "nodes": [2] },
            ],
        });
        let request = json!({ "ask": "events", "run": run, "until": 10_000_000 }).to_string();
        let native = Playground::default().answer(request.as_bytes());
        // Guard against comparing two runs in which nothing was delivered.
        assert!(native.matches("\"received\"").count() > 24, "{native:.200}");
        // Copy the request into the module's buffer, call `answer`, and read the reply from the
        // buffer.
        let in_browser = page.browser.eval(&format!(
            "const request = new TextEncoder().encode({}), input = wasm.buffer(request.length);
             new Uint8Array(wasm.memory.buffer, input).set(request);
             const length = wasm.answer(), output = wasm.buffer(length);
             return new TextDecoder().decode(new Uint8Array(wasm.memory.buffer, output, length))",
            json!(request)
        ));
        assert!(in_browser == native, "the events of {run} differ");
    }
    page.finish();
}
