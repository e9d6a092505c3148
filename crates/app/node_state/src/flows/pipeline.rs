//! Derives from the accounts of the components how many items have entered the pipelines, and how many their
//! rules have removed.
//!
//! A rule that drops items on one branch removes nothing if another branch sends them. The accounts do not
//! identify items, so the branches are assumed to keep different ones, and the result is a lower bound.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use runtime::Controller;
use self_metrics::{AccountEntry, Fate};

use super::OTLP_ITEM_KINDS;
use crate::topology::{ItemKind, Topology};

/// What a component does with its input.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// It has no input.
    Source,
    /// It forwards within the call, so that the difference between its input and its output is removed.
    Filter,
    /// It may hold its input, and counts what it removes.
    Processor,
    /// It forwards its input as another kind of item.
    Converter,
    /// It derives other items from its input.
    Connector,
    /// It forwards to no component.
    Destination,
}

impl Role {
    fn of(component: &runtime::ComponentInfo) -> Self {
        match component.name.as_str() {
            _ if !component.has_receiver => Self::Source,
            name if name.starts_with("otelcol.processor.") => Self::Processor,
            name if name.starts_with("otelcol.connector.") => Self::Connector,
            _ if component.receivers.is_empty() => Self::Destination,
            name if name.starts_with("otelcol.") => Self::Converter,
            _ => Self::Filter,
        }
    }
}

/// The counts of one kind of item in a component.
#[derive(Clone, Default)]
struct Counts {
    forwarded: u64,
    lost: u64,
    /// By destination, which is empty outside writers.
    filtered: BTreeMap<String, u64>,
}

/// The totals of one kind of item in all pipelines.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Totals {
    /// Emitted by sources, or converted from another kind.
    pub entered: u64,
    /// Converted to another kind.
    pub converted: i64,
    /// Removed by rules on all branches.
    pub removed: i64,
}

/// The connections of one configuration, and the counts since it was loaded. Totals are compared instead of
/// the counts of a step, because a batch may be counted by its sender and its receiver in different steps.
#[derive(Default)]
pub(super) struct Pipeline {
    roles: HashMap<String, Role>,
    /// The receivers of each component, by the kind of item.
    routes: HashMap<(String, ItemKind), Vec<String>>,
    /// The number of endpoints of each writer.
    endpoints: HashMap<(String, ItemKind), usize>,
    counts: HashMap<(String, ItemKind), Counts>,
    reported: BTreeMap<ItemKind, Totals>,
}

impl Pipeline {
    /// Reads the running configuration, and starts over if its connections have changed. Returns the previous
    /// pipeline in that case.
    pub fn follow(&mut self, controller: &Controller) -> Option<Self> {
        let components = controller.components();
        let topology = Topology::read(controller, &components);
        let mut current = Self::default();

        for component in components.iter().filter(|component| component.modules.is_empty()) {
            current.roles.insert(component.id.clone(), Role::of(component));
            for kind in super::ITEM_KINDS {
                let receivers: Vec<String> =
                    topology.receivers(&component.id, kind).map(str::to_owned).collect();
                if !receivers.is_empty() {
                    current.routes.insert((component.id.clone(), kind), receivers);
                }
            }
        }
        for (id, report) in controller.endpoints() {
            *current.endpoints.entry((id, report.items)).or_default() += 1;
        }

        let is_same = (&self.roles, &self.routes, &self.endpoints)
            == (&current.roles, &current.routes, &current.endpoints);
        (!is_same).then(|| std::mem::replace(self, current))
    }

    /// Whether the configuration has this component.
    pub fn contains(&self, id: &str) -> bool {
        self.roles.contains_key(id)
    }

    /// Adds an increment of a component's account.
    pub fn add(&mut self, component: &Arc<str>, entry: &AccountEntry, count: u64) {
        let counts = self.counts.entry((component.to_string(), entry.items)).or_default();
        match entry.fate {
            Fate::Forwarded => counts.forwarded += count,
            Fate::Filtered => *counts.filtered.entry(entry.destination.clone()).or_default() += count,
            Fate::Lost(_) => counts.lost += count,
            Fate::Delivered => {}
        }
    }

