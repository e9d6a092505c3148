//! Merges all AlertmanagerConfigs into one Alertmanager configuration.

use std::sync::Arc;

use kubernetes_sync::Failure;
use serde_json::{Value, json};

use super::receivers::ReceiverConverter;
use super::references::ReferencedData;
use super::routes::ConfigOwner;
use super::{AlertmanagerConfig, Scope, Strategy, object_failure};

/// The contribution of one object to the configuration.
struct ConfigFragment {
    route: Option<Value>,
    receivers: Vec<Value>,
    inhibitions: Vec<Value>,
    intervals: Vec<Value>,
}

/// Adds the objects to the global configuration. Also returns the errors of the objects that were skipped.
pub(super) fn merge(
    mut global: Value,
    objects: &[Arc<AlertmanagerConfig>],
    scope: &Scope,
    references: &ReferencedData,
) -> (Value, Vec<Failure>) {
    let mut failures = Vec::new();
    let mut routes = Vec::new();
    for object in objects {
        match part(object, scope, references) {
            Ok(part) => {
                routes.extend(part.route);
                append(&mut global["receivers"], part.receivers);
                append(&mut global["inhibit_rules"], part.inhibitions);
                append(&mut global["mute_time_intervals"], part.intervals);
            }
            Err(error) => failures.push(object_failure(object, error)),
        }
    }
    // The objects' routes go first, because a global route could otherwise consume their alerts.
    if let Some(global_routes) = global["route"]["routes"].as_array() {
        routes.extend(global_routes.iter().cloned());
    }
    global["route"]["routes"] = routes.into();
    (global, failures)
}

fn append(list: &mut Value, items: Vec<Value>) {
    match list {
        Value::Array(list) => list.extend(items),
        missing => *missing = items.into(),
    }
}

fn part(
    object: &AlertmanagerConfig,
    scope: &Scope,
    references: &ReferencedData,
) -> Result<ConfigFragment, String> {
    let (namespace, spec) = (object.metadata.namespace(), &object.spec);
    let is_namespace_scoped = match scope.strategy {
        Strategy::OnNamespace => true,
        Strategy::OnNamespaceExcept => namespace != scope.alertmanager_namespace,
        Strategy::None => false,
    };
    let owner = ConfigOwner { namespace, name: object.metadata.name(), is_namespace_scoped };
    let list = |field: &str| spec[field].as_array().map_or(&[][..], Vec::as_slice);
    let inhibitions = list("inhibitRules").iter().map(|rule| owner.inhibition(rule)).collect();
    if !spec["route"].is_object() {
        return Ok(ConfigFragment { route: None, receivers: Vec::new(), inhibitions, intervals: Vec::new() });
    }
    let converter = ReceiverConverter { references, namespace };
    let mut names = Vec::new();
    let mut receivers = Vec::new();
    for receiver in list("receivers") {
        let name = receiver["name"].as_str().unwrap_or_default();
        let converted =
            converter.convert("", receiver).map_err(|error| format!("receiver {name}, {error}"))?;
        let mut converted = converted.unwrap_or_else(|| json!({}));
        converted["name"] = owner.qualify(name).into();
        names.push(name.to_owned());
        receivers.push(converted);
    }
    let route = Some(owner.top_level_route(&spec["route"], &names)?);
    let intervals = list("muteTimeIntervals").iter().map(|interval| owner.interval(interval)).collect();
    Ok(ConfigFragment { route, receivers, inhibitions, intervals })
}
