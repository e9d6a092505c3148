//! One source under test, with its peer and its storage, across restarts.

use std::collections::HashSet;
use std::sync::Arc;

use component::{Health, HealthState};
use tempfile::TempDir;
use tokio::runtime::Handle;

use super::driver::{Driver, Timeouts};
use super::items;
use super::peers::{self, Availability, Peer, Reply};
use crate::harness::{Harness, poll_until};
use crate::neighbor::{self, NeighborControl};
use crate::{Suite, sink};

/// The placeholders of [`Driver::blocks`] for lists of outputs, and the exports that they stand for.
const OUTPUTS: [(&str, &str); 4] =
    [("$LOGS", "logs"), ("$OTLP", "input"), ("$SAMPLES", "metrics"), ("$PROFILES", "profiles")];

/// A source and the environment that it runs in.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub suite: &'a Suite,
    pub driver: &'a Driver,
    /// The runtime of the mock servers.
    pub peers: &'a Handle,
}

pub(super) struct Run<'a> {
    pub neighbor: NeighborControl,
    case: Case<'a>,
    timeouts: Timeouts,
    /// Holds the storage of the components and the files of the peer.
    directory: Arc<TempDir>,
    /// `None` while the source is stopped.
    harness: Option<Harness>,
    peer: Box<dyn Peer>,
    /// The first address in the health message, if the source listens.
    listen_address: String,
    received: Vec<String>,
    /// The length of `received` after the last call of [`Run::send`].
    received_at_send: usize,
}

impl<'a> Run<'a> {
    /// Starts only the peer.
    pub fn new(case: Case<'a>, timeouts: Timeouts) -> Result<Self, String> {
        let directory = Arc::new(tempfile::tempdir().map_err(|error| error.to_string())?);
        let peer = peers::start(case.driver.input, directory.path(), case.peers)
            .map_err(|error| format!("failed to start the peer: {error}"))?;

        Ok(Self {
            neighbor: NeighborControl::default(),
            case,
            timeouts,
            directory,
            harness: None,
            peer,
            listen_address: String::new(),
            received: Vec::new(),
            received_at_send: 0,
        })
    }

    /// Starts the peer and the source.
    pub fn start(case: Case<'a>, timeouts: Timeouts) -> Result<Self, String> {
        let mut run = Self::new(case, timeouts)?;
        run.restart()?;
        Ok(run)
    }

    /// Starts the stopped source.
    pub fn launch(&mut self) -> Result<(), String> {
        let mut blocks = self.case.driver.blocks.replace("$TIMEOUT", self.timeouts.value());
        blocks = blocks.replace("$PEER", &self.peer.location());
        for (placeholder, export) in OUTPUTS {
            let outputs = format!("[contract.sink.end.{export}, contract.neighbor.end.{export}]");
            blocks = blocks.replace(placeholder, &outputs);
        }

        let services = (self.case.suite.services)().with(self.neighbor.clone()).with(self.peer.environment());
        let harness = Harness::start_with(self.case.suite, self.directory.clone(), services);
        harness.load(&(blocks + sink::BLOCK + neighbor::BLOCK))?;
        self.harness = Some(harness);
        Ok(())
    }

    /// Starts the stopped source, and waits until it is ready for input.
    pub fn restart(&mut self) -> Result<(), String> {
        self.launch()?;

        let prefix = self.case.driver.input.ready_message();
        let rest = self.poll("the source did not become ready", || {
            self.health()?.message.strip_prefix(prefix).map(str::to_owned)
        })?;
        self.listen_address = rest.split([',', ' ']).next().unwrap_or_default().to_owned();

        self.wait_for_peer()
    }

    /// Stops the source at once, even if it has not confirmed its last records to its peer.
    pub fn stop(&mut self) -> Result<(), String> {
        let harness = self.harness.take().ok_or("the source is not running")?;
        let items = harness.items.clone();
        let failure = harness.shut_down();

        self.received.extend(items.take());
        failure.map_or(Ok(()), Err)
    }

    /// Sends the items with one write or request, if the protocol allows that.
    pub fn send(&mut self, items: &[&[u8]]) -> Result<Reply, String> {
        self.collect();
        self.received_at_send = self.received.len();

        self.peer.send(items, &self.listen_address).map_err(|error| format!("failed to send: {error}"))
    }

