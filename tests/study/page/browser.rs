//! Headless Chromium or Firefox, driven over the W3C WebDriver protocol.
//!
//! A [`Browser`] has its own profile, logs its requests and console messages, and is stopped with
//! its driver even if the test fails. Its language is English on every machine.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use crate::harness::{Lines, TEST_TIMEOUT, wait_for};

/// Lets Chromium run as root in a container, without a GPU or background network requests.
const FLAGS: [&str; 11] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-default-apps",
    "--hide-scrollbars",
];

/// WebDriver key codes.
pub(crate) const ARROW_LEFT: &str = "\u{e012}";
pub(crate) const ARROW_RIGHT: &str = "\u{e014}";
pub(crate) const ENTER: &str = "\u{e007}";
pub(crate) const HOME: &str = "\u{e011}";
pub(crate) const END: &str = "\u{e010}";

pub(crate) struct Browser {
    driver: Child,
    output: Lines,
    /// The URL of the WebDriver session.
    session: Option<String>,
    directory: PathBuf,
}

impl Browser {
    pub(crate) fn start(directory: &Path) -> Self {
        let profile = directory.join("profile");
        fs::create_dir_all(&profile).unwrap();
        let mut flags: Vec<String> = FLAGS.iter().map(ToString::to_string).collect();
        flags.push(format!("--user-data-dir={}", profile.display()));
        let capabilities = json!({
            "goog:chromeOptions": { "args": flags },
            "goog:loggingPrefs": { "browser": "ALL", "performance": "ALL" },
        });
        let driver = ("chromedriver", "started successfully on port ");
        let browser = Self::start_with(directory, driver, &capabilities);
        // Leave the start page, and discard the log of its requests.
        browser.go("about:blank");
        browser.fetched();
        browser
    }

