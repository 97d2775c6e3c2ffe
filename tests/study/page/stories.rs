//! Reads the playground's stories in a browser. These sessions know no story's steps or wording.

use serde_json::{Value, json};

use super::browser::{ARROW_RIGHT, ENTER};
use super::steps::Page;

const TAB: &str = "\u{e004}";
/// More than a story has steps, or a screen has controls.
const TRIES_MAX: usize = 30;

/// Each story's id, and the position of the answer that it is meant to teach.
pub(crate) const ANSWERS: [(&str, u32); 7] = [
    ("fanout", 2),
    ("pull", 2),
    ("ring", 3),
    ("repair", 2),
    ("crash", 3),
    ("partition", 2),
    ("plumtree", 2),
];

/// How the reader operates the page.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Hand {
    Keyboard,
    /// A WebDriver pointer type: `mouse` or `touch`.
    Pointer(&'static str),
}

/// Presses a control, or with the keyboard, tabs to it and presses `key`.
fn operate(page: &Page, hand: Hand, selector: &str, key: &str) {
    if let Hand::Pointer(kind) = hand {
        return page.browser.point_at(selector, kind);
    }
    for _ in 0..TRIES_MAX {
        if page.browser.eval(&format!("return document.activeElement.matches('{selector}')"))
            == true
        {
            return page.browser.press(key);
        }
        page.browser.press(TAB);
    }
    panic!("Tab does not reach {selector}");
}

/// Waits until the run rests at the stop whose address contains `place`, and describes the page.
/// The networks, the caption and the buttons must all be on the screen, and covered by nothing.
fn at_stop(page: &Page, place: &str) -> Value {
    let stop = page.browser.eval(&format!(
        "return (async () => {{
           const get = (selector) => document.querySelector(selector);
           do await new Promise(requestAnimationFrame);
           while (!location.hash.includes('{place}') || !get('#narration[aria-busy=false]:not(.past)'));
           const isInView = (it) => {{
             const {{ left, right, top, bottom, height }} = it.getBoundingClientRect();
             return (height > 150 || !it.matches('.drawing')) && [[left + 5, top + 5], [right - 5, bottom - 5]]
               .every(([x, y]) => it.contains(document.elementFromPoint(x, y)));
           }};
           const parts = document.querySelectorAll('.drawing, #caption, #story > div:not([hidden]) button');
           return {{
             obscured: [...parts].filter((it) => !isInView(it)).map((it) => it.id || it.className),
             notice: get('#notice-text').textContent, caption: get('#caption').textContent,
             steps: get('#story-progress').max, slides: !get('#sweep').hidden,
             verdict: get('#verdict:not([hidden])')?.className ?? null,
             have: document.querySelectorAll('.pane .node.has').length,
             words: [...document.querySelectorAll('#caption span')].map((it) => it.textContent).join(''),
           }};
         }})()"
    ));
    assert!(stop["obscured"] == json!([]) && stop["notice"] == "", "{place}: {stop}");
    // Figures are filled in between the words.
    assert!(!stop["words"].as_str().unwrap().contains(char::is_numeric), "{place}: {stop}");
    stop
}

/// Reads the first `count` stories from the first screen on. The browser should prefer reduced
/// motion, so that it does not play from stop to stop.
pub(crate) fn finishes_stories(page: &Page, hand: Hand, count: usize) {
    page.until_count("[data-mode=welcome] #stories a", ANSWERS.len());
    operate(page, hand, "#begin", ENTER);
    for (id, answer) in &ANSWERS[..count] {
        let steps = at_stop(page, &format!("{id}&step=0"))["steps"].as_u64().unwrap();
        operate(page, hand, &format!("#story-choices :nth-child({answer})"), ENTER);
        let mut verdicts = Vec::new();
        for step in 1..=steps {
            let stop = at_stop(page, &format!("{id}&step={step}"));
            verdicts.extend(stop["verdict"].as_str().map(String::from));
            if stop["slides"] == true {
                // Both the key and a press in the middle raise the fanout to 4.
                operate(page, hand, "#slider", ARROW_RIGHT);
                let have = &stop["have"];
                page.browser
                    .until(&format!("document.querySelectorAll('.pane .has').length > {have}"));
                assert_ne!(at_stop(page, "value=4")["caption"], stop["caption"]);
            }
            operate(page, hand, "#story-next", ENTER);
        }
        assert_eq!(verdicts, ["right"], "{id} by {hand:?}");
    }
}

/// A run stops by itself at the next step, and the address keeps that step and the prediction.
pub(crate) fn stops_and_keeps_its_place(page: &Page) {
    page.go("#story=ring");
    page.click("#story-choices :first-child");
    let first = at_stop(page, "step=1");
    page.until_count(".node.highlighted", 5);
    page.go(&page.fragment());
    assert_eq!(at_stop(page, "step=1&guess=0"), first);

    page.go("#story=ring&step=99&guess=0");
    assert_eq!(at_stop(page, "step=4")["verdict"], "wrong");
    // Space plays, and does not press the button that leads to the next story.
    page.browser.eval("document.getElementById('story-next').focus()");
    page.browser.press(" ");
    page.until_count("#narration.past", 1);
    assert!(page.fragment().contains("ring"));
    page.click("#story-close");
    page.until_text(".pane h2", "circular");
    assert!(page.fragment().starts_with("#v1."));
}
