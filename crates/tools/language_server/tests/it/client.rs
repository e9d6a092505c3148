//! A minimal client for a server that runs in a thread.

use std::io::{self, BufReader, PipeReader, PipeWriter, Write as _};
use std::sync::LazyLock;
use std::thread::JoinHandle;

use component::Registration;
use language_server::{Exit, Options};
use lsp_server::{Message, Notification, Request, ResponseError};
use serde_json::{Value, json};
use syntax::Stability;

/// Marks the position of the cursor in a test's text.
const CURSOR: char = '‸';

/// The components that the tests refer to.
pub const COMPONENTS: &str = r#"
prometheus.remote_write "main" { endpoint { url = "http://mimir/api/v1/push" } }
loki.write "main" { endpoint { url = "http://loki/loki/api/v1/push" } }
discovery.kubernetes "pods" { role = "pod" }
local.file "token" { filename = "/run/token" }
"#;

pub fn options() -> Options {
    static FAMILIES: LazyLock<Vec<&[Registration]>> = LazyLock::new(|| {
        vec![
            discovery_components::COMPONENTS,
            local_components::COMPONENTS,
            loki_components::COMPONENTS,
            prometheus_components::COMPONENTS,
        ]
    });
    Options { families: &FAMILIES, stability: Stability::Experimental, version: "1.2.3" }
}

pub struct Client {
    /// The URI of the document that the other methods use.
    pub uri: String,
    version: i32,
    to_server: PipeWriter,
    from_server: BufReader<PipeReader>,
    server: JoinHandle<io::Result<Exit>>,
}

impl Client {
    /// Starts a server without initializing it.
    pub fn connect() -> Self {
        let (input, to_server) = io::pipe().unwrap();
        let (from_server, output) = io::pipe().unwrap();
        let server = std::thread::spawn(move || language_server::serve(input, output, options()));

        let from_server = BufReader::new(from_server);
        Self { uri: "untitled:config".to_owned(), version: 0, to_server, from_server, server }
    }

    pub fn start() -> Self {
        let mut client = Self::connect();
        let completion = json!({ "completionItem": { "snippetSupport": true } });
        client
            .request(
                "initialize",
                json!({ "capabilities": { "textDocument": { "completion": completion } } }),
            )
            .unwrap();
        client
    }

    pub fn send_bytes(&mut self, bytes: &[u8]) {
        self.to_server.write_all(bytes).unwrap();
    }

    pub fn notify(&mut self, method: &str, params: Value) {
        Message::from(Notification::new(method.to_owned(), params)).write(&mut self.to_server).unwrap();
    }

    pub fn request(&mut self, method: &str, params: Value) -> Result<Value, ResponseError> {
        Message::from(Request::new(1.into(), method.to_owned(), params)).write(&mut self.to_server).unwrap();
        loop {
            if let Message::Response(response) = self.receive() {
                return response.response_result;
            }
        }
    }

    /// Returns the parameters of the next notification with this method.
    pub fn notification(&mut self, method: &str) -> Value {
        loop {
            match self.receive() {
                Message::Notification(notification) if notification.method == method => {
                    return notification.params;
                }
                _ => {}
            }
        }
    }

    fn receive(&mut self) -> Message {
        Message::read(&mut self.from_server).unwrap().expect("the server has stopped")
    }

    /// Replaces the text of the document, and returns its diagnostics.
    pub fn edit(&mut self, text: &str) -> Vec<Value> {
        self.version += 1;
        let document =
            json!({ "uri": self.uri, "languageId": "alloy", "version": self.version, "text": text });
        match self.version {
            1 => self.notify("textDocument/didOpen", json!({ "textDocument": document })),
            _ => {
                let params = json!({ "textDocument": document, "contentChanges": [{ "text": text }] });
                self.notify("textDocument/didChange", params);
            }
        }
        self.diagnostics()
    }

    /// Waits for the diagnostics of the current text.
    pub fn diagnostics(&mut self) -> Vec<Value> {
        loop {
            let published = self.notification("textDocument/publishDiagnostics");
            if published["version"] == self.version {
                return published["diagnostics"].as_array().unwrap().clone();
            }
        }
    }

    /// Replaces the text of the document, and sends a request for the position of the [`CURSOR`] in it.
    pub fn request_at(&mut self, method: &str, marked: &str) -> Value {
        let (before, after) = marked.split_once(CURSOR).unwrap();
        self.edit(&format!("{before}{after}"));

        let line = before.rsplit('\n').next().unwrap();
        let position =
            json!({ "line": before.matches('\n').count(), "character": line.encode_utf16().count() });
        let params = json!({
            "textDocument": { "uri": self.uri },
            "position": position,
            "range": { "start": position, "end": position },
            "context": { "diagnostics": [], "triggerKind": 1 },
            "options": { "tabSize": 4, "insertSpaces": false },
        });
        self.request(&format!("textDocument/{method}"), params).unwrap()
    }

    /// Closes the connection, and returns the server's result.
    pub fn disconnect(self) -> io::Result<Exit> {
        drop(self.to_server);
        self.server.join().unwrap()
    }
}

/// Returns a range on one line.
pub fn range(line: u32, start: u32, end: u32) -> Value {
    json!({ "start": { "line": line, "character": start }, "end": { "line": line, "character": end } })
}
