//! Tests the playground's engine through the requests that the page makes.

use std::collections::BTreeSet;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::*;

fn ask(playground: &mut Playground, request: &Value) -> Value {
    serde_json::from_str(&playground.answer(request.to_string().as_bytes())).unwrap()
}

/// The events of `run` that come after `after` and up to `until`, both in milliseconds.
fn events(playground: &mut Playground, run: &Value, after: Option<u64>, until: u64) -> Vec<Value> {
    let after = after.map(|after| after * 1_000);
    let request = json!({ "ask": "events", "run": run, "after": after, "until": until * 1_000 });
    let answer = ask(playground, &request);
    answer["events"].as_array().unwrap_or_else(|| panic!("{answer}")).clone()
}

fn of_kind<'a>(events: &'a [Value], kind: &'a str) -> impl DoubleEndedIterator<Item = &'a Value> {
    events.iter().filter(move |event| event["event"] == kind)
}

fn has_frame(datagram: &Value, kind: &str) -> bool {
    datagram["frames"].as_array().unwrap().iter().any(|frames| frames["kind"] == kind)
}

/// A run with every kind of action.
fn eventful_run() -> Value {
    let mut run = json!({ "topology": "random 3", "nodes": 8, "seed": "7", "delay-ms": 100, "actions": [
        { "at-ms": 900, "do": "degrade", "nodes": [], "loss-percent": 20, "delay-ms": 5 },
        { "at-ms": 1000, "do": "send", "node": 1, "text": "fig" },
        { "at-ms": 1050, "do": "kill", "nodes": [2] },
        { "at-ms": 1100, "do": "pause", "nodes": [3] },
        { "at-ms": 1500, "do": "partition", "nodes": [1, 4] },
        { "at-ms": 2000, "do": "set-strategy", "strategy": "tree" },
        { "at-ms": 2500, "do": "heal" },
        { "at-ms": 2600, "do": "start", "nodes": [2] },
        { "at-ms": 2600, "do": "resume", "nodes": [3] },
    ] });
    // A drop must name a datagram that is in flight, so take the last one sent before it.
    let recent = events(&mut Playground::default(), &run, Some(2_599), 2_650);
    let number = &of_kind(&recent, "datagram").next_back().unwrap()["number"];
    let drop = json!({ "at-ms": 2651, "do": "drop", "datagram": number });
    run["actions"].as_array_mut().unwrap().push(drop);
    run
}

/// One request for the whole run, consecutive requests to one engine, and the same requests to
/// fresh engines must all give the same events.
#[test]
fn events_do_not_depend_on_earlier_requests() {
    let run = eventful_run();
    let whole = events(&mut Playground::default(), &run, None, 6_000);
    assert_eq!(of_kind(&whole, "command").count(), 10);
    assert!(whole.is_sorted_by_key(|event| event["at"].as_u64()));
    let mut kept = Playground::default();
    let (mut continued, mut replayed, mut after) = (Vec::new(), Vec::new(), None);
    for until in [0, 1_000, 1_049, 1_050, 2_600, 6_000] {
        continued.extend(events(&mut kept, &run, after, until));
        replayed.extend(events(&mut Playground::default(), &run, after, until));
        after = Some(until);
    }
    assert!(continued == whole && replayed == whole);
}

/// Removes the actions one by one, last first. The events before each must stay the same.
#[test]
fn an_action_leaves_the_past_unchanged() {
    let whole = events(&mut Playground::default(), &eventful_run(), None, 3_000);
    let mut run = eventful_run();
    while let Some(action) = run["actions"].as_array_mut().unwrap().pop() {
        let before = action["at-ms"].as_u64().unwrap() - 1;
        let past = events(&mut Playground::default(), &run, None, before);
        assert!(past == whole[..past.len()], "{action}");
    }
}

#[test]
fn a_flood_is_reported_copy_by_copy() {
    let actions = [json!({ "at-ms": 1000, "do": "send", "node": 1, "text": "fig" })];
    let run = json!({ "topology": "circular", "nodes": 5, "actions": actions });
    let events = events(&mut Playground::default(), &run, None, 2_000);
    let paths: Vec<_> =
        of_kind(&events, "received").map(|it| json!([it["at"], it["path"]])).collect();
    assert_eq!(paths.len(), 5);
    assert!(paths.contains(&json!([1_200_000, [1, 5, 4]])), "{paths:?}");
    let count = |kind| of_kind(&events, "datagram").filter(|it| has_frame(it, kind)).count();
    // Nodes 3 and 4 send each other duplicates. Each first copy is acknowledged without payload.
    assert_eq!((count("copy"), count("bare-copy")), (6, 4));
}

