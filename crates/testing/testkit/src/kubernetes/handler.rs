//! Handles API discovery, lists, watches and changes to single objects.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, StatusCode, header};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Shared;
use super::kinds::{group_list, resource_list};
use super::logs;
use super::rbac::{AccessRequest, allows};
use super::request::{Path, Query};
use super::response::{ApiError, ApiResponse, json_response, list};
use super::selector::matches_selectors;
use super::store::{Key, resource};
use super::watch::{DEFAULT_WATCH_TIMEOUT, Watch, error_line};

/// Returns the version response. The Python client requires all of these fields.
fn version() -> Value {
    json!({
        "major": "1", "minor": "35", "gitVersion": "v1.35.0", "gitCommit": "", "gitTreeState": "clean",
        "buildDate": "2026-01-01T00:00:00Z", "goVersion": "", "compiler": "", "platform": "linux/amd64",
    })
}

pub(super) fn handle(shared: &Arc<Shared>, parts: &Parts, body: &Bytes) -> Result<ApiResponse, ApiError> {
    let ok_response = |value: &Value| Ok(json_response(StatusCode::OK, value));
    match parts.uri.path().trim_end_matches('/') {
        "/version" => return ok_response(&version()),
        "/api" => return ok_response(&json!({"kind": "APIVersions", "versions": ["v1"]})),
        "/apis" => return ok_response(&group_list(&shared.store.lock().kinds)),
        // The kubelet's endpoint.
        "/pods" => return ok_response(&pods(shared)),
        path => {
            let api_version = path.trim_start_matches("/apis/").trim_start_matches("/api/");
            if let Some(resources) = resource_list(&shared.store.lock().kinds, api_version) {
                return ok_response(&resources);
            }
        }
    }
    let path = Path::new(parts.uri.path(), &shared.store.lock().kinds);
    let path = path
        .ok_or_else(|| ApiError::new(404, "NotFound", "the server could not find the requested resource"))?;
    let query = Query::new(&parts.uri, &parts.headers);
    authorize(shared, parts, &path, &query)?;
    match parts.method {
        Method::GET if path.subresource == "log" => logs::handle(shared, &path, &parts.uri),
        Method::GET if !path.name.is_empty() => get(shared, &path),
        Method::GET if query.is_watch => watch(shared, path, query),
        Method::GET => list_page(shared, &path, &query),
        _ => modify_object(shared, &parts.method, &path, body),
    }
}

fn pods(shared: &Shared) -> Value {
    let store = shared.store.lock();
    let items = store.list("/pods", "", None).map(|(_, pod)| (**pod).clone()).collect();
    list("Pod", "v1", items, json!({}), false)
}

/// Authenticates and authorizes a request against the stored roles. Skipped if no tokens are registered.
fn authorize(shared: &Shared, parts: &Parts, path: &Path, query: &Query) -> Result<(), ApiError> {
    let tokens = shared.tokens.lock();
    if tokens.is_empty() {
        return Ok(());
    }
    let authorization = parts.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let token = authorization.and_then(|value| value.strip_prefix("Bearer "));
    let account = token.and_then(|token| tokens.get(token));
    let account = account.ok_or_else(|| ApiError::new(401, "Unauthorized", "Unauthorized"))?;
    let verb = match parts.method {
        Method::GET if !path.name.is_empty() => "get",
        Method::GET if query.is_watch => "watch",
        Method::GET => "list",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        _ => "delete",
    };
    let resource = match &*path.subresource {
        "" => path.kind.resource.clone(),
        subresource => format!("{}/{subresource}", path.kind.resource),
    };
    let access = AccessRequest {
        verb,
        kind: &path.kind,
        resource: &resource,
        namespace: &path.namespace,
        name: &path.name,
    };
    if allows(&shared.store.lock(), account, &access) {
        return Ok(());
    }
    let scope = match &*path.namespace {
        "" => "at the cluster scope".to_owned(),
        namespace => format!("in the namespace \"{namespace}\""),
    };
    let message = format!(
        "{resource} is forbidden: User \"system:serviceaccount:{}:{}\" cannot {verb} resource \"{resource}\" in API group \"{}\" {scope}",
        account.namespace, account.name, path.kind.group
    );
    Err(ApiError::new(403, "Forbidden", message))
}

fn key(path: &Path) -> Key {
    (resource(&path.kind), path.namespace.clone(), path.name.clone())
}

fn not_found(path: &Path) -> ApiError {
    ApiError::new(404, "NotFound", format!("{} \"{}\" not found", path.kind.resource, path.name))
}

fn get(shared: &Shared, path: &Path) -> Result<ApiResponse, ApiError> {
    let object = shared.store.lock().get(&key(path)).ok_or_else(|| not_found(path))?;
    Ok(json_response(StatusCode::OK, &object))
}

