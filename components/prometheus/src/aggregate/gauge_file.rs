//! Stores the [`GaugeRecord`] of a component, so that the next process can end its results after a crash,
//! even if the configuration no longer has the component.
//!
//! The file has one line of JSON with the [`Destinations`], followed by the record.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use aggregate::GaugeRecord;
use component::{MetricsReceiver, Setup};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::background_file::BackgroundFile;

pub(super) const FILE_NAME: &str = "aggregate.gauges";
/// The time that each series adds between two writes, which limits them to a few MB per second.
const TIME_PER_SERIES: Duration = Duration::from_micros(20);

/// A service that returns the IDs of the last components in the pipelines behind a component.
pub struct FinalReceivers(pub Box<ReceiverLookup>);

/// Takes the ID of a component.
type ReceiverLookup = dyn Fn(&str) -> Vec<String> + Send + Sync;

/// The IDs of the components that the results have reached.
#[derive(Deserialize, Serialize)]
pub(super) struct Destinations {
    /// Those in `forward_to`.
    pub(super) next: Vec<String>,
    /// Those at the end of the pipelines.
    pub(super) last: Vec<String>,
}

/// The file of a running component.
pub(super) struct GaugeFile {
    file: BackgroundFile,
    component_id: String,
    final_receivers: Option<Arc<FinalReceivers>>,
    next: Vec<String>,
    /// The content of the last write. `None` if there is no file.
    stored: Option<GaugeRecord>,
    /// Whether the file must be written even if the record is the same.
    is_outdated: bool,
    next_write: Instant,
}

impl GaugeFile {
    /// Also returns the record of the previous process.
    pub(super) fn open(setup: &Setup, forward_to: &[MetricsReceiver]) -> (Self, Option<GaugeRecord>) {
        let path = setup.data_path().join(FILE_NAME);
        let stored = read(&path).map(|(_, record)| record);

        let mut file = Self {
            file: BackgroundFile::new(path),
            component_id: setup.id().to_owned(),
            final_receivers: setup.services().get::<FinalReceivers>(),
            next: Vec::new(),
            stored: stored.clone(),
            is_outdated: false,
            next_write: Instant::now(),
        };
        file.set_receivers(forward_to);
        (file, stored)
    }

    pub(super) fn set_receivers(&mut self, forward_to: &[MetricsReceiver]) {
        self.next = forward_to.iter().map(|receiver| receiver.owner().to_owned()).collect();
        self.is_outdated = self.stored.is_some();
    }

    /// Whether [`GaugeFile::update`] may be called.
    pub(super) fn is_due(&self) -> bool {
        Instant::now() >= self.next_write && !self.file.is_busy()
    }

    /// Starts to write the record if it has changed. `None` removes the file.
    pub(super) fn update(&mut self, record: Option<GaugeRecord>) {
        if !std::mem::take(&mut self.is_outdated) && record == self.stored {
            return;
        }

        self.stored.clone_from(&record);
        let Some(record) = record else { return self.file.remove() };

        let last = self.final_receivers.as_ref().map(|lookup| lookup.0(&self.component_id));
        let destinations = Destinations { next: self.next.clone(), last: last.unwrap_or_default() };

        self.next_write = Instant::now() + TIME_PER_SERIES.mul_f64(record.result_count() as f64);
        self.file.replace(move || {
            let header = serde_json::to_vec(&destinations)?;
            Ok([header, record.encode()].join(&b'\n'))
        });
    }

    /// Writes the final record, and waits for that.
    pub(super) async fn close(mut self, record: Option<GaugeRecord>) {
        self.file.wait().await;
        self.update(record);
        self.file.wait().await;
    }
}

/// Returns the content of the file at `path`, and logs why an existing one cannot be used.
pub(super) fn read(path: &Path) -> Option<(Destinations, GaugeRecord)> {
    let content = std::fs::read(path)
        .and_then(|bytes| decode(&bytes).ok_or_else(|| io::Error::other("the format is not supported")));

    if let Err(error) = &content
        && !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
    {
        tracing::warn!(path = %path.display(), %error, "failed to read the aggregated gauges of the previous process");
    }
    content.ok()
}

fn decode(bytes: &[u8]) -> Option<(Destinations, GaugeRecord)> {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let destinations = serde_json::from_slice(parts.next()?).ok()?;

    Some((destinations, GaugeRecord::decode(parts.next()?)?))
}
