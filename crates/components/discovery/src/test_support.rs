//! Shared helpers for discovery tests, including a mock service.

use serde_json::Value;
use syntax::Block;
use testkit::server::{Server, build_response};

use crate::polled::PollResult;

/// Decodes arguments from configuration text.
pub fn arguments<T: Block>(text: &str) -> T {
    syntax::decode_str(text, &syntax::Scope::new()).unwrap_or_else(|error| panic!("{error}"))
}

/// Starts a mock service that maps each path and query to a JSON response. Null produces a 404.
pub async fn mock_service(respond: impl Fn(&str) -> Value + Send + Sync + 'static) -> Server {
    Server::start(move |request| {
        let path = request.uri().path_and_query().map_or("", |path| path.as_str());
        match respond(path) {
            Value::Null => build_response(404, "not found"),
            result => build_response(200, result.to_string()),
        }
    })
    .await
}

/// Formats each target as one line.
pub fn formatted(result: PollResult) -> Vec<String> {
    let targets = result.unwrap_or_else(|error| panic!("{error}"));
    targets.iter().map(|target| target.0.to_string()).collect()
}
