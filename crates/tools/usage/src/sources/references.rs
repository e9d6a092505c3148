//! Detects dashboards and rules that a document only refers to.
//!
//! No message contains the URL of a reference, because it can contain a token.

use std::collections::{BTreeMap, HashSet};

use serde_json::Value;

use super::entries;

/// The keys with which the values of Grafana's Helm chart load a dashboard from elsewhere.
const DASHBOARD_LOCATIONS: [&str; 4] = ["url", "file", "directory", "gnetId"];
/// The keys with which they load a file of alert rules.
const ALERTING_LOCATIONS: [&str; 2] = ["file", "secretFile"];

/// Compares the results of Grafana's `/api/search`, which lack queries, with the dashboards that were read.
#[derive(Default)]
pub(super) struct DashboardIndex {
    /// The origin of each search result, by the UID of its dashboard.
    listed: BTreeMap<String, String>,
    read: HashSet<String>,
}

impl DashboardIndex {
    /// Records an object if it is a dashboard or a search result.
    pub(super) fn record(&mut self, object: &Value, origin: &str) {
        if object["kind"] == "Dashboard" {
            self.read.extend(object["metadata"]["name"].as_str().map(str::to_owned));
        }

        let Some(uid) = object["uid"].as_str() else { return };
        if ["panels", "rows", "schemaVersion"].into_iter().any(|key| !object[key].is_null()) {
            self.read.insert(uid.to_owned());
        } else if object["type"] == "dash-db" {
            self.listed.insert(uid.to_owned(), origin.to_owned());
        }
    }

    /// Returns an error message for each listed dashboard that was neither read nor ignored.
    pub(super) fn missing(&self, ignored: &HashSet<String>) -> Vec<String> {
        let mut errors = Vec::new();

        for (uid, origin) in &self.listed {
            if !self.read.contains(uid) && !ignored.contains(uid) {
                errors.push(format!(
                    "{}: the dashboard {uid:?} is only listed; export it, use --grafana, or pass --ignore {uid:?}",
                    origin.escape_debug()
                ));
            }
        }
        errors
    }
}

/// Fails if an object loads dashboards or rules from a location that is not read.
pub(super) fn check(object: &Value, origin: &str) -> Result<(), String> {
    if let Some(path) = chart_reference(object) {
        return Err(format!(
            "{origin}: {} only refers to dashboards or rules; pass their files instead of these values",
            path.escape_debug()
        ));
    }

    // An exported dashboard from grafana.com also has the ID.
    let is_download = object["gnetId"].is_number() && object["title"].is_null();
    let has_download = entries(object).any(|(name, url)| name.ends_with(".json.url") && url.is_string());
    let is_operator_reference =
        matches!(object["kind"].as_str(), Some("GrafanaDashboard" | "GrafanaLibraryPanel"))
            && object["spec"].is_object()
            && !is_set(&object["spec"]["json"]);

    if is_download || has_download || is_operator_reference {
        return Err(format!("{origin}: a dashboard is encoded or only referred to; export it as JSON"));
    }
    Ok(())
}

/// Returns the path of the first reference, if the object is the values of Grafana's Helm chart.
fn chart_reference(values: &Value) -> Option<String> {
    // The `meta` of an exported dashboard also has a `url`.
    let providers =
        entries(&values["dashboards"]).filter(|(_, provider)| provider["dashboard"]["title"].is_null());
    for (provider, dashboards) in providers {
        if let Some(name) = first_with_location(dashboards, &DASHBOARD_LOCATIONS) {
            return Some(format!("dashboards.{provider}.{name}"));
        }
    }

    if let Some(name) = first_with_location(&values["alerting"], &ALERTING_LOCATIONS) {
        return Some(format!("alerting.{name}"));
    }

    let (provider, _) = entries(&values["dashboardsConfigMaps"]).find(|(_, name)| is_set(name))?;
    Some(format!("dashboardsConfigMaps.{provider}"))
}

/// Returns the name of the first field of an object that sets one of the keys in `locations`.
fn first_with_location<'a>(object: &'a Value, locations: &[&str]) -> Option<&'a String> {
    let (name, _) = entries(object).find(|(_, entry)| locations.iter().any(|key| is_set(&entry[*key])))?;
    Some(name)
}

fn is_set(value: &Value) -> bool {
    value.is_number() || value.as_str().is_some_and(|text| !text.is_empty())
}
