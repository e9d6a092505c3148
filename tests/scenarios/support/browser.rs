//! Controls Debian's Chromium over a pair of pipes, without a driver or a port
//! (<https://chromedevtools.github.io/devtools-protocol/>).

use std::collections::VecDeque;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::PATIENCE;

/// Window widths: a phone, a laptop at 200% zoom, the narrowest layout with tables, a laptop, the narrowest
/// layout with two columns, and a large screen.
const WIDTHS: [u32; 6] = [360, 720, 800, 1440, 1920, 2560];
/// A script that finds an element overflowing the window or its column, or null.
const TOO_WIDE: &str = "(document.documentElement.scrollWidth > innerWidth ? document.body : \
    [...document.querySelectorAll('.split > div')].find(half => half.scrollWidth > half.clientWidth + 1))?.innerText ?? null";

/// A headless browser window, closed on drop.
pub struct Browser {
    process: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    session: Value,
    number: u64,
    /// Errors and content security policy violations reported by the page.
    pub complaints: VecDeque<String>,
    /// Its profile and everything else that it writes.
    _folder: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser, or returns `None` if Chromium is not installed.
    pub async fn start() -> Option<Self> {
        let folder = tempfile::tempdir().unwrap();
        // Chromium expects its pipes on descriptors 3 and 4.
        let script = "exec chromium \"$@\" 3<&0 4>&1 </dev/null";
        let mut command = Command::new("sh");
        command.args(["-c", script, "sh", "--headless", "--remote-debugging-pipe", "--no-sandbox"]);
        command.args([
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-first-run",
            "--disable-component-update",
            "--hide-scrollbars",
        ]);
        command.arg(format!("--user-data-dir={}", folder.path().display())).env("HOME", folder.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
        let mut process = command.spawn().unwrap();
        let (to, from) = (process.stdin.take().unwrap(), BufReader::new(process.stdout.take().unwrap()));
        let (session, complaints) = (Value::Null, VecDeque::new());
        let mut browser = Self { process, to, from, session, number: 0, complaints, _folder: folder };
        let target = browser.try_ask("Target.createTarget", json!({ "url": "about:blank" })).await;
        let Some(target) = target else {
            let ended = browser.process.wait().await.unwrap();
            assert_eq!(ended.code(), Some(127), "chromium is installed but failed to start");
            eprintln!("SKIPPED: chromium is not installed; install the Debian package chromium");
            return None;
        };
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        browser.session = browser.ask("Target.attachToTarget", attach).await["sessionId"].clone();
        for domain in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.ask(domain, json!({})).await;
        }
        Some(browser)
    }

    /// Calls a DevTools protocol method.
    pub async fn ask(&mut self, method: &str, parameters: Value) -> Value {
        self.try_ask(method, parameters).await.unwrap_or_else(|| panic!("the browser exited during {method}"))
    }

    async fn try_ask(&mut self, method: &str, parameters: Value) -> Option<Value> {
        self.number += 1;
        let mut request = json!({ "id": self.number, "method": method, "params": parameters });
        if !self.session.is_null() {
            request["sessionId"] = self.session.clone();
        }
        let mut bytes = request.to_string().into_bytes();
        bytes.push(0);
        self.to.write_all(&bytes).await.ok()?;
        loop {
            let mut answer = Vec::new();
            let read = tokio::time::timeout(PATIENCE, self.from.read_until(0, &mut answer)).await;
            read.unwrap_or_else(|_| panic!("no response to {method}")).ok()?;
            answer.pop()?;
            let mut answer: Value = serde_json::from_slice(&answer).unwrap();
            if answer["id"] == self.number {
                // Navigation aborts a running script.
                let error = answer["error"]["message"].as_str().unwrap_or_default();
                let is_gone = ["context", "navigated"].iter().any(|what| error.contains(what));
                assert!(answer["error"].is_null() || is_gone, "{method}: {}", answer["error"]);
                return Some(answer["result"].take());
            }
            self.hear(&answer);
        }
    }

