//! Tests `remote.vault` against mock responses from Vault's API documentation.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conformance::RunningComponent;
use serde_json::json;
use syntax::{FromValue as _, Secret};
use testkit::server::{Server, build_response};

fn password(running: &RunningComponent) -> String {
    let data = running.exports.to_object().unwrap().get("data").unwrap().to_object().unwrap();
    Secret::from_value(data.get("password").unwrap()).unwrap().expose().to_owned()
}

/// Starts a mock Vault. Tokens last 3 s and can be renewed once, and the secret changes after each login.
async fn server() -> Server {
    let logins = Arc::new(AtomicU64::new(0));
    Server::start(move |request| {
        let token = request.headers().get("x-vault-token").map(|token| token.to_str().unwrap().to_owned());
        let lease = |token: String| json!({ "auth": { "client_token": token, "lease_duration": 3, "renewable": true } });
        let body = match (request.uri().path(), token.as_deref()) {
            ("/v1/auth/machines/login", None) if request.body().starts_with(b"{\"role_id\":\"me\"") => {
                lease(format!("t{}", logins.fetch_add(1, Ordering::Relaxed) + 1))
            }
            ("/v1/auth/token/renew-self", Some("t1")) => return build_response(403, r#"{"errors":["permission denied"]}"#),
            ("/v1/auth/userpass/login/a%20b%3Fc%25", None) => lease("of a person".to_owned()),
            ("/v1/kv/data/app/db" | "/v1/kv/data/app/the%20%23%201", Some(token)) => {
                json!({ "data": { "data": { "password": format!("of {token}"), "port": 5432 }, "metadata": {} } })
            }
            _ => return build_response(404, r#"{"errors":[]}"#),
        };
        build_response(200, body.to_string())
    })
    .await
}

fn start(server: &Server, path: &str) -> RunningComponent {
    let body = format!(
        "server = {:?}\npath = {path:?}\nclient_options {{\nmax_retries = 0\n}}\n\
         auth.approle {{\nrole_id = \"me\"\nsecret = \"let-me-in\"\nmount_path = \"machines\"\n}}",
        server.url("")
    );
    RunningComponent::start(remote_components::COMPONENTS, "remote.vault", &body).unwrap()
}

#[tokio::test]
async fn failed_renewal_triggers_new_login_and_reread() {
    let server = server().await;
    let mut running = start(&server, "kv/app/db");
    running.next().await;
    assert_eq!(password(&running), "of t1");
    running.next().await;
    assert_eq!(password(&running), "of t2");
    assert!(
        running
            .metrics()
            .lines()
            .any(|line| line.starts_with("remote_vault_auth_total") && line.ends_with(" 2"))
    );
    let missing = start(&server, "kv/app/nothing");
    let message = missing.wait_for_health("unhealthy", "kv/data/app/nothing: 404").await;
    assert!(!message.contains("let-me-in"), "{message}");
}

#[tokio::test]
async fn names_may_contain_any_character() {
    let server = server().await;
    let body = format!(
        "server = {:?}\npath = \"kv/app/the # 1\"\n\
         auth.userpass {{\nusername = \"a b?c%\"\npassword = \"let-me-in\"\n}}",
        server.url("")
    );
    let mut running = RunningComponent::start(remote_components::COMPONENTS, "remote.vault", &body).unwrap();
    running.next().await;
    assert_eq!(password(&running), "of of a person");
}

#[test]
fn exactly_one_auth_block_is_required() {
    let start = |body: &str| {
        let body = format!("server = \"http://h\"\npath = \"a/b\"\n{body}");
        RunningComponent::start(remote_components::COMPONENTS, "remote.vault", &body).err().unwrap()
    };
    assert!(start("").contains("found none"));
    assert!(start("auth.token { token = \"a\" }\nauth.token { token = \"b\" }").contains("found 2"));
}

#[tokio::test]
async fn custom_login_uses_its_own_namespace() {
    let server = server().await;
    let body = format!(
        "server = {:?}\npath = \"kv/app/db\"\nnamespace = \"parent/team\"\n\
         auth.custom {{\npath = \"auth/machines/login\"\nnamespace = \"parent\"\n\
         data = {{ role_id = \"me\" }}\n}}",
        server.url("")
    );
    let mut running = RunningComponent::start(remote_components::COMPONENTS, "remote.vault", &body).unwrap();
    running.next().await;
    let requests = server.take();
    assert_eq!(requests[0].headers()["x-vault-namespace"], "parent");
    assert_eq!(requests[1].headers()["x-vault-namespace"], "parent/team");
}
