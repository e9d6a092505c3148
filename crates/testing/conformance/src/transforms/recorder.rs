//! `contract.recorder`: a destination that renders each item with everything that identifies it, and holds
//! its receipt.

use std::sync::{Arc, LazyLock};

use component::{BuildError, Component, Context, Event, RunError, Setup};
use model::flow::{Consume, MetadataPolicy, Samples, Signal, TenantKey, Visitor};
use model::logs::{Lines, Logs};
use model::profiles::{Profile, Profiles};
use model::{Batch, Receipt};
use otlp::{Kind, Otlp, Telemetry};
use parking_lot::Mutex;

use super::items::{START_SECONDS, TENANT_HEADER};
use crate::sink::{Arguments, Exports};

/// The start of an OTLP item whose request has no tenant.
pub(super) const WITHOUT_TENANT: &str = "no tenant";
/// A number with this many digits or more is a timestamp, in milliseconds or a smaller unit.
const TIMESTAMP_DIGITS: usize = 13;

/// The service that holds the recorded items. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct Recording {
    items: Arc<Mutex<Vec<String>>>,
    receipts: Arc<Mutex<Vec<Receipt>>>,
}

impl Recording {
    /// Removes and returns the items.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.items.lock())
    }

    /// Removes and returns the receipts that cover the items, including the untracked ones.
    pub fn take_receipts(&self) -> Vec<Receipt> {
        std::mem::take(&mut self.receipts.lock())
    }

    fn record(&self, item: &str) {
        self.items.lock().push(mask_current_time(item));
    }

    fn hold(&self, receipt: Receipt) {
        self.receipts.lock().push(receipt);
    }

    fn record_all<S: Signal>(&self, data: &S::Data<'_>) {
        S::items(data).for_each(|item| self.record(&format!("{:?}", item.to_item())));
    }
}

/// Replaces the timestamps that are not those of the input, because they differ between runs.
fn mask_current_time(text: &str) -> String {
    let input_prefix = (START_SECONDS / 1000).to_string();
    let runs = text.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit());

    let mask = |run: &[u8]| {
        let is_timestamp = run.len() >= TIMESTAMP_DIGITS && run[0] == b'1';
        if is_timestamp && !run.starts_with(input_prefix.as_bytes()) {
            "NOW".to_owned()
        } else {
            String::from_utf8_lossy(run).into_owned()
        }
    };
    runs.map(mask).collect()
}

/// The policy of an exporter that forwards the tenant header.
struct TenantPolicy;

impl MetadataPolicy for TenantPolicy {
    fn tenant_keys(&self) -> &[TenantKey] {
        static KEYS: LazyLock<[TenantKey; 1]> = LazyLock::new(|| [TenantKey::Header(TENANT_HEADER.into())]);
        &*KEYS
    }

    fn may_forward_credentials(&self) -> bool {
        false
    }
}

impl Consume<Otlp> for Recording {
    fn consume(&self, telemetry: Telemetry) {
        let kind = telemetry.kind();
        for part in telemetry.split(1, usize::MAX).into_iter().flat_map(Telemetry::into_parts) {
            let tenant = part.origin.as_ref().and_then(|origin| origin.header(TENANT_HEADER).next());
            self.record(&format!(
                "{} {}",
                tenant.unwrap_or(WITHOUT_TENANT),
                otlp::to_json(kind, &part.bytes)
            ));
            self.hold(part.receipt);
        }
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.metadata_policy(&TenantPolicy);
    }
}

impl Consume<Logs> for Recording {
    fn consume(&self, lines: Lines<'_>) {
        self.record_all::<Logs>(&lines);
        lines.entries.iter().for_each(|entry| self.hold(lines.receipt.for_stream(entry.stream).clone()));
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.metadata_policy(&TenantPolicy);
    }
}

impl Consume<Samples> for Recording {
    fn consume(&self, batch: Batch) {
        self.record_all::<Samples>(&batch);
        self.hold(batch.receipt);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.metadata_policy(&TenantPolicy);
    }
}

impl Consume<Profiles> for Recording {
    fn consume(&self, profile: Profile) {
        self.record_all::<Profiles>(&profile);
        self.hold(profile.receipt);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.metadata_policy(&TenantPolicy);
    }
}

pub(crate) struct Recorder;

impl Component for Recorder {
    const NAME: &'static str = "contract.recorder";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(_: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let recording = setup.services().get::<Recording>();
        let recording =
            recording.ok_or_else(|| BuildError::new("the `Recording` service is not registered"))?;

        Ok((Self, Exports::filled_with(&*recording, setup)))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        while !matches!(context.next().await, Event::Stop(_)) {}
        Ok(())
    }
}
