//! The interactive page: how smoothly the offline playground runs, and what an open page costs a
//! real network.

use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};
use std::time::Duration;
use std::{fs, path};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::json;

use super::latency::{ORIGINS, SENDS, pause, send_in_turn};
use crate::browser::Browser;
use crate::environment::{REST, Site};
use crate::gossip_network::{self, Ours};
use crate::load::{self, Network, RANDOM};
use crate::report::{MESSAGES_PER_SECOND, Outcome, Report, Rounds};

/// What `scripts/playground` writes.
const FILE: &str = "target/playground.html";
const LIVE_NODES: u32 = 32;
/// More messages per second than the nodes carry, and for how long they are offered.
const STREAM: (f64, Duration) = (1e6, Duration::from_secs(3));

/// Functions for the scripts below. `seek` returns once the page has drawn that time.
const HELPERS: &str = "
    const get = (id) => document.getElementById(id);
    const frame = () => new Promise(requestAnimationFrame);
    const until = async (isDone) => { while (!isDone()) await frame(); await frame(); };
    const seek = (ms) => {
        get('seek').value = get('seek').max = ms;
        get('seek').dispatchEvent(new Event('input'));
        return until(() => get('time').textContent === `${(ms / 1000).toFixed(3)} s`);
    };
    const timed = async (work) => { const began = performance.now(); await work(); return performance.now() - began; };
    await until(() => document.querySelector('.node.up'));";

/// Each measurement's name, its unit, and a script that returns its samples.
const SCRIPTS: [(&str, &str, &str); 3] = [
    (
        "frame",
        "ms",
        "await seek(2000); get('play').click();
         const times = [];
         while (get('seek').valueAsNumber < 4000) times.push(await timed(frame));
         return [times.reduce((sum, time) => sum + time) / times.length];",
    ),
    (
        "step-back",
        "ms",
        "await seek(31000);
         const times = [];
         for (let step = 0; step < 10; step++) {
             const before = get('time').textContent;
             times.push(await timed(() => { get('previous').click(); return until(() => get('time').textContent !== before); }));
         }
         return times;",
    ),
    (
        "fork",
        "ms",
        "await seek(31000);
         const before = location.hash;
         return [await timed(() => { get('send').click(); return until(() => location.hash !== before); })];",
    ),
];

pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    let wants = |name: &&str| site.options.wants_slow(&format!("page/{name}"));
    if !["file", "frame", "step-back", "fork", "live"].iter().any(wants) {
        return Ok(());
    }
    let (Ok(file), Ok(browser)) = (fs::metadata(FILE), Browser::start()) else {
        eprintln!("page: skipped; it needs chromedriver, and the file of scripts/playground");
        return Ok(());
    };
    if wants(&"file") {
        report.add("page/file".into(), "MB", vec![vec![file.len() as f64 / 1e6]], Rounds::new());
    }
    for (name, unit, script) in SCRIPTS.into_iter().filter(|(name, ..)| wants(name)) {
        let mut rounds = Rounds::new();
        for _ in 0..site.options.rounds_or(3, 1) {
            browser.open("about:blank")?;
            browser.open(&playground_url()?)?;
            rounds.push(serde_json::from_value(browser.eval(&format!("{HELPERS} {script}"))?)?);
        }
        report.add(format!("page/{name}"), unit, rounds, Rounds::new());
    }
    if wants(&"live") { live(site, report, &browser) } else { Ok(()) }
}

/// A run of 128 nodes with a message every half second, so that one is always spreading.
fn playground_url() -> Outcome<String> {
    let send =
        |index: u32| json!({ "at-ms": 500 * index, "do": "send", "node": index, "text": "fig" });
    let runs = json!([{ "nodes": 128, "actions": (1..=62).map(send).collect::<Vec<_>>() }]);
    let link = BASE64_URL_SAFE_NO_PAD.encode(runs.to_string());
    Ok(format!("file://{}#v1.{link}", path::absolute(FILE)?.display()))
}

/// Measures new networks in turn: with `open-network` and a browser, with only the command, and
/// with neither, which is the reference.
fn live(site: &Site, report: &mut Report, browser: &Browser) -> Outcome<()> {
    let (mut times, mut rates) = ([const { Rounds::new() }; 3], [const { Rounds::new() }; 3]);
    for _ in 0..site.options.rounds_or(5, 1) {
        for (case, (is_served, is_shown)) in
            [(true, true), (true, false), (false, false)].into_iter().enumerate()
        {
            let mut network = Ours::start(site, RANDOM, LIVE_NODES)?;
            let server = is_served.then(|| Server::start(site)).transpose()?;
            if let Some(server) = server.as_ref().filter(|_| is_shown) {
                browser.open(&server.url)?;
                browser.eval(HELPERS)?;
            }
            site.sleep(REST)?;
            send_in_turn(site, &mut [&mut network], ORIGINS, 2 * SENDS, pause(LIVE_NODES))?;
            times[case].push(network.times_to_all(ORIGINS)?);
            let (accepted, seconds, _) = load::offer(site, &mut network, 1, STREAM.0, STREAM.1)?;
            rates[case].push(vec![accepted as f64 / seconds]);
            browser.open("about:blank")?;
        }
    }
    for (name, unit, [shown, served, plain]) in
        [("latency", "ms", times), ("stream", MESSAGES_PER_SECOND, rates)]
    {
        report.add(format!("page/live/{name}/browser"), unit, shown, plain.clone());
        report.add(format!("page/live/{name}/command"), unit, served, plain);
    }
    Ok(())
}

/// A running `open-network`, which is killed when dropped.
struct Server {
    child: Child,
    url: String,
}

impl Server {
    fn start(site: &Site) -> Outcome<Self> {
        let mut command = gossip_network::command(site, "open-network --no-browser -q");
        let mut server =
            Self { child: command.stdout(Stdio::piped()).spawn()?, url: String::new() };
        let mut line = String::new();
        BufReader::new(server.child.stdout.as_mut().ok_or("no stdout")?).read_line(&mut line)?;
        server.url = line.split_whitespace().last().ok_or("open-network failed")?.into();
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
