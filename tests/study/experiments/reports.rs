//! The text of an experiment's reports.

use super::{assert_mentions, read, write};
use crate::harness::Lab;

#[test]
fn user_text_is_escaped() {
    let lab = Lab::new();
    // HTML, Markdown, a terminal escape sequence and a text direction override, written with TOML's
    // escapes. It serves as the title, the description, and the name of the topology file below.
    let hostile = r"<img src=x onerror=y> [a](b) *c* | \u001b[2J \u202e";
    write(&lab, "<img src=x onerror=y> [a](b) *c* | \u{1b}[2J \u{202e}", "1 2\n2 3\n3 1\n");
    let text = format!(
        "title = \"{hostile}\\n# two\"\nabout = \"{hostile}\\n# two\\n- three\"\n\
         topology = [\"file:{hostile}\", \"circular -n 4\"]\nseeds = 2\n"
    );
    let expect =
        format!("[[expect]]\nfigure = \"coverage\"\nat-least = 0\nsource = \"{hostile}\"\n");
    for (out, text) in [("plain", text.clone()), ("expecting", text + &expect)] {
        write(&lab, "a.toml", &text);
        let terminal = lab.ok(&format!("run-experiment a.toml --out {out}"));
        let [markdown, page] = ["md", "html"].map(|it| read(&lab, &format!("{out}/report.{it}")));
        for text in [&terminal, &markdown, &page] {
            assert!(text.contains("onerror") && !text.contains(['\u{1b}', '\u{202e}']), "{text}");
        }
        assert!(!page.contains("<img"), "{page}");
        for markup in ["<", "[a]", " *c", "* | ", "\n# ", "\n- "] {
            assert!(!markdown.contains(markup), "{markup:?} in {markdown}");
        }
    }
}

/// Under loss, a message *dies out* if it is lost before it gets far from its origin. Reports must
/// explain how that enters the predicted coverage.
#[test]
fn reports_mention_early_die_outs() {
    let lab = Lab::new();
    let text =
        "topology = \"random 3\"\nnum-nodes = 200\nloss = \"20%\"\nrepair = \"off\"\nseeds = 2\n";
    write(&lab, "a.toml", text);
    let terminal = lab.ok("run-experiment a.toml --out out");
    for text in [terminal, read(&lab, "out/report.md"), read(&lab, "out/report.html")] {
        // Theory predicts that one message in 64 (1.56 %) dies out, and that the others reach 63 of
        // every 64 nodes (98.44 %). Together, that gives a coverage of 96.90 %.
        assert_mentions(&text, &["96.90 %", "die-outs", "1.56 %", "98.44 %"]);
    }
    write(&lab, "b.toml", &text.replace("20%", "0%"));
    assert!(!lab.ok("run-experiment b.toml").contains("die-outs"));
}

/// Only the cases without loss have a time to 100 %.
#[test]
fn metric_at_one_axis_value_has_no_chart() {
    let lab = Lab::new();
    let text = "topology = ['line', 'star']\nnum-nodes = 30\nloss = ['0%', '40%', '50%']";
    write(&lab, "a.toml", &format!("{text}\nrepair = 'off'\nseeds = 2"));
    lab.ok("run-experiment a.toml --out out");
    let page = read(&lab, "out/report.html");
    assert!(page.contains("Coverage by loss") && !page.contains("100 % by loss"));
}

#[test]
fn mixed_units_and_off_values_have_a_chart() {
    for (key, values, mention) in [
        ("size", "['100B', '1kB', '10kB']\nuplink = '10Mbit'", "size (B)"),
        ("jitter", "['0ms', '5ms', '10ms']", "jitter (ms)"),
        ("jitter", "[false, '500us', '10ms']", "jitter (us)"),
        ("delay", "[0, false, '0.1s']", "delay (ms)"),
        ("batch", "['off', '5ms', '0.1s']\nmessages = 5", "batch (ms)"),
        ("loss", "[false, 0.2, '40%']", "loss (%)"),
        ("uplink", "['500kbit', '1Mbit', 'unlimited']\nsize = '10kB'", "uplink is unlimited"),
    ] {
        let lab = Lab::new();
        write(&lab, "a.toml", &format!("num-nodes = 10\nseeds = 2\n{key} = {values}"));
        lab.ok("run-experiment a.toml --out out");
        assert_mentions(&read(&lab, "out/report.html"), &[&format!("100 % by {key}"), mention]);
    }
}

#[test]
#[ignore = "slow"]
fn people_see_only_the_parameters_that_differ() {
    let lab = Lab::new();
    let strategies =
        ["mongering:mode=push,feedback=no,k=20", "mongering:mode=pull,feedback=no,k=20"];
    let file =
        format!("strategy = {strategies:?}\nnum-nodes = 16\nloss = [\"0%\", \"9%\"]\nseeds = 2\n");
    write(&lab, "study.toml", &file);

    let text = lab.ok("run-experiment study.toml --out out");
    for shown in [text, read(&lab, "out/report.md"), read(&lab, "out/report.html")] {
        assert_eq!(shown.matches("k=20").count(), 1, "{shown}");
        assert_mentions(&shown, &["mongering:mode=push", "mongering:mode=pull"]);
    }
    for data in ["out/runs.csv", "out/results.json"] {
        assert_mentions(&read(&lab, data), &strategies);
    }
}
