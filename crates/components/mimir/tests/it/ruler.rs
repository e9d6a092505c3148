//! A mock ruler with the Cortex API. It stores rule groups as JSON, which is also valid YAML.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use parking_lot::Mutex;
use serde_json::Value;

pub const UID: &str = "6fa0a6f4-39b5-4f1f-8f3a-0c1d2e3f4a5b";

#[derive(Default)]
struct Rules {
    groups: BTreeMap<(String, String), Value>,
    writes: usize,
    should_reject: bool,
    /// How many further listings fail as they do after an error of the storage.
    failing_listings: usize,
    max_groups: Option<usize>,
    /// The lowest number of groups after any deletion.
    fewest_groups: Option<usize>,
}

type SharedRules = Arc<Mutex<Rules>>;

pub struct Ruler {
    pub url: String,
    rules: SharedRules,
}

impl Ruler {
    pub async fn start() -> Self {
        let rules = SharedRules::default();
        let routes = Router::new()
            .route("/prometheus/config/v1/rules", get(list))
            .route("/prometheus/config/v1/rules/{namespace}", axum::routing::post(set))
            .route("/prometheus/config/v1/rules/{namespace}/{group}", axum::routing::delete(delete))
            .with_state(rules.clone());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        Self { url, rules }
    }

    pub fn put(&self, namespace: &str, group: Value) {
        let key = (namespace.to_owned(), group["name"].as_str().unwrap().to_owned());
        self.rules.lock().groups.insert(key, group);
    }

    /// Returns the group names. A name is prefixed with its namespace if that has no UID part.
    pub fn names(&self) -> Vec<String> {
        let rules = self.rules.lock();
        let mut names: Vec<String> = rules
            .groups
            .keys()
            .map(
                |(namespace, name)| {
                    if namespace.contains('/') { name.clone() } else { format!("{namespace}/{name}") }
                },
            )
            .collect();
        names.sort();
        names
    }

    pub fn group(&self, name: &str) -> Option<Value> {
        let rules = self.rules.lock();
        rules.groups.iter().find(|((_, group), _)| group == name).map(|(_, group)| group.clone())
    }

    pub fn writes(&self) -> usize {
        self.rules.lock().writes
    }

    /// Returns the namespace of each group.
    pub fn namespaces(&self) -> Vec<String> {
        self.rules.lock().groups.keys().map(|(namespace, _)| namespace.clone()).collect()
    }

    pub fn clear(&self) {
        self.rules.lock().groups.clear();
    }

    pub fn limit_groups(&self, max_groups: usize) {
        self.rules.lock().max_groups = Some(max_groups);
    }

    /// Returns the lowest number of groups after any deletion, or `None` if there was no deletion.
    pub fn fewest_groups(&self) -> Option<usize> {
        self.rules.lock().fewest_groups
    }

    pub fn fail_next_listing(&self) {
        self.rules.lock().failing_listings += 1;
    }

    pub fn reject_all(&self, should_reject: bool) {
        self.rules.lock().should_reject = should_reject;
    }
}

type MockResponse = (StatusCode, String);

async fn list(State(rules): State<SharedRules>, headers: HeaderMap) -> MockResponse {
    let mut rules = rules.lock();
    if headers.get("x-scope-orgid").is_none_or(|tenant| tenant != "ops") {
        return (StatusCode::UNAUTHORIZED, "no org id".to_owned());
    }
    if rules.should_reject {
        return (StatusCode::INTERNAL_SERVER_ERROR, "the store is unavailable".to_owned());
    }
    if rules.failing_listings > 0 {
        rules.failing_listings -= 1;
        return (StatusCode::BAD_REQUEST, "the bucket is unavailable".to_owned());
    }
    if rules.groups.is_empty() {
        return (StatusCode::NOT_FOUND, "no rule groups found".to_owned());
    }
    let mut by_namespace: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for ((namespace, _), group) in &rules.groups {
        by_namespace.entry(namespace).or_default().push(group);
    }
    (StatusCode::OK, serde_json::to_string(&by_namespace).unwrap())
}

async fn set(State(rules): State<SharedRules>, Path(namespace): Path<String>, body: String) -> MockResponse {
    let group: Value = serde_json::from_str(&body).unwrap();
    if body.contains("invalid expression") {
        return (StatusCode::BAD_REQUEST, "cannot parse the expression".to_owned());
    }
    let mut rules = rules.lock();
    let actual = rules.groups.len() + 1;
    if let Some(limit) = rules.max_groups.filter(|limit| actual > *limit) {
        let message = format!("per-user rule groups limit (limit: {limit} actual: {actual}) exceeded");
        return (StatusCode::BAD_REQUEST, message);
    }
    rules.writes += 1;
    rules.groups.insert((namespace, group["name"].as_str().unwrap().to_owned()), group);
    (StatusCode::ACCEPTED, String::new())
}

async fn delete(State(rules): State<SharedRules>, Path(key): Path<(String, String)>) -> MockResponse {
    let mut rules = rules.lock();
    if rules.groups.remove(&key).is_none() {
        return (StatusCode::NOT_FOUND, "group does not exist".to_owned());
    }

    let remaining = rules.groups.len();
    rules.fewest_groups = Some(rules.fewest_groups.map_or(remaining, |fewest| fewest.min(remaining)));
    (StatusCode::ACCEPTED, String::new())
}
