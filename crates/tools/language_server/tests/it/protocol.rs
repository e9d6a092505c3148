//! Tests the life cycle of a session, and invalid input.

use language_server::Exit;
use lsp_server::ErrorCode;
use serde_json::{Value, json};

use crate::client::Client;

fn error_code(client: &mut Client, method: &str) -> i32 {
    client.request(method, json!({})).unwrap_err().code
}

#[test]
fn invalid_requests_get_errors_and_shutdown_is_orderly() {
    let mut client = Client::connect();
    assert_eq!(error_code(&mut client, "textDocument/hover"), ErrorCode::ServerNotInitialized as i32);

    client.request("initialize", json!({})).unwrap();
    assert_eq!(error_code(&mut client, "textDocument/hover"), ErrorCode::InvalidParams as i32);
    assert_eq!(error_code(&mut client, "textDocument/rename"), ErrorCode::MethodNotFound as i32);

    client.request("shutdown", Value::Null).unwrap();
    assert_eq!(error_code(&mut client, "textDocument/hover"), ErrorCode::InvalidRequest as i32);
    client.notify("exit", Value::Null);
    assert_eq!(client.disconnect().unwrap(), Exit::Orderly);
}

#[test]
fn closed_input_ends_the_server() {
    assert_eq!(Client::start().disconnect().unwrap(), Exit::Abrupt);
}

#[test]
fn input_without_headers_is_an_error_that_does_not_quote_it() {
    let mut client = Client::connect();
    client.send_bytes(b"password = \"hunter2\"\n");

    let error = client.disconnect().unwrap_err().to_string();
    assert!(error.contains("Content-Length") && !error.contains("hunter2"), "{error}");
}

#[test]
fn unreadable_message_is_skipped_and_outdated_text_is_not_formatted() {
    let mut client = Client::start();
    for content in [b"{".to_vec(), vec![b' '; 17 << 20]] {
        assert_eq!(client.edit("logging {level=5}").len(), 1);

        client.send_bytes(format!("Content-Length: {}\r\n\r\n", content.len()).as_bytes());
        client.send_bytes(&content);
        client.notification("window/showMessage");

        let options = json!({ "tabSize": 4, "insertSpaces": false });
        let params = json!({ "textDocument": { "uri": client.uri }, "options": options });
        assert_eq!(client.request("textDocument/formatting", params).unwrap(), Value::Null);
    }
}

#[test]
fn oversized_document_is_not_checked() {
    let diagnostics = Client::start().edit(&"@".repeat(3 << 20));
    assert_eq!(diagnostics.len(), 1);
    assert!(diagnostics[0]["message"].as_str().unwrap().contains("not checked"));
}

#[test]
fn every_feature_responds_after_every_keystroke() {
    let text = "declare \"é\" {\r\n\targument \"to\" { }\r\n\tloki.process \"p\" {\r\n\t\tforward_to = \
                [argument.to.value] // 😀\r\n\t\tstage.labels { values = { a = sys.env(`A`) } }\r\n\t}\r\n}";

    let mut client = Client::start();
    for (end, _) in text.char_indices() {
        for method in ["completion", "hover", "definition", "codeAction", "formatting"] {
            // A failed request or a panic of the server fails the test.
            client.request_at(method, &format!("{}‸", &text[..end]));
        }
    }
    assert_eq!(client.disconnect().unwrap(), Exit::Abrupt);
}