    /// Returns the change of the totals since the previous call.
    pub fn take_changes(&mut self) -> Vec<(ItemKind, Totals)> {
        let mut changes = Vec::new();
        for kind in super::ITEM_KINDS {
            let totals = Walk::new(self, kind).totals();
            let before = self.reported.insert(kind, totals).unwrap_or_default();
            let change = Totals {
                entered: totals.entered.saturating_sub(before.entered),
                converted: totals.converted - before.converted,
                removed: totals.removed - before.removed,
            };
            changes.extend((change != Totals::default()).then_some((kind, change)));
        }
        changes
    }
}

/// A pass over the pipelines of one kind of item.
struct Walk<'a> {
    pipeline: &'a Pipeline,
    kind: ItemKind,
    received: HashMap<&'a str, u64>,
    /// The share of each component's input that no rule removes.
    kept: HashMap<&'a str, f64>,
}

impl<'a> Walk<'a> {
    fn new(pipeline: &'a Pipeline, kind: ItemKind) -> Self {
        let mut walk = Self { pipeline, kind, received: HashMap::new(), kept: HashMap::new() };
        for id in pipeline.roles.keys() {
            let forwarded = walk.counts(id).forwarded;
            walk.receivers(id).iter().for_each(|to| *walk.received.entry(to).or_default() += forwarded);
        }
        walk
    }

    fn counts(&self, id: &str) -> Counts {
        self.pipeline.counts.get(&(id.to_owned(), self.kind)).cloned().unwrap_or_default()
    }

    fn receivers(&self, id: &str) -> &'a [String] {
        self.pipeline.routes.get(&(id.to_owned(), self.kind)).map_or(&[], Vec::as_slice)
    }

    fn totals(mut self) -> Totals {
        let mut totals = Totals::default();
        let mut removed = 0.0;

        for (id, role) in &self.pipeline.roles {
            let Counts { forwarded, lost, filtered } = self.counts(id);
            let received = self.received.get(id.as_str()).copied().unwrap_or_default();
            let filtered: u64 = filtered.values().sum();
            match role {
                Role::Source | Role::Converter | Role::Connector if forwarded > 0 => {
                    totals.entered += forwarded;
                    removed += forwarded as f64 * (1.0 - self.kept_behind(id));
                }
                Role::Converter => totals.converted += received.saturating_sub(filtered + lost) as i64,
                // A clustered processor also gets items from other nodes.
                Role::Processor => removed += filtered.saturating_sub(received) as f64,
                _ => {}
            }
        }
        Totals { removed: removed.round() as i64, ..totals }
    }

    /// Returns the share of a component's output that no rule removes.
    fn kept_behind(&mut self, id: &str) -> f64 {
        let roles = &self.pipeline.roles;
        let mut branches =
            self.receivers(id).iter().filter(|to| roles.get(*to) != Some(&Role::Connector)).peekable();
        if branches.peek().is_none() {
            return 1.0;
        }
        branches.map(|to| self.kept_by(to)).sum::<f64>().min(1.0)
    }

    /// Returns the share of a component's input that no rule removes, here or later.
    fn kept_by(&mut self, id: &'a str) -> f64 {
        if let Some(known) = self.kept.get(id) {
            return *known;
        }

        let Counts { forwarded, lost, filtered } = self.counts(id);
        let received = self.received.get(id).copied().unwrap_or_default();
        let share = |count: u64| (count as f64 / received.max(1) as f64).min(1.0);
        let filtered = filtered.into_values().map(share).sum::<f64>();

        // The placeholder ends a cycle.
        self.kept.insert(id, 1.0);
        let kept = match self.pipeline.roles.get(id) {
            Some(Role::Filter) if !OTLP_ITEM_KINDS.contains(&self.kind) && received > 0 => {
                share(lost) + share(forwarded) * self.kept_behind(id)
            }
            Some(Role::Processor) => {
                share(lost) + (1.0 - filtered - share(lost)).max(0.0) * self.kept_behind(id)
            }
            _ => {
                let endpoints = self.pipeline.endpoints.get(&(id.to_owned(), self.kind)).copied();
                endpoints.unwrap_or(1) as f64 - filtered
            }
        };
        let kept = kept.clamp(0.0, 1.0);
        self.kept.insert(id, kept);
        kept
    }
}