    /// Records an error event from the page.
    fn hear(&mut self, event: &Value) {
        let told = &event["params"];
        let complaint = match event["method"].as_str() {
            Some("Runtime.exceptionThrown") => &told["exceptionDetails"],
            Some("Runtime.consoleAPICalled") => &told["args"],
            Some("Log.entryAdded") => &told["entry"],
            _ => return,
        };
        self.complaints.push_back(complaint.to_string());
    }

    /// Evaluates a script in the page and returns its result.
    pub async fn run(&mut self, script: &str) -> Value {
        let parameters = json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        let answer = self.ask("Runtime.evaluate", parameters).await;
        assert!(answer["exceptionDetails"].is_null(), "{script}: {answer}");
        answer["result"]["value"].clone()
    }

    /// Opens a page and waits until it has loaded.
    pub async fn open(&mut self, url: &str) {
        // The previous page may still be loaded when the browser responds.
        self.run("window.isLeft = true").await;
        let answer = self.ask("Page.navigate", json!({ "url": url })).await;
        assert!(answer["errorText"].is_null(), "{url}: {answer}");
        self.until(
            "the page has loaded",
            "!window.isLeft && document.readyState === 'complete' && location.href !== 'about:blank'",
        )
        .await;
    }

    /// Waits until a condition holds in the page.
    pub async fn until(&mut self, what: &str, condition: &str) {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        // The condition may throw during navigation.
        let condition = format!("(() => {{ try {{ return {condition}; }} catch {{ return false; }} }})()");
        while self.run(&condition).await != true {
            if tokio::time::Instant::now() > deadline {
                panic!(
                    "timed out waiting until {what}; page text:\n{}",
                    self.run("document.body.innerText").await
                );
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sets the window width and the preferred colour scheme.
    pub async fn look(&mut self, width: u32, scheme: &str) {
        let size = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        self.ask("Emulation.setDeviceMetricsOverride", size).await;
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.ask("Emulation.setEmulatedMedia", json!({ "features": features })).await;
    }

    /// Opens a page and asserts that it fits every width and reports no errors. Saves screenshots if
    /// `UI_PICTURES` names a directory.
    pub async fn fits(&mut self, url: &str, page: &str) {
        self.open(&format!("{url}{page}")).await;
        for width in WIDTHS {
            for scheme in ["light", "dark"] {
                self.look(width, scheme).await;
                let wide = self.run(TOO_WIDE).await;
                assert!(wide.is_null(), "{page} is wider than {width} pixels: {wide}");
                if let Some(folder) = std::env::var_os("UI_PICTURES") {
                    let name = format!("{width}-{scheme}{}.png", page.replace(['/', '?'], "-"));
                    self.picture(&Path::new(&folder).join(name)).await;
                }
            }
        }
        assert_eq!(self.complaints, [""; 0], "{page}");
    }

    /// Takes a screenshot of the whole page.
    pub async fn picture(&mut self, file: &Path) {
        let whole = "({ x: 0, y: 0, width: innerWidth, height: document.body.offsetHeight, scale: 1 })";
        let asked = json!({ "captureBeyondViewport": true, "clip": self.run(whole).await });
        let picture = self.ask("Page.captureScreenshot", asked).await;
        std::fs::write(file, BASE64_STANDARD.decode(picture["data"].as_str().unwrap()).unwrap()).unwrap();
    }

    /// Presses and releases a key.
    pub async fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, ""),
            "Enter" => (13, "\r"),
            "ArrowLeft" => (37, ""),
            "ArrowRight" => (39, ""),
            other => panic!("unsupported key {other}"),
        };
        for kind in ["keyDown", "keyUp"] {
            let pressed =
                json!({ "type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code, "text": text });
            self.ask("Input.dispatchKeyEvent", pressed).await;
        }
    }

    /// Types text into the focused element.
    pub async fn write(&mut self, text: &str) {
        self.ask("Input.insertText", json!({ "text": text })).await;
    }
}
