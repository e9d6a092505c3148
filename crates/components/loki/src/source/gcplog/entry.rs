//! Converts a Cloud Logging `LogEntry` to a log line
//! (<https://cloud.google.com/logging/docs/reference/v2/rest/v2/LogEntry>).

use std::collections::BTreeMap;

use component::RelabelRules;
use model::LabelsBuilder;
use model::logs::TENANT;
use push_source::WorkingMemory;
use serde::Deserialize;

use super::Format;
use crate::source::remote::{Batch, Line};

/// A JSON object of strings, in which the object and each value may be null.
pub(super) type StringMap = Option<BTreeMap<String, Option<String>>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LogEntry {
    log_name: Option<String>,
    resource: Option<Resource>,
    timestamp: Option<String>,
    receive_timestamp: Option<String>,
    severity: Option<String>,
    labels: StringMap,
    text_payload: Option<String>,
}

#[derive(Default, Deserialize)]
struct Resource {
    #[serde(rename = "type")]
    kind: Option<String>,
    labels: StringMap,
}

/// Adds the entry in `data` to `batch`, unless the rules drop it. `labels` describe the Pub/Sub message.
///
/// # Errors
/// Fails if the entry is malformed. The message does not quote the entry, which may contain a secret.
pub(super) fn add(
    batch: &mut Batch,
    data: &[u8],
    mut labels: LabelsBuilder,
    format: &Format,
    rules: Option<&RelabelRules>,
) -> Result<(), &'static str> {
    let entry = parse(data).ok_or("the message is not a Cloud Logging entry in JSON format")?;

    let time = if format.use_incoming_timestamp {
        let text = entry.timestamp.filter(|text| !text.is_empty()).or(entry.receive_timestamp);
        let time = text.and_then(|text| text.parse::<jiff::Timestamp>().ok());
        time.and_then(|time| i64::try_from(time.as_nanosecond()).ok())
            .ok_or("the entry has no valid timestamp or receiveTimestamp")?
    } else {
        // Loki merges equal lines with the same timestamp.
        crate::now() + batch.lines.len() as i64
    };
    let resource = entry.resource.unwrap_or_default();
    labels.set("__gcp_logname", &entry.log_name.unwrap_or_default());
    labels.set("__gcp_resource_type", &resource.kind.unwrap_or_default());
    labels.set("__gcp_severity", &entry.severity.unwrap_or_default());
    set_all(&mut labels, "__gcp_resource_labels_", resource.labels);
    set_all(&mut labels, "__gcp_labels_", entry.labels);
    if rules.is_some_and(|rules| !rules.apply(&mut labels)) {
        return Ok(());
    }
    labels.retain(|name, _| !name.starts_with("__") || name == TENANT);
    for (name, value) in &format.labels {
        labels.set(name, value);
    }
    let payload = entry.text_payload.filter(|text| !format.use_full_line && !text.trim().is_empty());
    let text = payload.unwrap_or_else(|| String::from_utf8_lossy(data).into_owned());
    let stream = batch.stream_index(labels.build());
    batch.lines.push(Line { time, text, stream });
    Ok(())
}

fn parse(data: &[u8]) -> Option<LogEntry> {
    if let Ok(entry) = serde_json::from_slice(data) {
        return Some(entry);
    }

    let mut working = WorkingMemory::new(data.len());
    serde_json::from_slice(&working.repair_json(data).ok()?).ok()
}

/// Sets a label for each pair. The name is `prefix` followed by the key in snake case.
pub(super) fn set_all(labels: &mut LabelsBuilder, prefix: &str, pairs: StringMap) {
    let Some(pairs) = pairs else { return };
    // Sort once, because inserting each label into the sorted list takes quadratic time.
    let mut all: Vec<(String, String)> =
        labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    for (key, value) in pairs {
        let mut name = prefix.to_owned();
        for character in key.chars() {
            if character.is_uppercase() && !name.ends_with('_') {
                name.push('_');
            }
            match character {
                '.' | '-' | '/' => name.push('_'),
                other => name.extend(other.to_lowercase()),
            }
        }
        all.push((name, value.unwrap_or_default()));
    }
    *labels = all.into_iter().collect();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_labels_are_merged_with_existing_ones() {
        let mut labels: LabelsBuilder = [("p_0", "old"), ("p_1", "old"), ("z", "kept")].into_iter().collect();
        let pairs = (0..50_000).map(|key: u32| (key.to_string(), (key > 0).then(|| "new".to_owned())));
        set_all(&mut labels, "p_", Some(pairs.collect()));
        assert_eq!(
            [labels.get("p_0"), labels.get("p_1"), labels.get("z")],
            [None, Some("new"), Some("kept")]
        );
        assert_eq!(labels.len(), 50_000);
    }
}
