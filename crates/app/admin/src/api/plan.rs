//! `/api/v1/plan`: the state and the series that `collector plan` reads.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use plan::{SeriesRequest, fetch_page, write_state};

use crate::{Api, bad_request, error_response, not_ready_reason, respond_on_data_runtime, response_stream};

/// Handles `/api/v1/plan/state`.
pub(crate) async fn state(State(api): State<Api>) -> Response {
    if let Some(reason) = not_ready_reason(&api) {
        return error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            &format!("{} is not ready: {reason}", api.name),
        );
    }

    let runtime = api.data_runtime.clone();
    let body = response_stream::body(&runtime, move |out| write_state(&api, out)).await;
    ([(header::CONTENT_TYPE, "application/jsonl")], body).into_response()
}

/// Handles `/api/v1/plan/series`. It changes nothing, but its request is too large for a URL.
pub(crate) async fn series(State(api): State<Api>, body: Bytes) -> Response {
    let request: SeriesRequest = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return bad_request(&format!("invalid request: {error}")),
    };

    let data = api.data_runtime.clone();
    let response = async move {
        match fetch_page(&api, &request).await {
            Ok(page) => Json(page).into_response(),
            Err(missing) => {
                error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", &missing.to_string())
            }
        }
    };
    respond_on_data_runtime(&data, response).await
}