    /// Starts any driver, which prints its port after `prefix`. Only Chromium's has logs and
    /// emulates screens.
    pub(crate) fn start_with(
        directory: &Path,
        (program, prefix): (&str, &str),
        capabilities: &Value,
    ) -> Self {
        let mut driver = Command::new(program)
            .arg("--port=0")
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", directory)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| {
                panic!("no {program} ({error}); scripts/test-playground installs it")
            });
        let output = Lines::of(driver.stdout.take().unwrap());
        let mut browser = Self { driver, output, session: None, directory: directory.to_owned() };
        let address = format!("http://127.0.0.1:{}", browser.port(prefix));
        let capabilities = json!({ "capabilities": { "alwaysMatch": capabilities } });
        let session = send_request(minreq::post(format!("{address}/session")), Some(&capabilities));
        let id = session["sessionId"].as_str().unwrap_or_else(|| panic!("no session: {session}"));
        browser.session = Some(format!("{address}/session/{id}"));
        browser
    }

    /// Waits until the driver is ready, and returns the port that it prints.
    fn port(&mut self, prefix: &str) -> u16 {
        let line = self.output.until("the driver's port", |line| line.contains(prefix));
        let (_, port) = line.split_once(prefix).unwrap();
        port.trim_end_matches('.').parse().unwrap()
    }

    /// A directory for the test's files, which is removed with the browser.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Sends a WebDriver command to the session. `endpoint` is relative to the session's URL.
    fn post(&self, endpoint: &str, body: &Value) -> Value {
        send_request(
            minreq::post(format!("{}/{endpoint}", self.session.as_ref().unwrap())),
            Some(body),
        )
    }

    /// Opens a file, and waits until it has loaded.
    pub(crate) fn open(&self, file: &Path) {
        self.open_at(file, "");
    }

    /// Like [`Self::open`], with a URL fragment such as `#60`.
    pub(crate) fn open_at(&self, file: &Path, fragment: &str) {
        self.go(&(url_of(file) + fragment));
    }

    /// Opens an address, and waits until it has loaded.
    pub(crate) fn go(&self, url: &str) {
        self.post("url", &json!({ "url": url }));
    }

    /// Runs a JavaScript function body in the page, and returns its result.
    pub(crate) fn eval(&self, body: &str) -> Value {
        self.post("execute/sync", &json!({ "script": body, "args": [] }))
    }

    /// The text content of an element.
    pub(crate) fn text(&self, id: &str) -> String {
        let text = self.eval(&format!("return document.getElementById('{id}').textContent"));
        text.as_str().unwrap().to_owned()
    }

    /// Presses and releases a key.
    pub(crate) fn press(&self, key: &str) {
        let actions =
            [json!({ "type": "keyDown", "value": key }), json!({ "type": "keyUp", "value": key })];
        self.post(
            "actions",
            &json!({ "actions": [{ "type": "key", "id": "keys", "actions": actions }] }),
        );
    }

    /// Clicks the element with this id, with a real pointer event.
    pub(crate) fn click(&self, id: &str) {
        self.click_on(&format!("#{id}"));
    }

    /// Like [`Self::click`], for a CSS selector.
    pub(crate) fn click_on(&self, selector: &str) {
        self.post(&format!("{}/click", self.find(selector)), &json!({}));
    }

    /// Presses the middle of an element with a `mouse` or by `touch`.
    pub(crate) fn point_at(&self, selector: &str, kind: &str) {
        let origin = self.post("element", &json!({ "using": "css selector", "value": selector }));
        let actions = json!([
            { "type": "pointerMove", "origin": origin, "x": 0, "y": 0, "duration": 0 },
            { "type": "pointerDown", "button": 0 },
            { "type": "pointerUp", "button": 0 },
        ]);
        let pointer = json!({
            "type": "pointer", "id": kind, "parameters": { "pointerType": kind }, "actions": actions,
        });
        self.post("actions", &json!({ "actions": [pointer] }));
    }

    /// Types a text into a field, in place of its contents.
    pub(crate) fn fill(&self, selector: &str, text: &str) {
        // Ctrl-A, then release the modifier.
        let text = format!("\u{e009}a\u{e000}{text}");
        self.post(&format!("{}/value", self.find(selector)), &json!({ "text": text }));
    }

    /// The WebDriver path of the first element that matches.
    fn find(&self, selector: &str) -> String {
        let found = self.post("element", &json!({ "using": "css selector", "value": selector }));
        format!("element/{}", found.as_object().unwrap().values().next().unwrap().as_str().unwrap())
    }

    /// Polls until a JavaScript expression is true in the page.
    #[track_caller]
    pub(crate) fn until(&self, expression: &str) {
        wait_for(expression, || self.eval(&format!("return Boolean({expression})")) == true);
    }

    /// Emulates a screen size, a colour scheme and a reduced-motion preference.
    pub(crate) fn screen(&self, (width, height): (u32, u32), scheme: &str, motion: &str) {
        let metrics =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
        let features = [
            json!({ "name": "prefers-color-scheme", "value": scheme }),
            json!({ "name": "prefers-reduced-motion", "value": motion }),
        ];
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    /// Sends a command of Chromium's own debugging protocol.
    pub(crate) fn devtools(&self, command: &str, parameters: &Value) {
        self.post("goog/cdp/execute", &json!({ "cmd": command, "params": parameters }));
    }

    /// A screenshot in PNG format.
    pub(crate) fn screenshot(&self) -> Vec<u8> {
        let picture = send_request(
            minreq::get(format!("{}/screenshot", self.session.as_ref().unwrap())),
            None,
        );
        BASE64_STANDARD.decode(picture.as_str().unwrap()).unwrap()
    }

    /// The URLs requested since the last call.
    pub(crate) fn fetched(&self) -> Vec<String> {
        let entries = self.post("se/log", &json!({ "type": "performance" }));
        let mut fetched = Vec::new();
        for entry in entries.as_array().unwrap() {
            let message: Value = serde_json::from_str(entry["message"].as_str().unwrap()).unwrap();
            let message = &message["message"];
            if message["method"] == "Network.requestWillBeSent" {
                let url = message["params"]["request"]["url"].as_str().unwrap();
                fetched.push(url.to_owned());
            }
        }
        fetched
    }

    /// The console messages since the last call.
    pub(crate) fn console_messages(&self) -> Vec<String> {
        let entries = self.post("se/log", &json!({ "type": "browser" }));
        entries.as_array().unwrap().iter().map(Value::to_string).collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if let Some(session) = &self.session {
            // Closes the browser. If that fails, it exits with its driver.
            let _ = minreq::delete(session).with_timeout(20).send();
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// The URL of a file, whose name may have any characters.
pub(crate) fn url_of(file: &Path) -> String {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.~".contains(&byte);
    let encoded = file.as_os_str().as_bytes().iter().map(|byte| match is_unreserved(*byte) {
        true => char::from(*byte).to_string(),
        false => format!("%{byte:02X}"),
    });
    format!("file://{}", encoded.collect::<String>())
}

/// Sends a request to the driver, and returns the `value` of its response.
#[track_caller]
fn send_request(request: minreq::Request, body: Option<&Value>) -> Value {
    let request = request.with_timeout(TEST_TIMEOUT.as_secs());
    let request = match body {
        Some(body) => {
            request.with_body(body.to_string()).with_header("Content-Type", "application/json")
        }
        None => request,
    };
    let answer = request.send().unwrap();
    let mut value: Value = serde_json::from_str(answer.as_str().unwrap()).unwrap();
    assert_eq!(answer.status_code, 200, "WebDriver error: {value}");
    value["value"].take()
}
