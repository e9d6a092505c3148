//! `/api/v1/explain`: why the metrics, logs or spans of a target arrive or are missing.

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use diagnosis::diagnose;
use serde::Deserialize;
use serde_json::json;

use crate::{Api, query_error, respond_on_data_runtime, success};

/// The query of a request.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Parameters {
    target: String,
    metric: String,
    signal: String,
}

/// Handles `/api/v1/explain`.
pub(crate) async fn get(State(api): State<Api>, Query(query): Query<Parameters>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        match diagnose(&api, query.target.trim(), query.metric.trim(), &query.signal).await {
            Ok((diagnosis, warnings)) => Json(success(json!(diagnosis), warnings)).into_response(),
            Err(error) => query_error(error),
        }
    };
    respond_on_data_runtime(&data, response).await
}
