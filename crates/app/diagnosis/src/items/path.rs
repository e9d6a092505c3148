//! Follows the observed items from where they first appear to the ends of each node's pipeline.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use node_state::log_sources::LogSourceState;

use super::Observations;
use super::observation::{Hop, Losses, Observation};
use crate::evidence::Fact;
use crate::report::{Diagnosis, Outcome, Stage, Step};

/// The number of results that are listed beside the worst one.
const MAX_OTHERS: usize = 10;

/// Returns the fate of `items`, such as "spans of cart", or `None` if no node has a source or an item.
pub(super) fn follow(nodes: &Observations, items: &str) -> Option<Diagnosis> {
    let mut fates = Vec::new();
    let mut dormant = Vec::new();

    for node in nodes.values() {
        let mut walk = Walk { nodes, node, items, fates: HashMap::new() };
        fates.extend(starts(node).into_iter().map(|id| walk.start_at(id)));

        for source in &node.sources {
            let fate = Diagnosis::ending_at(Vec::new(), source.step.clone());
            match source.state {
                LogSourceState::Failed => fates.push(fate),
                LogSourceState::Missing | LogSourceState::Inactive => dormant.push(fate),
                LogSourceState::Reading => {}
            }
        }
    }

    // A path may exist on only some nodes, and a pod may have finished containers.
    if fates.is_empty() {
        return worst(dormant);
    }

    // Items that are passed to another node are followed there.
    if !fates.iter().all(is_relayed) {
        fates.retain(|fate| !is_relayed(fate));
    }

    let mut diagnosis = worst(fates)?;
    if diagnosis.result.outcome() == Outcome::Sent {
        diagnosis.result.text = format!("the {items} pass the pipeline, and {}", diagnosis.result.text);
    }
    Some(diagnosis)
}

/// Whether items have entered a component that holds them, and none has left it on any node.
pub(super) fn is_waiting(nodes: &Observations) -> bool {
    nodes.values().any(|node| {
        let mut entered = node.hops.values().filter(|hop| hop.has_passed).flat_map(|hop| &hop.next);
        entered.any(|id| node.hops.get(id).is_some_and(|hop| hop.is_buffer) && !is_seen_anywhere(nodes, id))
    })
}

fn is_seen_anywhere(nodes: &Observations, id: &str) -> bool {
    nodes.values().any(|node| node.hops.get(id).is_some_and(Hop::is_seen))
}

fn is_relayed(fate: &Diagnosis) -> bool {
    (fate.result.stage, fate.result.outcome()) == (Stage::Forwarding, Outcome::Sent)
}

/// Returns the components that have the subject, and do not receive it from another one.
fn starts(node: &Observation) -> Vec<&str> {
    let seen = node.hops.iter().filter(|(_, hop)| hop.is_seen()).map(|(id, _)| id.as_str());
    let open = node.sources.iter().filter(|source| source.state == LogSourceState::Reading);
    let involved: BTreeSet<&str> = seen.chain(open.map(|source| source.component.as_str())).collect();

    let mut downstream = BTreeSet::new();
    let mut pending: Vec<&str> = involved.iter().copied().collect();
    while let Some(id) = pending.pop() {
        for next in node.hops.get(id).into_iter().flat_map(|hop| &hop.next) {
            if downstream.insert(next.as_str()) {
                pending.push(next);
            }
        }
    }

    involved.difference(&downstream).copied().collect()
}

/// A pass over one node's pipeline.
struct Walk<'a> {
    nodes: &'a Observations,
    node: &'a Observation,
    items: &'a str,
    /// The fate of the items that enter each visited component.
    fates: HashMap<&'a str, Diagnosis>,
}

impl<'a> Walk<'a> {
    /// Follows the items of a component, and adds the state of its open log sources.
    fn start_at(&mut self, id: &'a str) -> Diagnosis {
        let mut fate = self.follow(id);

        // One source that is known to be read suffices, because a pod may have silent containers.
        let sources = self.node.sources.iter();
        let open = sources.filter(|source| source.component == id && source.state == LogSourceState::Reading);
        let priority = |step: &&Step| (step.outcome() != Outcome::Pending, step.outcome());
        let Some(step) = open.map(|source| &source.step).min_by_key(priority) else { return fate };

        // The state of a queue does not concern a source that has put nothing into it.
        let is_silent = step.outcome() == Outcome::Unconfirmed && fate.result.stage == Stage::Queue;
        if is_silent || (fate.result.outcome() == Outcome::Sent && step.outcome() != Outcome::Sent) {
            fate.result = step.clone();
        }
        if fate.steps.first().is_some_and(|first| first.stage == Stage::Processing) {
            fate.steps.remove(0);
        }
        fate.steps.insert(0, step.clone());
        fate
    }

    fn follow(&mut self, id: &'a str) -> Diagnosis {
        if let Some(known) = self.fates.get(id) {
            return known.clone();
        }

        // The placeholder also ends a cycle.
        let unknown = Step::new(Stage::Processing, Outcome::Unconfirmed, format!("{id} cannot be followed"));
        let unknown = Diagnosis::ending_at(Vec::new(), unknown);
        self.fates.insert(id, unknown.clone());

        let node = self.node;
        let Some(hop) = node.hops.get(id) else { return unknown };
        let rest = if hop.next.is_empty() {
            worst(hop.ends.iter().map(|end| Diagnosis::ending_at(Vec::new(), end.clone())).collect())
        } else {
            of_branches(hop.next.iter().map(|next| self.follow(next)).collect())
        };

        let fate = prepend(self.step(id, hop).at(&hop.location), rest.unwrap_or(unknown));
        self.fates.insert(id, fate.clone());
        fate
    }

