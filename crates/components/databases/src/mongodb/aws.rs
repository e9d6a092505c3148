//! The messages of `MONGODB-AWS`. The client signs an STS `GetCallerIdentity` request, and the server sends
//! it to AWS.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use component::ClassifiedError;
use http::Request;
use http_body_util::Full;
use net::{ClientOptions, Environment, SigV4Config};

use super::bson::{Bson, Document, doc};
use super::uri::Uri;

const GET_CALLER_IDENTITY: &str = "Action=GetCallerIdentity&Version=2011-06-15";

/// Returns the first message: the client's nonce and the flag for no channel binding.
pub fn client_first(nonce: &[u8]) -> Vec<u8> {
    doc([("r", Bson::Binary(nonce.to_vec())), ("p", Bson::Int(i32::from(b'n')))]).encode()
}

/// Returns the response to the server's first message: the headers that authenticate the STS request.
pub async fn client_final(uri: &Uri, nonce: &[u8], server_first: &[u8]) -> Result<Vec<u8>, ClassifiedError> {
    let server_first = Document::decode(server_first)?;
    let server_nonce = match server_first.get("s") {
        Some(Bson::Binary(bytes)) if bytes.len() == 64 && bytes.starts_with(nonce) => bytes,
        _ => return Err("the server nonce is invalid".into()),
    };
    let host = server_first.text(&["h"]);
    let mut config = SigV4Config {
        region: region(host).ok_or("the server sent an invalid STS host")?.to_owned(),
        access_key: uri.user.clone(),
        secret_key: uri.password.clone(),
        profile: String::new(),
        role_arn: String::new(),
        external_id: String::new(),
        session_name: String::new(),
        tags: Default::default(),
        use_fips_sts_endpoint: false,
        service_name: "sts".to_owned(),
    };
    let request = Request::post(format!("https://{host}/"))
        .header("content-type", "application/x-www-form-urlencoded")
        .header("content-length", GET_CALLER_IDENTITY.len())
        .header("x-mongodb-server-nonce", BASE64_STANDARD.encode(server_nonce))
        .header("x-mongodb-gs2-cb-flag", "n")
        .body(Full::new(Bytes::from(GET_CALLER_IDENTITY)))
        .map_err(|error| error.to_string())?;
    let mut options = ClientOptions::default();
    if let Some(token) = &uri.aws_session_token {
        // `SigV4Config` has no session token, so the signer reads all three values from its environment.
        config.access_key.clear();
        options.environment = Environment::from_pairs([
            ("AWS_ACCESS_KEY_ID", uri.user.as_str()),
            ("AWS_SECRET_ACCESS_KEY", uri.password.expose()),
            ("AWS_SESSION_TOKEN", token.expose()),
        ]);
    }
    let request = net::aws_signed(request, &config, &options).await?;
    let mut message = Document::default();
    for (field, header) in [("a", "authorization"), ("d", "x-amz-date"), ("t", "x-amz-security-token")] {
        if let Some(value) = request.headers().get(header).and_then(|value| value.to_str().ok()) {
            message.0.push((field.to_owned(), value.into()));
        }
    }
    Ok(message.encode())
}

/// Returns the signing region of an STS host, or `None` if the host name is invalid.
fn region(host: &str) -> Option<&str> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    if host.len() > 255 || !host.split('.').all(is_label) {
        return None;
    }
    Some(host.split('.').nth(1).filter(|_| host != "sts.amazonaws.com").unwrap_or("us-east-1"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_region_from_host() {
        assert_eq!(region("sts.amazonaws.com"), Some("us-east-1"));
        assert_eq!(region("sts.eu-west-1.amazonaws.com"), Some("eu-west-1"));
        assert_eq!((region(""), region("a..b"), region("a/b")), (None, None, None));
    }

    #[tokio::test]
    async fn signs_only_a_nonce_that_extends_the_client_nonce() {
        // The keys in the URI bypass the credential chain, so this test makes no request.
        let uri = Uri::parse("mongodb://id:key@a/?authMechanism=MONGODB-AWS").unwrap();
        let server_first = doc([("s", Bson::Binary(vec![1; 64])), ("h", "sts.region.test".into())]).encode();
        let message = Document::decode(&client_final(&uri, &[1; 32], &server_first).await.unwrap()).unwrap();
        let signed = "/region/sts/aws4_request, SignedHeaders=content-length;content-type;host;x-amz-date;\
                      x-mongodb-gs2-cb-flag;x-mongodb-server-nonce,";
        assert!(message.text(&["a"]).contains(signed), "{message:?}");
        assert!(message.get("d").is_some() && message.get("t").is_none());
        assert!(client_final(&uri, &[2; 32], &server_first).await.is_err());
    }

    #[tokio::test]
    async fn sends_the_session_token_of_the_uri() {
        let options = "authMechanism=MONGODB-AWS&authMechanismProperties=AWS_SESSION_TOKEN:a%2Bb";
        let uri = Uri::parse(&format!("mongodb://id:key@a/?{options}")).unwrap();
        let server_first = doc([("s", Bson::Binary(vec![1; 64])), ("h", "sts.region.test".into())]).encode();
        let message = Document::decode(&client_final(&uri, &[1; 32], &server_first).await.unwrap()).unwrap();
        assert!(message.text(&["a"]).contains("Credential=id/"), "{message:?}");
        assert_eq!(message.text(&["t"]), "a+b");
    }
}
