//! Parses request paths and queries.

use http::{HeaderMap, Uri, header};

use super::kinds::Kind;

/// The parameters of a list or watch.
#[derive(Clone, Debug, Default)]
pub(super) struct Query {
    pub is_watch: bool,
    pub labels: String,
    pub fields: String,
    pub limit: usize,
    pub continue_token: String,
    pub resource_version: String,
    pub initial_events: bool,
    pub bookmarks: bool,
    pub timeout_seconds: Option<u64>,
    pub only_metadata: bool,
}

impl Query {
    pub fn new(uri: &Uri, headers: &HeaderMap) -> Self {
        let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
        let mut query =
            Self { only_metadata: accept.contains("as=PartialObjectMetadata"), ..Self::default() };
        for (name, value) in url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
            let is_true = matches!(&*value, "1" | "true");
            match &*name {
                "watch" => query.is_watch = is_true,
                "labelSelector" => query.labels = value.into_owned(),
                "fieldSelector" => query.fields = value.into_owned(),
                "limit" => query.limit = value.parse().unwrap_or(0),
                "continue" => query.continue_token = value.into_owned(),
                "resourceVersion" => query.resource_version = value.into_owned(),
                "sendInitialEvents" => query.initial_events = is_true,
                "allowWatchBookmarks" => query.bookmarks = is_true,
                "timeoutSeconds" => query.timeout_seconds = value.parse().ok(),
                _ => {}
            }
        }
        query
    }

    /// Whether `lines` contains an error event, which ends the watch.
    pub fn contains_error_event(&self, lines: &[u8]) -> bool {
        lines.windows(14).any(|text| text == b"\"type\":\"ERROR\"")
    }
}

/// The parts of a resource path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    pub subresource: String,
}

impl Path {
    /// Parses a path such as `/api/v1/namespaces/a/pods/b` or `/apis/apps/v1/deployments`.
    pub fn new(path: &str, kinds: &[Kind]) -> Option<Self> {
        let mut parts = path.trim_matches('/').split('/');
        let group = match parts.next()? {
            "api" => "",
            "apis" => parts.next()?,
            _ => return None,
        };
        let version = parts.next()?;
        let rest: Vec<&str> = parts.collect();
        let (namespace, rest) = match &rest[..] {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            rest => ("", rest),
        };
        let (resource, rest) = rest.split_first()?;
        let is_match =
            |kind: &&Kind| kind.group == group && kind.version == version && kind.resource == **resource;
        let segment = |index: usize| rest.get(index).copied().unwrap_or_default().to_owned();
        Some(Self {
            kind: kinds.iter().find(is_match)?.clone(),
            namespace: namespace.to_owned(),
            name: segment(0),
            subresource: segment(1),
        })
    }
}
