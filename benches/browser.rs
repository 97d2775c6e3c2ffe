//! Headless Chromium, driven by chromedriver over the WebDriver protocol.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::report::Outcome;

const TIMEOUT_SECONDS: u64 = 120;
const FLAGS: [&str; 7] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--window-size=1366,900",
];

/// A browser, which closes when dropped.
pub(crate) struct Browser {
    driver: Child,
    /// The URL of the WebDriver session.
    session: String,
}

impl Browser {
    pub(crate) fn start() -> Outcome<Self> {
        let mut command = Command::new("chromedriver");
        command.arg("--port=0").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut browser = Self { driver: command.spawn()?, session: String::new() };
        let stdout = BufReader::new(browser.driver.stdout.as_mut().ok_or("no stdout")?);
        let port = stdout.lines().map_while(Result::ok).find_map(|line| {
            line.split_once("successfully on port ")?.1.trim_end_matches('.').parse::<u16>().ok()
        });
        let url = format!("http://127.0.0.1:{}/session", port.ok_or("chromedriver did not start")?);
        let options = json!({ "alwaysMatch": { "goog:chromeOptions": { "args": FLAGS } } });
        let session = post(&url, &json!({ "capabilities": options }))?;
        browser.session = format!("{url}/{}", session["sessionId"].as_str().ok_or("no session")?);
        Ok(browser)
    }

    pub(crate) fn open(&self, url: &str) -> Outcome<()> {
        post(&format!("{}/url", self.session), &json!({ "url": url })).map(drop)
    }

    /// Runs the body of an asynchronous function in the page, and returns its result.
    pub(crate) fn eval(&self, body: &str) -> Outcome<Value> {
        let script = format!("return (async () => {{ {body} }})()");
        post(&format!("{}/execute/sync", self.session), &json!({ "script": script, "args": [] }))
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // If this fails, the browser exits with its driver.
        let _ = minreq::delete(&self.session).with_timeout(TIMEOUT_SECONDS).send();
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}

fn post(url: &str, body: &Value) -> Outcome<Value> {
    let response =
        minreq::post(url).with_body(body.to_string()).with_timeout(TIMEOUT_SECONDS).send()?;
    let mut answer: Value = serde_json::from_str(response.as_str()?)?;
    match response.status_code {
        200 => Ok(answer["value"].take()),
        _ => Err(format!("the browser failed: {}", answer["value"]["message"]).into()),
    }
}
