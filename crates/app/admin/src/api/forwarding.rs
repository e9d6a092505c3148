//! `/api/v1/forwarding`: the components that each component has forwarded data to.

use std::collections::{BTreeSet, HashMap};

use axum::Json;
use axum::extract::State;
use node_state::topology::Topology;
use runtime::ComponentInfo;
use serde_json::{Value, json};

use crate::{Api, success};

/// Lists the components that receive or forward data, and those whose exports no component uses.
pub(crate) async fn list(State(api): State<Api>) -> Json<Value> {
    let components = api.controller.components();
    let topology = Topology::read(&api.controller, &components);
    let sent: HashMap<_, _> = api.controller.sent().into_iter().collect();

    let is_listed = |info: &&ComponentInfo| {
        info.modules.is_empty()
            && (info.has_receiver || !info.receivers.is_empty() || info.referenced_by.is_empty())
    };
    let describe = |ComponentInfo { id, name, .. }: &ComponentInfo| {
        let kinds = sent.get(id).into_iter().flatten().filter(|(_, count)| *count > 0);
        let receivers: BTreeSet<&str> = kinds.flat_map(|(kind, _)| topology.receivers(id, kind)).collect();
        json!({ "id": id, "name": name, "forwardedTo": receivers })
    };
    Json(success(components.iter().filter(is_listed).map(describe).collect(), Vec::new()))
}
