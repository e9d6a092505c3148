//! Shared helpers for discovery tests, including a mock service.

use serde_json::Value;
use syntax::Block;
use testkit::server::{Server, answer};

use crate::polled::Answered;

/// Decodes arguments from configuration text.
pub fn arguments<T: Block>(text: &str) -> T {
    syntax::decode_str(text, &syntax::Scope::new()).unwrap_or_else(|error| panic!("{error}"))
}

/// Starts a mock service that maps each path and query to a JSON response. Null produces a 404.
pub async fn served(answers: impl Fn(&str) -> Value + Send + Sync + 'static) -> Server {
    Server::start(move |request| {
        let path = request.uri().path_and_query().map_or("", |path| path.as_str());
        match answers(path) {
            Value::Null => answer(404, "not found"),
            found => answer(200, found.to_string()),
        }
    })
    .await
}

/// Formats each target as one line.
pub fn shown(found: Answered) -> Vec<String> {
    let targets = found.unwrap_or_else(|error| panic!("{error}"));
    targets.iter().map(|target| target.0.to_string()).collect()
}
