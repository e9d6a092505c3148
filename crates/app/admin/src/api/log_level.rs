//! `/-/log-level`: reads and sets the log level at run time. Only local clients and cluster nodes may set it,
//! because `debug` could fill a disk and `error` could hide an attacker's activity.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use cluster::Channel;
use serde::Deserialize;
use serde_json::json;
use tracing::Level;

use crate::{Api, bad_request, error_response};
use self_telemetry::logging::Logging;
use syntax::go_duration;

/// The default duration of an override, so that a forgotten `debug` cannot fill a disk.
const DEFAULT_DURATION: Duration = Duration::from_secs(600);
/// Headers that indicate a proxied request, whose client may be remote.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

/// The query parameters.
#[derive(Deserialize)]
pub struct LevelQuery {
    /// `error`, `warn`, `info`, `debug`; `configured` for the one of the `logging` block.
    level: String,
    /// The duration of the override; 0 for until the next restart.
    #[serde(rename = "for")]
    lasting: Option<String>,
}

/// Returns the current level.
pub async fn get_level(State(api): State<Api>) -> Response {
    level_response(&api.logging)
}

/// Sets the level. It uses `PUT`, which a browser does not send cross-origin without a preflight.
pub async fn set_level(
    State(api): State<Api>,
    Extension(client_address): Extension<SocketAddr>,
    query: Query<LevelQuery>,
    request: Request,
) -> Response {
    let is_node =
        request.extensions().get::<Channel>().is_some_and(|channel| matches!(channel, Channel::Verified));
    if !is_node && !is_local(client_address.ip(), request.headers()) {
        let reason = "the log level can be set only from this machine, or with a cluster client certificate";
        return error_response(StatusCode::FORBIDDEN, "forbidden", reason);
    }
    let duration = match query.lasting.as_deref().map(go_duration) {
        None => DEFAULT_DURATION,
        Some(Ok(duration)) => duration,
        Some(Err(error)) => return bad_request(&format!("for: {error}")),
    };
    let level = match query.level.as_str() {
        "error" => Level::ERROR,
        "warn" => Level::WARN,
        "info" => Level::INFO,
        "debug" => Level::DEBUG,
        "configured" => {
            api.logging.reset_level();
            tracing::info!(from = %client_address.ip(), "log level reset to the configured level");
            return level_response(&api.logging);
        }
        other => {
            return bad_request(&format!(
                "level must be one of error, warn, info, debug, configured; got {other:?}"
            ));
        }
    };
    // Log the change before the new level can hide it.
    let seconds = duration.as_secs();
    tracing::info!(to = query.level, seconds, from = %client_address.ip(), "log level changed");
    api.logging.set_level(level, (!duration.is_zero()).then_some(duration));
    level_response(&api.logging)
}

fn level_response(logging: &Logging) -> Response {
    let current = logging.level();
    let remaining = current.remaining.map(|remaining| remaining.as_secs());
    Json(json!({ "status": "success", "data": { "level": current.level, "configured": current.configured, "secondsLeft": remaining } })).into_response()
}

/// Whether a request was sent on this machine, by its address: loopback or that of an interface.
pub(crate) fn is_local(address: IpAddr, headers: &HeaderMap) -> bool {
    if PROXY_HEADERS.iter().any(|name| headers.contains_key(*name)) {
        return false;
    }
    let address = address.to_canonical();
    address.is_loopback()
        || if_addrs::get_if_addrs()
            .is_ok_and(|interfaces| interfaces.iter().any(|interface| interface.ip() == address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_and_proxied_clients_are_not_local() {
        let local = |from: &str| is_local(from.parse().unwrap(), &HeaderMap::new());
        assert!(local("127.0.0.1") && local("::1") && local("::ffff:127.0.0.1"));
        assert!(!local("192.0.2.1") && !local("2001:db8::1"));
        let proxied = HeaderMap::from_iter([(
            http::HeaderName::from_static("x-forwarded-for"),
            http::HeaderValue::from_static("192.0.2.1"),
        )]);
        assert!(!is_local(IpAddr::from([127, 0, 0, 1]), &proxied));
    }
}
