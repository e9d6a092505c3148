//! Counts the items that pass through a component while a live debugging stream shows a sample of them.

use component::{Tap, TapEvent};
use node_state::numbers::number;
use node_state::topology::{ItemKind, Topology};
use runtime::Controller;

/// The numbers of items since a stream started.
#[derive(Clone, Copy, Debug, Default, serde::Deserialize, PartialEq, Eq, serde::Serialize)]
#[serde(default)]
pub(crate) struct ItemCounts {
    /// `None` for a source.
    received: Option<u64>,
    /// `None` for a component that forwards to no other.
    forwarded: Option<u64>,
    /// The shown items that the component received.
    shown_inputs: u64,
    /// The shown items that it produced, or whose input is unknown.
    shown_outputs: u64,
}

impl ItemCounts {
    /// The items that the stream omitted because of its filter or its rate limit.
    pub fn skipped(&self) -> u64 {
        // Sources and converters publish only their output.
        match self.received {
            Some(received) if self.shown_inputs > 0 || self.shown_outputs == 0 => {
                received.saturating_sub(self.shown_inputs)
            }
            _ => self.forwarded.unwrap_or_default().saturating_sub(self.shown_outputs),
        }
    }

    /// Adds the counts of another node.
    pub fn plus(self, other: Self) -> Self {
        let sum = |own: Option<u64>, other| own.into_iter().chain(other).reduce(u64::saturating_add);
        Self {
            received: sum(self.received, other.received),
            forwarded: sum(self.forwarded, other.forwarded),
            shown_inputs: self.shown_inputs + other.shown_inputs,
            shown_outputs: self.shown_outputs + other.shown_outputs,
        }
    }

    /// Describes the counts in a sentence.
    pub fn describe(&self) -> String {
        let counts = [
            (self.received, "received"),
            (self.forwarded, "forwarded"),
            (Some(self.shown_inputs + self.shown_outputs), "shown"),
            (Some(self.skipped()), "skipped by the filter or the rate limit"),
        ];
        let counts =
            counts.into_iter().filter_map(|(count, name)| Some(format!("{} {name}", number(count?))));

        format!("Items since the stream started: {}.", counts.collect::<Vec<_>>().join(", "))
    }
}

/// Reads the counters of a component and of its senders.
pub(crate) struct ItemCounter {
    id: String,
    tap: Tap,
    topology: Topology,
    senders: Vec<(String, Tap)>,
    received_before: u64,
    forwarded_before: u64,
    counts: ItemCounts,
}

impl ItemCounter {
    /// Starts counting the items of the component `id`, whose tap is `tap`.
    pub fn start(controller: &Controller, id: &str, tap: Tap) -> Self {
        let topology = Topology::read(controller, &controller.components());
        let senders = topology.senders(id).into_iter();
        let senders =
            senders.filter_map(|sender| Some((sender.to_owned(), controller.tap(sender)?))).collect();

        let mut counter = Self {
            id: id.to_owned(),
            tap,
            topology,
            senders,
            received_before: 0,
            forwarded_before: 0,
            counts: ItemCounts::default(),
        };
        counter.received_before = counter.total_received();
        counter.forwarded_before = counter.total_forwarded();
        counter
    }

    /// Counts an item that the stream shows.
    pub fn count_shown(&mut self, event: &TapEvent) {
        match event.input {
            Some(_) => self.counts.shown_inputs += 1,
            None => self.counts.shown_outputs += 1,
        }
    }

    /// Returns the current counts.
    pub fn read(&self) -> ItemCounts {
        let received = self.total_received().saturating_sub(self.received_before);
        let forwarded = self.total_forwarded().saturating_sub(self.forwarded_before);

        ItemCounts {
            received: (!self.senders.is_empty()).then_some(received),
            forwarded: self.topology.has_receivers(&self.id).then_some(forwarded),
            ..self.counts
        }
    }

    fn total_received(&self) -> u64 {
        let totals = self
            .senders
            .iter()
            .flat_map(|(sender, tap)| tap.sent().into_iter().filter(|(kind, _)| self.receives(sender, kind)));
        totals.map(|(_, total)| total).sum()
    }

    fn receives(&self, sender: &str, kind: ItemKind) -> bool {
        self.topology.receivers(sender, kind).any(|receiver| receiver == self.id)
    }

    fn total_forwarded(&self) -> u64 {
        self.tap.sent().into_iter().map(|(_, total)| total).sum()
    }
}