#[cfg(test)]
mod tests {
    use self_metrics::LossCause;
    use self_metrics::items::{DATA_POINTS, SAMPLES, SPANS};

    use super::*;

    /// Each component has its role, its receivers and its counts.
    type Component<'a> = (&'a str, Role, &'a [&'a str], &'a [(Fate, u64)]);

    fn totals(kind: ItemKind, components: &[Component<'_>]) -> Totals {
        let mut pipeline = Pipeline::default();
        for (id, role, receivers, counts) in components {
            pipeline.roles.insert((*id).to_owned(), *role);
            pipeline
                .routes
                .insert(((*id).to_owned(), kind), receivers.iter().map(|to| (*to).to_owned()).collect());
            for (fate, count) in *counts {
                pipeline.add(&(*id).into(), &AccountEntry::new(kind, *fate), *count);
            }
        }
        let totals = pipeline.take_changes().pop().unwrap().1;
        assert_eq!(pipeline.take_changes(), []);
        totals
    }

    #[test]
    fn branches_that_split_the_input_remove_nothing() {
        let split = |second| {
            totals(
                SAMPLES,
                &[
                    ("scrape", Role::Source, &["a", "b"], &[(Fate::Forwarded, 100)]),
                    ("a", Role::Filter, &["write"], &[(Fate::Forwarded, 30)]),
                    ("b", Role::Filter, &["write"], &[(Fate::Forwarded, second)]),
                    ("write", Role::Destination, &[], &[]),
                ],
            )
        };
        assert_eq!((split(70).entered, split(70).removed), (100, 0));
        assert_eq!(split(50).removed, 20);
    }

    #[test]
    fn rules_before_two_writers_and_in_a_writer_count_once_and_losses_do_not() {
        let lost = (Fate::Lost(LossCause::Limit), 10);
        let copied = totals(
            SAMPLES,
            &[
                ("scrape", Role::Source, &["filter"], &[(Fate::Forwarded, 100)]),
                ("filter", Role::Filter, &["a", "b"], &[(Fate::Forwarded, 60), lost]),
                ("a", Role::Destination, &[], &[(Fate::Filtered, 5)]),
                ("b", Role::Destination, &[], &[]),
            ],
        );
        assert_eq!(copied.removed, 30);

        let single = totals(
            SAMPLES,
            &[
                ("scrape", Role::Source, &["a"], &[(Fate::Forwarded, 100)]),
                ("a", Role::Destination, &[], &[(Fate::Filtered, 5)]),
            ],
        );
        assert_eq!(single.removed, 5);
    }

    #[test]
    fn waiting_spans_are_not_removed_and_a_connector_keeps_none() {
        let spans = totals(
            SPANS,
            &[
                ("otlp", Role::Source, &["metrics", "sampler"], &[(Fate::Forwarded, 100)]),
                ("metrics", Role::Connector, &[], &[]),
                ("sampler", Role::Processor, &["batch"], &[(Fate::Forwarded, 20), (Fate::Filtered, 40)]),
                ("batch", Role::Processor, &["export"], &[]),
                ("export", Role::Destination, &[], &[]),
            ],
        );
        assert_eq!(spans.removed, 40);
    }

    #[test]
    fn converted_items_are_output() {
        let points = totals(
            DATA_POINTS,
            &[
                ("otlp", Role::Source, &["convert"], &[(Fate::Forwarded, 100)]),
                ("convert", Role::Converter, &[], &[(Fate::Lost(LossCause::Unsupported), 1)]),
            ],
        );
        assert_eq!(points, Totals { entered: 100, converted: 99, removed: 0 });
    }
}
