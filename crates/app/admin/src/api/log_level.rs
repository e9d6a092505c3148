//! `/-/log-level`: reads and sets the log level at run time.

use std::net::SocketAddr;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use serde::Deserialize;
use serde_json::json;
use tracing::Level;

use crate::access::{Caller, Right};
use crate::{Api, bad_request, error_response};
use self_telemetry::logging::Logging;
use syntax::go_duration;

/// The default duration of an override, so that a forgotten `debug` cannot fill a disk.
const DEFAULT_DURATION: Duration = Duration::from_secs(600);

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
    caller: Caller,
) -> Response {
    if let Err(denial) = caller.require(Right::SetLogLevel, &api.controller) {
        return error_response(StatusCode::FORBIDDEN, "forbidden", denial.message());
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
