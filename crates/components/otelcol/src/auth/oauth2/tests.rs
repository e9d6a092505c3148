//! Tests of the requests that a token server on loopback receives.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{RSA_PKCS1_2048_8192_SHA512, RsaKeyPair, UnparsedPublicKey};
use serde_json::{Value as Json, json};
use testkit::server::{Server, build_response};

use super::*;

const KEY_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/net/src/auth/google/test_key.pem");

/// Sends two requests with these arguments. Returns the token URL and the form that the server received.
async fn request_token(arguments: &str) -> (String, Vec<(String, String)>) {
    let server = Server::start(|_| build_response(200, r#"{"access_token":"t","expires_in":60}"#)).await;
    let url = server.url("/token");
    let source = format!("client_id = \"shop\"\ntoken_url = {url:?}\n{arguments}");
    let config = OAuth2::client(&syntax::decode_str(&source, &syntax::Scope::new()).unwrap()).unwrap();
    let client = net::Client::new(&config.http, net::ClientOptions::default()).unwrap();
    for _ in 0..2 {
        client.send(http::Request::get(server.url("/")).body(Default::default()).unwrap()).await.unwrap();
    }
    let requests = server.take();
    assert_eq!(requests.len(), 3, "a token with a lifetime below expiry_buffer must also be cached");
    assert_eq!(requests[2].headers()["authorization"], "Bearer t");
    (url, url::form_urlencoded::parse(requests[0].body()).into_owned().collect())
}

#[tokio::test]
async fn jwt_assertion_is_signed_and_exchanged_for_token() {
    let (url, form) = request_token(&format!(
        "grant_type = {JWT_BEARER:?}\nclient_certificate_key_file = {KEY_FILE:?}\nclient_certificate_key_id = \"k\"\n\
         signature_algorithm = \"RS512\"\nscopes = [\"a\", \"b\"]\nclaims = {{sub = \"other\", more = {{list = [1, true]}}}}"
    ))
    .await;
    let form = BTreeMap::from_iter(form);
    assert_eq!(Vec::from_iter(form.keys()), ["assertion", "grant_type", "scope"]);
    assert_eq!((&*form["grant_type"], &*form["scope"]), (JWT_BEARER, "a b"));
    let decoded = |text: &str| URL_SAFE_NO_PAD.decode(text).unwrap();
    let (signed, signature) = form["assertion"].rsplit_once('.').unwrap();
    let pem = std::fs::read_to_string(KEY_FILE).unwrap();
    let der: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    let key =
        RsaKeyPair::from_pkcs8(&base64::engine::general_purpose::STANDARD.decode(der).unwrap()).unwrap();
    UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA512, key.public())
        .verify(signed.as_bytes(), &decoded(signature))
        .unwrap();
    let parts: Vec<Json> =
        signed.split('.').map(|part| serde_json::from_slice(&decoded(part)).unwrap()).collect();
    assert_eq!(parts[0], json!({"alg": "RS512", "kid": "k", "typ": "JWT"}));
    let (issued, id) = (parts[1]["iat"].as_i64().unwrap(), parts[1]["jti"].as_str().unwrap());
    let claims = json!({
        "iss": "shop", "sub": "other", "aud": url, "scope": "a b", "more": {"list": [1, true]},
        "iat": issued, "exp": issued + 1800, "jti": id,
    });
    assert_eq!(parts[1], claims);
}

#[tokio::test]
async fn endpoint_params_allow_multiple_values_and_override_grant() {
    let (_, form) =
        request_token("client_secret = \"s\"\nendpoint_params = {grant_type = [\"x\"], to = [\"a\", \"b\"]}")
            .await;
    let form: Vec<String> = form.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(form, ["grant_type=x", "to=a", "to=b"]);
}
