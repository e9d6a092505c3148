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

use crate::TIMEOUT;

/// Window widths: a phone, a laptop at 200% zoom, the narrowest layout with tables, a laptop, the narrowest
/// layout with two columns, and a large screen.
const WIDTHS: [u32; 6] = [360, 720, 800, 1440, 1920, 2560];
/// A script that finds an element overflowing the window or its column, or null.
const FIND_OVERFLOW: &str = "(document.documentElement.scrollWidth > innerWidth ? document.body : \
    [...document.querySelectorAll('.split > div')].find(half => half.scrollWidth > half.clientWidth + 1))?.innerText ?? null";

/// One of the windows of a browser.
pub struct Window(Value);

/// A headless browser window, closed on drop.
pub struct Browser {
    process: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    session: Value,
    next_id: u64,
    /// Errors and content security policy violations reported by the page.
    pub page_errors: VecDeque<String>,
    /// Its profile and everything else that it writes.
    _dir: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser, or returns `None` if Chromium is not installed.
    pub async fn start() -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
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
        command.arg(format!("--user-data-dir={}", dir.path().display())).env("HOME", dir.path());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
        let mut process = command.spawn().unwrap();
        let (stdin, stdout) = (process.stdin.take().unwrap(), BufReader::new(process.stdout.take().unwrap()));
        let (session, page_errors) = (Value::Null, VecDeque::new());
        let mut browser = Self { process, stdin, stdout, session, next_id: 0, page_errors, _dir: dir };
        let target = browser.try_call("Target.createTarget", json!({ "url": "about:blank" })).await;
        let Some(target) = target else {
            let status = browser.process.wait().await.unwrap();
            assert_eq!(status.code(), Some(127), "chromium is installed but failed to start");
            testkit::outcome::missing_prerequisite(
                "Chromium is not installed; run `apt-get install chromium`",
            );
            return None;
        };
        browser.attach(&target).await;
        Some(browser)
    }

    async fn attach(&mut self, target: &Value) {
        let attach = json!({ "targetId": target["targetId"], "flatten": true });
        self.session = self.call("Target.attachToTarget", attach).await["sessionId"].clone();
        for domain in ["Page.enable", "Runtime.enable", "Log.enable"] {
            self.call(domain, json!({})).await;
        }
    }

    /// Opens another visible window, and switches to it. It has connections of its own, because a profile has
    /// only six for each host.
    pub async fn open_window(&mut self) -> Window {
        self.session = Value::Null;
        let context = self.call("Target.createBrowserContext", json!({})).await["browserContextId"].take();
        let window = json!({ "url": "about:blank", "browserContextId": context, "newWindow": true });

        let target = self.call("Target.createTarget", window).await;
        self.attach(&target).await;
        Window(self.session.clone())
    }

    /// Directs further calls to a window.
    pub fn switch_to(&mut self, window: &Window) {
        self.session = window.0.clone();
    }

    /// Clicks the link with this text.
    pub async fn click_link(&mut self, text: &str) {
        self.evaluate(&format!("[...document.links].find(link => link.innerText === '{text}').click()"))
            .await;
    }

    /// Selects an option of the field with this name.
    pub async fn choose(&mut self, name: &str, value: &str) {
        let field = format!("document.querySelector('[name={name}]')");
        self.evaluate(&format!(
            "{field}.value = '{value}'; {field}.dispatchEvent(new Event('input', {{ bubbles: true }}))"
        ))
        .await;
    }

    /// Types text into the field with this name.
    pub async fn type_into(&mut self, name: &str, text: &str) {
        self.evaluate(&format!("document.querySelector('[name={name}]').focus()")).await;
        self.type_text(text).await;
    }

    /// Calls a DevTools protocol method.
    pub async fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.try_call(method, parameters)
            .await
            .unwrap_or_else(|| panic!("the browser exited during {method}"))
    }

    async fn try_call(&mut self, method: &str, parameters: Value) -> Option<Value> {
        self.next_id += 1;
        let mut request = json!({ "id": self.next_id, "method": method, "params": parameters });
        if !self.session.is_null() {
            request["sessionId"] = self.session.clone();
        }
        let mut bytes = request.to_string().into_bytes();
        bytes.push(0);
        self.stdin.write_all(&bytes).await.ok()?;
        loop {
            let mut response = Vec::new();
            let read = tokio::time::timeout(TIMEOUT, self.stdout.read_until(0, &mut response)).await;
            read.unwrap_or_else(|_| panic!("no response to {method}")).ok()?;
            response.pop()?;
            let mut response: Value = serde_json::from_slice(&response).unwrap();
            if response["id"] == self.next_id {
                // Navigation aborts a running script.
                let error = response["error"]["message"].as_str().unwrap_or_default();
                let is_navigation = ["context", "navigated"].iter().any(|needle| error.contains(needle));
                assert!(response["error"].is_null() || is_navigation, "{method}: {}", response["error"]);
                return Some(response["result"].take());
            }
            self.record_event(&response);
        }
    }

    /// Records an error event from the page.
    fn record_event(&mut self, event: &Value) {
        let params = &event["params"];
        let page_error = match event["method"].as_str() {
            Some("Runtime.exceptionThrown") => &params["exceptionDetails"],
            Some("Runtime.consoleAPICalled") => &params["args"],
            Some("Log.entryAdded") => &params["entry"],
            _ => return,
        };
        self.page_errors.push_back(page_error.to_string());
    }

    /// Evaluates a script in the page and returns its result.
    pub async fn evaluate(&mut self, script: &str) -> Value {
        let parameters = json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        let response = self.call("Runtime.evaluate", parameters).await;
        assert!(response["exceptionDetails"].is_null(), "{script}: {response}");
        response["result"]["value"].clone()
    }

    /// Opens a page and waits until it has loaded.
    pub async fn open(&mut self, url: &str) {
        // The previous page may still be loaded when the browser responds.
        self.evaluate("window.isLeft = true").await;
        let response = self.call("Page.navigate", json!({ "url": url })).await;
        assert!(response["errorText"].is_null(), "{url}: {response}");
        self.wait_until(
            "the page has loaded",
            "!window.isLeft && document.readyState === 'complete' && location.href !== 'about:blank'",
        )
        .await;
    }

    /// Waits until a condition holds in the page.
    pub async fn wait_until(&mut self, description: &str, condition: &str) {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        // The condition may throw during navigation.
        let condition = format!("(() => {{ try {{ return {condition}; }} catch {{ return false; }} }})()");
        while self.evaluate(&condition).await != true {
            if tokio::time::Instant::now() > deadline {
                panic!(
                    "timed out waiting until {description}; page text:\n{}",
                    self.evaluate("document.body.innerText").await
                );
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sets the window width and the preferred colour scheme.
    pub async fn set_viewport(&mut self, width: u32, scheme: &str) {
        let size = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", size).await;
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.call("Emulation.setEmulatedMedia", json!({ "features": features })).await;
    }

    /// Opens a page and asserts that it fits every width and reports no errors. Saves screenshots if
    /// `UI_PICTURES` names a directory.
    pub async fn assert_fits(&mut self, url: &str, page: &str) {
        self.open(&format!("{url}{page}")).await;
        for width in WIDTHS {
            for scheme in ["light", "dark"] {
                self.set_viewport(width, scheme).await;
                let overflow = self.evaluate(FIND_OVERFLOW).await;
                assert!(overflow.is_null(), "{page} is wider than {width} pixels: {overflow}");
                let header_height = self.evaluate("document.querySelector('header').offsetHeight").await;
                assert!(header_height.as_u64() < Some(60), "the header of {page} wraps at {width} pixels");
                if let Some(dir) = std::env::var_os("UI_PICTURES") {
                    let name = format!("{width}-{scheme}{}.png", page.replace(['/', '?'], "-"));
                    self.screenshot(&Path::new(&dir).join(name)).await;
                }
            }
        }
        assert_eq!(self.page_errors, [""; 0], "{page}");
    }

    /// Takes a screenshot of the whole page.
    pub async fn screenshot(&mut self, file: &Path) {
        let full_page = "({ x: 0, y: 0, width: innerWidth, height: document.body.offsetHeight, scale: 1 })";
        let params = json!({ "captureBeyondViewport": true, "clip": self.evaluate(full_page).await });
        let screenshot = self.call("Page.captureScreenshot", params).await;
        std::fs::write(file, BASE64_STANDARD.decode(screenshot["data"].as_str().unwrap()).unwrap()).unwrap();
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
            let key_event =
                json!({ "type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code, "text": text });
            self.call("Input.dispatchKeyEvent", key_event).await;
        }
    }

    /// Types text into the focused element.
    pub async fn type_text(&mut self, text: &str) {
        self.call("Input.insertText", json!({ "text": text })).await;
    }
}