/// Returns up to `limit` objects. The `continue` token contains the revision, namespace and name to resume
/// at.
fn list_page(shared: &Shared, path: &Path, query: &Query) -> Result<ApiResponse, ApiError> {
    let store = shared.store.lock();
    let resource = resource(&path.kind);
    let (revision, after) = match query.continue_token.splitn(3, '/').collect::<Vec<_>>()[..] {
        [revision, namespace, name] => {
            let revision: u64 = revision.parse().unwrap_or(0);
            (revision, Some((resource.clone(), namespace.to_owned(), name.to_owned())))
        }
        _ => (store.revision, None),
    };
    if revision < store.compacted {
        return Err(ApiError::new(410, "Expired", "The provided continue parameter is too old"));
    }
    let limit = if query.limit == 0 { usize::MAX } else { query.limit };
    let mut items = Vec::new();
    let mut continue_token = String::new();
    let mut last = None;
    for (key, object) in store.list(&resource, &path.namespace, after.as_ref()) {
        let is_match = matches_selectors(object, &query.labels, &query.fields);
        if !is_match.map_err(|message| ApiError::new(400, "BadRequest", message))? {
            continue;
        }
        if items.len() == limit {
            continue_token =
                last.map(|(_, namespace, name)| format!("{revision}/{namespace}/{name}")).unwrap_or_default();
            break;
        }
        last = Some(key.clone());
        items.push((**object).clone());
    }
    let metadata = json!({"resourceVersion": revision.to_string(), "continue": continue_token});
    let list = list(&path.kind.kind, &path.kind.api_version(), items, metadata, query.only_metadata);
    Ok(json_response(StatusCode::OK, &list))
}

fn watch(shared: &Arc<Shared>, path: Path, query: Query) -> Result<ApiResponse, ApiError> {
    let faults = shared.faults.lock().clone();
    if query.initial_events && !faults.has_watch_list {
        let message = "sendInitialEvents: Forbidden: sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled";
        return Err(ApiError::new(422, "Invalid", message));
    }
    let store = shared.store.lock();
    let requested_revision: Option<u64> = query.resource_version.parse().ok().filter(|version| *version > 0);
    let revision = requested_revision.unwrap_or(store.revision);
    if revision < store.compacted && faults.expired_as_http_status {
        return Err(ApiError::new(410, "Expired", format!("too old resource version: {revision}")));
    }
    matches_selectors(&Value::Null, &query.labels, &query.fields)
        .map_err(|message| ApiError::new(400, "BadRequest", message))?;
    let resource = resource(&path.kind);
    let duration = query.timeout_seconds.map_or(DEFAULT_WATCH_TIMEOUT, Duration::from_secs);
    let mut watch = Watch {
        shared: shared.clone(),
        kind: path.kind.kind.clone(),
        api_version: path.kind.api_version(),
        resource: resource.clone(),
        namespace: path.namespace.clone(),
        revision,
        ends_at: Instant::now() + duration,
        initial_lines: Vec::new(),
        complete_at: None,
        query,
    };
    if watch.query.initial_events || requested_revision.is_none() {
        let matching = store.list(&resource, &path.namespace, None).filter(|(_, object)| {
            matches_selectors(object, &watch.query.labels, &watch.query.fields).unwrap_or(false)
        });
        watch.initial_lines = matching.flat_map(|(_, object)| watch.event("ADDED", object)).collect();
        watch.complete_at =
            watch.query.initial_events.then(|| Instant::now() + faults.initial_events_end_delay);
    } else if let Some(error) = &faults.error_event {
        watch.initial_lines = error_line(error);
    }
    Ok(watch.into_response())
}

fn modify_object(
    shared: &Shared,
    method: &Method,
    path: &Path,
    body: &Bytes,
) -> Result<ApiResponse, ApiError> {
    let mut store = shared.store.lock();
    let parse_body = || {
        let object = serde_json::from_slice::<Value>(body);
        object.map_err(|error| ApiError::new(400, "BadRequest", error.to_string()))
    };
    let existing = store.get(&key(path));
    let object = match *method {
        Method::DELETE => {
            let last = store.remove(&key(path)).ok_or_else(|| not_found(path))?;
            shared.changed.send_replace(store.revision);
            return Ok(json_response(StatusCode::OK, &last));
        }
        Method::PATCH => {
            let mut object = (*existing.ok_or_else(|| not_found(path))?).clone();
            apply_merge_patch(&mut object, parse_body()?);
            object
        }
        Method::POST | Method::PUT => parse_body()?,
        _ => return Err(ApiError::new(405, "MethodNotAllowed", "the server does not allow this method")),
    };
    let mut object = object;
    object["kind"] = json!(path.kind.kind);
    object["apiVersion"] = json!(path.kind.api_version());
    if path.kind.is_namespaced {
        object["metadata"]["namespace"] = json!(path.namespace);
    }
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    if *method == Method::POST
        && store.get(&(resource(&path.kind), path.namespace.clone(), name.clone())).is_some()
    {
        return Err(ApiError::new(
            409,
            "AlreadyExists",
            format!("{} \"{name}\" already exists", path.kind.resource),
        ));
    }
    let stored = store.put(&path.kind, object);
    shared.changed.send_replace(store.revision);
    let status = if *method == Method::POST { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json_response(status, &stored))
}

/// Applies a JSON merge patch (RFC 7386), which is sufficient for the clients in tests.
fn apply_merge_patch(object: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *object = patch;
        return;
    };
    if !object.is_object() {
        *object = json!({});
    }
    for (key, value) in patch {
        if value.is_null() {
            object.as_object_mut().unwrap().remove(&key);
        } else {
            apply_merge_patch(&mut object[&key], value);
        }
    }
}