    /// Sends one record that contains `marker`.
    pub fn send_record(&mut self, marker: &str) -> Result<Reply, String> {
        self.send(&[&(self.case.driver.record)(marker)])
    }

    pub fn set_peer(&mut self, availability: Availability) -> Result<(), String> {
        self.peer
            .set_availability(availability)
            .map_err(|error| format!("failed to change the peer: {error}"))
    }

    pub fn slow_down_peer(&mut self) -> Result<(), String> {
        self.peer.slow_down().map_err(|error| format!("failed to slow down the peer: {error}"))
    }

    /// Waits until the source has confirmed all records to its peer.
    pub fn wait_for_peer(&self) -> Result<(), String> {
        self.poll("the source did not catch up with its peer", || self.peer.is_caught_up().then_some(()))
    }

    /// Waits for a record that contains `marker`. For a polled input, waits for a new measurement.
    pub fn wait_for(&mut self, marker: &str) -> Result<(), String> {
        let arrival = poll_until(self.case.suite.timeout, || {
            self.collect();
            let is_measured =
                self.case.driver.input.is_polled() && self.received.len() > self.received_at_send;
            (is_measured || self.count(marker) > 0).then_some(())
        });
        arrival.ok_or_else(|| format!("the record {marker:?} did not arrive: {:?}", self.health()))
    }

    /// Waits until at least `count` records have arrived.
    pub fn wait_for_records(&mut self, count: usize) -> Result<(), String> {
        let arrival = poll_until(self.case.suite.timeout, || {
            self.collect();
            (self.received.len() >= count).then_some(())
        });
        arrival
            .ok_or_else(|| format!("{} of {count} records arrived: {:?}", self.received.len(), self.health()))
    }

    /// Waits until a counter of the source is above zero.
    pub fn wait_for_count(&self, counter: &str) -> Result<(), String> {
        self.poll(&format!("{counter} did not increase"), || {
            (self.harness.as_ref()?.metric(&self.id(), counter) > 0).then_some(())
        })
    }

    pub fn wait_for_state(&self, state: HealthState) -> Result<(), String> {
        self.poll(&format!("the source did not become {}", state.as_str()), || {
            (self.health()?.state == state).then_some(())
        })
    }

    /// Checks that exactly one record has arrived for each marker. The measurements of a polled input have no
    /// markers, but their timestamps differ.
    pub fn expect_once(&self, markers: &[&str]) -> Result<(), String> {
        if self.case.driver.input.is_polled() {
            let distinct: HashSet<&String> = self.received.iter().collect();
            let has_duplicates = distinct.len() < self.received.len();
            return if has_duplicates { Err("a measurement arrived twice".to_owned()) } else { Ok(()) };
        }

        match markers.iter().find(|marker| self.count(marker) != 1) {
            Some(marker) => Err(format!("the record {marker:?} arrived {} times", self.count(marker))),
            None => Ok(()),
        }
    }

    /// Checks that exactly one record has arrived for each of the first `count` numbered markers.
    pub fn expect_numbered_once(&self, count: usize) -> Result<(), String> {
        let mut numbers: Vec<usize> =
            self.received.iter().filter_map(|text| items::marker_number(text)).collect();
        numbers.sort_unstable();

        if numbers.iter().copied().eq(0..count) {
            return Ok(());
        }

        let total = numbers.len();
        numbers.dedup();
        Err(format!("{total} records arrived for {count}, and {} of them are distinct", numbers.len()))
    }

    /// Polls until `probe` returns a value. The error has `failure` and the health of the source.
    fn poll<T>(&self, failure: &str, probe: impl FnMut() -> Option<T>) -> Result<T, String> {
        poll_until(self.case.suite.timeout, probe).ok_or_else(|| format!("{failure}: {:?}", self.health()))
    }

    fn collect(&mut self) {
        self.received.extend(self.harness.iter().flat_map(|harness| harness.items.take()));
    }

    fn count(&self, marker: &str) -> usize {
        self.received.iter().filter(|text| text.contains(marker)).count()
    }

    fn health(&self) -> Option<Health> {
        self.harness.as_ref()?.health(&self.id())
    }

    /// Returns the ID of the component that gets the input.
    fn id(&self) -> String {
        format!("{}.test", self.case.driver.blocks.split_whitespace().next().unwrap_or_default())
    }
}