#[test]
fn a_dropped_copy_arrives_only_by_repair() {
    for repair in [false, true] {
        let send = json!({ "at-ms": 1000, "do": "send", "node": 1, "text": "fig" });
        let mut run =
            json!({ "topology": "line", "nodes": 2, "repair": repair, "actions": [send] });
        let sent = events(&mut Playground::default(), &run, None, 1_050);
        let copy = of_kind(&sent, "datagram").find(|it| has_frame(it, "copy")).unwrap();
        run["actions"] = json!([send, { "at-ms": 1050, "do": "drop", "datagram": copy["number"] }]);
        let later = events(&mut Playground::default(), &run, Some(1_049), 5_000);
        let repaired: Vec<_> = of_kind(&later, "received").map(|it| &it["repaired"]).collect();
        assert_eq!(repaired, if repair { vec![true] } else { vec![] });
        let mut copies = of_kind(&later, "datagram").filter(|it| has_frame(it, "copy"));
        assert_eq!(copies.any(|copy| copy["purpose"] == "repair"), repair);
    }
}

/// The beliefs of a fresh engine after `after` microseconds, up to the sixth second.
fn beliefs(run: &Value, after: Option<u64>) -> Vec<Value> {
    let request = json!({ "ask": "events", "run": run, "after": after, "until": 6_000_000 });
    ask(&mut Playground::default(), &request)["beliefs"].as_array().unwrap().clone()
}

#[test]
fn beliefs_do_not_depend_on_earlier_requests() {
    let mut whole = beliefs(&eventful_run(), None);
    whole.retain(|it| it["at"].as_u64() > Some(2_000_000));
    assert!(!whole.is_empty() && whole == beliefs(&eventful_run(), Some(2_000_000)));
}

#[test]
fn suspicion_begins_when_the_reported_timer_expires() {
    let kill = json!({ "at-ms": 2000, "do": "kill", "nodes": [2] });
    let run = json!({ "topology": "line", "nodes": 2, "actions": [kill] });
    let events = events(&mut Playground::default(), &run, None, 6_000);
    let suspicion = events.iter().find(|it| it["peers"] == json!([[2, "suspected"]])).unwrap();
    let last = beliefs(&run, None).into_iter().rfind(|it| it["node"] == 1).unwrap();
    assert_eq!(last["timer"][1], suspicion["at"]);
}

#[test]
fn plumtree_makes_the_far_link_of_a_ring_lazy() {
    for (strategy, expected) in [("flood", &[][..]), ("tree", &[(3, 4), (4, 3)])] {
        let send = json!({ "at-ms": 1000, "do": "send", "node": 1, "text": "fig" });
        let run =
            json!({ "topology": "ring", "nodes": 5, "strategy": strategy, "actions": [send] });
        let lazy = beliefs(&run, None).into_iter().filter(|it| it["lazy"] == true);
        let ends = lazy.map(|it| (it["node"].as_u64().unwrap(), it["peer"].as_u64().unwrap()));
        assert!(ends.collect::<BTreeSet<_>>().iter().eq(expected), "{strategy}");
    }
}