    /// Describes what one component does with the items.
    fn step(&self, id: &str, hop: &Hop) -> Step {
        let items = self.items;
        let step = |outcome: Outcome, text: String| Step::new(Stage::Processing, outcome, text);

        if let Some(reason) = &hop.dropped_by {
            // A rare item that passes may be sampled only by the next component.
            let is_next_seen = hop.next.iter().any(|next| self.node.hops.get(next).is_some_and(Hop::is_seen));
            let (outcome, share) = if hop.has_passed || is_next_seen {
                (Outcome::Partial, "some")
            } else {
                (Outcome::NotSent, "all observed")
            };
            let remedy = hop.loss.map_or(
                "If that is not intended, change it; collector tap lists the dropped items.",
                |cause| cause.remedy(),
            );
            return step(outcome, format!("{share} {items} are dropped in {id} by {reason}"))
                .with_remedy(remedy);
        }

        if hop.has_passed {
            return step(Outcome::Sent, format!("{items} were observed in {id}"));
        }
        if hop.is_clustered && is_seen_anywhere(self.nodes, id) {
            return Step::passed(Stage::Forwarding, format!("{id} passes them to another node"));
        }

        match hop.losses {
            Losses::None => step(Outcome::Sent, format!("{id} has dropped nothing since it started")),
            Losses::All => step(Outcome::NotSent, format!("{id} has dropped all of its input"))
                .with_remedy("Repeat the command while lines are written, to find the stage or rule."),
            Losses::Possible => {
                let text = format!("{id} may drop items, and no {items} were observed leaving it");
                step(Outcome::Unconfirmed, text).with_remedy(
                    "Repeat the command while the application is active, or name the job if labels change.",
                )
            }
        }
    }
}

/// Combines the `step` of a component with the fate of its output.
fn prepend(step: Step, mut rest: Diagnosis) -> Diagnosis {
    if step.outcome() == Outcome::NotSent || step.stage == Stage::Forwarding {
        return Diagnosis::ending_at(Vec::new(), step);
    }

    // Only a later step at which all items end is more important than a loss or a doubt here.
    let is_decisive = match step.outcome() {
        Outcome::Sent => false,
        Outcome::Partial => rest.result.outcome() <= Outcome::Partial,
        _ => !matches!(rest.result.outcome(), Outcome::NotSent | Outcome::Partial),
    };
    if is_decisive {
        let later = std::mem::replace(&mut rest.result, step.clone());
        rest.others.extend(Some(later).filter(|later| later.outcome() != Outcome::Sent));
    }

    rest.steps.insert(0, step);
    rest
}

/// Combines the fates of copies of the same items. A branch that filters is intended if another one delivers.
fn of_branches(branches: Vec<Diagnosis>) -> Option<Diagnosis> {
    let distance = |fate: &Diagnosis| match (fate.result.stage, fate.result.outcome()) {
        (Stage::Forwarding, Outcome::NotSent) => Distance::NoWriter,
        (Stage::Processing, Outcome::NotSent) => Distance::Dropped,
        (Stage::Processing, _) => Distance::Filtered,
        _ => Distance::AtWriter,
    };

    let is_delivered = branches.iter().any(|fate| fate.result.outcome() == Outcome::Sent);
    let closest = branches.iter().map(distance).min()?;
    let limit = if is_delivered { Distance::AtWriter } else { closest.max(Distance::Filtered) };
    let (relevant, rest): (Vec<_>, Vec<_>) = branches.into_iter().partition(|fate| distance(fate) <= limit);

    let is_filter = |step: &&Step| (step.stage, step.outcome()) == (Stage::Processing, Outcome::Partial);
    let filters = relevant.iter().map(|fate| &fate.result).filter(is_filter);
    let filter_count = filters.map(|step| &step.text).collect::<BTreeSet<_>>().len();

    let mut fate = worst(relevant)?;
    if filter_count > 1 && fate.result.stage == Stage::Processing {
        fate.result.add_fact(Fact::ComplementaryFilters);
        fate.result.add_remedy("Another branch may send the dropped items.");
    }

    let filtered = rest.into_iter().filter(|other| distance(other) != Distance::NoWriter);
    fate.others.extend(filtered.map(|other| other.result));
    Some(fate)
}

/// How far the items of a branch stay from a receiver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    AtWriter,
    Filtered,
    Dropped,
    NoWriter,
}

/// Combines fates that should all be `Sent`. The worst one determines the first line.
fn worst(mut fates: Vec<Diagnosis>) -> Option<Diagnosis> {
    fates.sort_by_key(|fate| Reverse(fate.result.outcome()));
    let best = fates.last()?.result.outcome();

    let mut fates = fates.into_iter();
    let mut first = fates.next()?;
    for other in fates {
        let is_new = other.result != first.result && !first.others.contains(&other.result);
        if is_new && first.others.len() < MAX_OTHERS {
            first.others.push(other.result);
        }
    }

    first.result.add_fact(Fact::OtherItems(best));
    Some(first)
}
