//! `/api/v1/cluster/flows`: the items received, sent, queued and lost in the last half hour, by kind.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use node_state::flows::{Flow, STEP_SECONDS, cluster_wide};
use serde_json::{Value, json};

use crate::{Api, respond_on_data_runtime, success};

/// Handles `/api/v1/cluster/flows`.
pub(crate) async fn list(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let response = async move {
        let (steps, warnings) = cluster_wide(&api).await;
        let step = |(step_number, flow): (u64, Flow)| {
            let mut entry = json!(flow);
            entry["time"] = (step_number * STEP_SECONDS).into();
            entry
        };
        let flows: BTreeMap<String, Vec<Value>> =
            steps.into_iter().map(|(kind, steps)| (kind, steps.into_iter().map(step).collect())).collect();
        Json(success(json!({ "stepSeconds": STEP_SECONDS, "flows": flows }), warnings)).into_response()
    };
    respond_on_data_runtime(&data, response).await
}
