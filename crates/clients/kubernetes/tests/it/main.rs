//! Tests of watches, credentials and targets against the mock API server.

#![allow(clippy::unwrap_used, clippy::expect_used)] // tests fail by panicking

mod access;
mod changes;
mod http2;
mod pod_churn;
mod targets;
mod watches;

use kubernetes::{Access, Query, View, Watches};
use net::HttpClientConfig;
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;

/// Returns access to the server without credentials.
fn access(server: &ApiServer) -> Access {
    Access::Server { url: server.url().parse().unwrap(), client: Box::new(HttpClientConfig::default()) }
}

fn view<O: kubernetes::object::Object>(server: &ApiServer) -> View<O> {
    Watches::shared().view(&access(server), Query::default())
}

fn pod(name: &str, label: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "a", "labels": {"x": label}}})
}
