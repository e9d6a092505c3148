//! Ends the gauges that a crashed process of 1.1.0 has listed in `aggregate.gauges`. The file is no longer
//! written. It has one line of JSON with the [`Destinations`], followed by a [`GaugeRecord`].

use std::fs::DirEntry;
use std::path::Path;

use aggregate::GaugeRecord;
use component::{Component as _, MetricsReceiver};
use model::flow::Consume as _;
use serde::Deserialize;
use syntax::{FromValue as _, Value};

use super::Aggregate;

const FILE_NAME: &str = "aggregate.gauges";
/// The directories of these components contain no modules, but can be large.
const SKIPPED_PREFIXES: [&str; 4] = ["prometheus.", "loki.", "otelcol.", "import."];
/// The deepest nesting of modules that is searched. Each `foreach` takes two levels.
const MAX_DEPTH: usize = 8;

/// The IDs of the components that the results have reached.
#[derive(Deserialize)]
pub(super) struct Destinations {
    /// Those in `forward_to`.
    next: Vec<String>,
    /// Those at the end of the pipelines.
    last: Vec<String>,
}

/// Deletes the file in a component's directory, and returns its content if that is readable.
pub(super) fn take(directory: &Path) -> Option<(Destinations, GaugeRecord)> {
    let path = directory.join(FILE_NAME);
    let bytes = std::fs::read(&path).ok()?;
    if let Err(error) = std::fs::remove_file(&path) {
        tracing::warn!(path = %path.display(), %error, "failed to delete outdated state");
    }

    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let destinations = serde_json::from_slice(parts.next()?).ok()?;

    Some((destinations, GaugeRecord::decode(parts.next()?)?))
}

/// Sends staleness markers at `time` for the results of each `prometheus.aggregate` that has stored some in
/// `storage` and is no longer configured. `exports` returns those of a configured component. It blocks.
pub fn end_orphaned_gauges(storage: &Path, time: i64, exports: &dyn Fn(&str) -> Option<Value>) {
    let receiver_of = |id: &String| match exports(id)? {
        Value::Object(fields) => MetricsReceiver::from_value(fields.get("receiver")?).ok(),
        _ => None,
    };

    for id in stored_components(storage, MAX_DEPTH).into_iter().filter(|id| exports(id).is_none()) {
        let Some((destinations, record)) = take(&storage.join(&id)) else { continue };

        // A component that followed it, such as a limit, may have been removed too.
        let next: Option<Vec<MetricsReceiver>> = destinations.next.iter().map(receiver_of).collect();
        let receivers = next.unwrap_or_else(|| destinations.last.iter().filter_map(receiver_of).collect());

        for markers in record.markers(time) {
            receivers.iter().for_each(|receiver| receiver.consume(markers.clone()));
        }
    }
}

/// Returns the IDs of the components that have a directory in `directory`, or in that of a module.
fn stored_components(directory: &Path, depth: usize) -> Vec<String> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let is_directory = |entry: &DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());

    let mut ids = Vec::new();
    for entry in entries.filter(is_directory) {
        let name = entry.file_name().to_string_lossy().into_owned();

        if name.starts_with(Aggregate::NAME) {
            ids.push(name);
        } else if depth > 0 && !SKIPPED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            let nested = stored_components(&entry.path(), depth - 1);
            ids.extend(nested.into_iter().map(|id| format!("{name}/{id}")));
        }
    }
    ids
}
