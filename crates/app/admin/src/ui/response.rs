//! `/debug/response`: a target's response as its owner fetches it. The path is below `/debug`, so that an
//! authentication filter for live debugging covers it.

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use diagnosis::TargetRef;
use diagnosis::response::{self, TargetResponse};
use serde::Deserialize;

use super::{CSP, text};
use crate::access::{Caller, Right};
use crate::api::watch::DebugRejection;
use crate::{Api, respond_on_data_runtime};

/// The query of a request.
#[derive(Deserialize)]
pub(super) struct ResponseQuery {
    node: String,
    pool: String,
    /// In hexadecimal.
    key: String,
    #[serde(default)]
    url: String,
}

/// Responds with plain text, whatever the target's content type is.
pub(super) async fn get(
    State(api): State<Api>,
    caller: Caller,
    Query(query): Query<ResponseQuery>,
) -> Response {
    if let Err(denial) = caller.require(Right::ReadTelemetry, &api.controller) {
        return denial.into_response();
    }

    let ResponseQuery { node, pool, key, url } = query;
    let Ok(key) = u64::from_str_radix(&key, 16) else {
        return DebugRejection::InvalidQuery("key must be hexadecimal, as in /api/v1/targets".to_owned())
            .into_response();
    };

    let data = api.data_runtime.clone();
    let respond = async move {
        let (status, body) = match response::on_node(&api, &node, TargetRef { pool, key, url, id: 0 }).await {
            Ok(response) => (StatusCode::OK, render(&response)),
            Err(error) => (StatusCode::BAD_GATEWAY, format!("No response: {}\n", text::sanitize(&error))),
        };

        let headers = [
            (CONTENT_SECURITY_POLICY, CSP),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (CACHE_CONTROL, "no-store"),
        ];
        (status, headers, body).into_response()
    };
    respond_on_data_runtime(&data, respond).await
}

fn render(TargetResponse { url, status, body, is_truncated }: &TargetResponse) -> String {
    let heading = format!(
        "# {url} returned {status}{}",
        if *is_truncated { "; only the first MiB follows" } else { "" }
    );

    std::iter::once(heading.as_str()).chain(body.lines()).map(|line| text::sanitize(line) + "\n").collect()
}