#[test]
fn invalid_runs_are_refused() {
    let acting = |action: Value| json!({ "actions": [action] });
    let file = |links: Value, options: Value| {
        let particulars = json!({ "file": "a.txt", "labels": [], "links": [] });
        json!({ "nodes": 2, "file": { "links": links, "particulars": particulars, "options": options } })
    };
    let open = |run: &Value| ask(&mut Playground::default(), &json!({ "ask": "open", "run": run }));
    assert_eq!(open(&file(json!([[1, 2]]), json!({})))["error"], Value::Null);
    for run in [
        json!({ "nodes": NODES_MAX + 1 }),
        json!({ "nodes": 0 }),
        // Too many links.
        json!({ "topology": "full", "nodes": 65 }),
        json!({ "topology": "file:/etc/hosts" }),
        json!({ "delay-ms": 0 }),
        json!({ "seed": "-1" }),
        json!({ "strategy": "shout" }),
        json!({ "colour": "red" }),
        // Too many actions, actions out of order, and an action after the time limit.
        json!({ "actions": vec![json!({ "at-ms": 1, "do": "heal" }); 501] }),
        json!({ "actions": [{ "at-ms": 2, "do": "heal" }, { "at-ms": 1, "do": "heal" }] }),
        acting(json!({ "at-ms": 600_001, "do": "heal" })),
        acting(json!({ "at-ms": 1, "do": "heal", "node": 1 })),
        // A run has 16 nodes by default, and lists of nodes must be ascending.
        acting(json!({ "at-ms": 1, "do": "kill", "nodes": [17] })),
        acting(json!({ "at-ms": 1, "do": "kill", "nodes": [2, 1] })),
        acting(json!({ "at-ms": 1, "do": "send", "node": 0, "text": "fig" })),
        acting(json!({ "at-ms": 1, "do": "send", "node": 1, "text": "x".repeat(1_001) })),
        acting(json!({ "at-ms": 1, "do": "degrade", "loss-percent": 101 })),
        // A partition with no node on the other side.
        acting(json!({ "at-ms": 1, "do": "partition", "nodes": (1..=16).collect::<Vec<_>>() })),
        // A text that cannot be an argument of the equivalent command.
        acting(json!({ "at-ms": 1, "do": "send", "node": 1, "text": "-" })),
        // Too many faults at once.
        json!({ "actions": vec![json!({ "at-ms": 1, "do": "partition", "nodes": [1] }); 65] }),
        json!({ "actions": [
            { "at-ms": 1, "do": "pause", "nodes": [1] },
            { "at-ms": 2, "do": "send", "node": 1, "text": "fig" },
        ] }),
        file(json!([[1, 3]]), json!({})),
        file(json!([[1, 2]]), json!({ "world": "processes" })),
    ] {
        assert!(open(&run)["error"].is_string(), "{run:.200}");
    }
}

/// Asks for the last second of ten minutes. The run must hit a limit within its first minute.
#[test]
#[ignore = "slow"]
fn a_busy_run_ends_early() {
    let run = json!({ "nodes": 64, "delay-ms": 1, "strategy": "push-pull:round=1ms" });
    let request =
        json!({ "ask": "events", "run": run, "after": 599_000_000, "until": 600_000_000 });
    let answer = ask(&mut Playground::default(), &request);
    assert_eq!(answer["ended"], true, "{answer}");
    assert!(answer["until"].as_u64().unwrap() < 60_000_000);
}

/// Replaces random values in a valid request. Some results must be answered and some refused, and
/// none may panic or break an invariant.
#[test]
#[ignore = "slow"]
fn mutated_requests_never_panic() {
    fn mutate(value: &mut Value, rng: &mut Xoshiro256PlusPlus) {
        let odd =
            json!([0, 1, 2, 3, 9, -1, 1.5, u32::MAX, u64::MAX, "", "star", "mesh", null, [], [1]]);
        match value {
            _ if rng.random_ratio(1, 50) => {
                *value = odd.as_array().unwrap().choose(rng).unwrap().clone()
            }
            Value::Array(items) => items.iter_mut().for_each(|item| mutate(item, rng)),
            Value::Object(fields) => fields.values_mut().for_each(|field| mutate(field, rng)),
            _ => {}
        }
    }
    let (mut playground, mut answered) = (Playground::default(), 0);
    let run = eventful_run();
    for seed in 0..500 {
        let mut request =
            json!({ "ask": "events", "run": run, "after": 2_000_000, "until": 3_000_000 });
        mutate(&mut request, &mut Xoshiro256PlusPlus::seed_from_u64(seed));
        let answer = ask(&mut playground, &request);
        assert!(!answer["error"].to_string().contains("invariant"), "{request}: {answer}");
        answered += u32::from(answer["events"].is_array());
    }
    assert!((50..450).contains(&answered), "{answered}");
}

#[test]
fn link_puts_no_option_or_control_character_into_the_script() {
    let particulars = json!({ "file": "a\u{3}.txt", "labels": [], "links": [] });
    let options = json!({ "undirected": "--plot=notes.txt" });
    let file = json!({ "links": [[1, 2]], "particulars": particulars, "options": options });
    let run = serde_json::from_value(json!({ "nodes": 2, "file": file })).unwrap();
    let script = super::shell_script::text(&run, 0).unwrap();
    assert!(!script.contains(" --plot") && !script.contains('\u{3}'), "{script}");
}
