//! Finds the `discovery.relabel` components that drop all targets of a discovery that no other component
//! uses.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::Targets;
use discovery_components::relabel::Arguments as Relabel;
use model::{Labels, LabelsList, LazyLabels};
use node_state::topology;
use runtime::{ComponentInfo, Controller};
use syntax::FromValue as _;

use super::graph::FlowGraph;
use super::opt_in::awaits_opt_in;
use super::{MIN_SILENCE, Reasons};

const RELABEL: &str = "discovery.relabel";
/// The names under which components export targets.
const TARGET_EXPORTS: [&str; 2] = ["output", "targets"];
const REASON: &str = "no other component uses these targets";
/// How long a search of the graph is reused. It may compare every target, and a job without targets is a
/// permanent state in many Kubernetes clusters.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// Follows the output of all `discovery.relabel` components.
#[derive(Default)]
pub(super) struct TargetMonitor {
    /// Since when each component has dropped all of its input.
    empty_since: HashMap<String, Instant>,
    last_search: Option<Search>,
}

/// The result of a search of the graph, and the state for which it is valid.
struct Search {
    at: Instant,
    config_hash: Option<String>,
    blocked: HashSet<String>,
    dead_ends: HashSet<String>,
}

impl TargetMonitor {
    /// Takes a reading and returns the dead ends.
    pub fn observe(
        &mut self,
        controller: &Controller,
        components: &[ComponentInfo],
        now: Instant,
    ) -> Reasons {
        let previous = std::mem::take(&mut self.empty_since);
        for ComponentInfo { id, name, .. } in components {
            if name == RELABEL && drops_all_targets(controller, id) {
                self.empty_since.insert(id.clone(), previous.get(id).copied().unwrap_or(now));
            }
        }

        let blocked = self.empty_since.iter().filter(|(_, since)| now - **since >= MIN_SILENCE);
        let blocked: HashSet<String> = blocked.map(|(id, _)| id.clone()).collect();
        if blocked.is_empty() {
            self.last_search = None;
            return Reasons::new();
        }

        let config_hash = controller.config_hash();
        self.last_search.take_if(|search| {
            search.blocked != blocked
                || search.config_hash != config_hash
                || now - search.at >= SEARCH_INTERVAL
        });
        let search = self.last_search.get_or_insert_with(|| {
            // An unused opt-in job stays blocked in the search, so that it hides no other job's mistake.
            let mut dead_ends = find_dead_ends(controller, components, blocked.clone());
            dead_ends
                .retain(|id| !relabel_arguments(controller, id).is_some_and(|found| awaits_opt_in(&found)));

            Search { at: now, config_hash, blocked, dead_ends }
        });

        search.dead_ends.iter().map(|id| (id.clone(), REASON.to_owned())).collect()
    }
}

fn relabel_arguments(controller: &Controller, id: &str) -> Option<Arc<Relabel>> {
    controller.arguments(id)?.as_any().downcast::<Relabel>().ok()
}

fn drops_all_targets(controller: &Controller, id: &str) -> bool {
    let arguments = relabel_arguments(controller, id);
    let has_input = arguments.is_some_and(|arguments| !arguments.targets.0.is_empty());

    has_input && exported_targets(controller, id).is_some_and(|output| output.is_empty())
}

fn exported_targets(controller: &Controller, id: &str) -> Option<LabelsList> {
    let exports = controller.exports(id)?.to_object()?;
    let value = TARGET_EXPORTS.iter().find_map(|name| exports.get(name))?;
    Some(Targets::from_value(value).ok()?.0)
}

fn input_targets(controller: &Controller, id: &str) -> Option<LabelsList> {
    let arguments = controller.arguments(id)?.to_body();
    Some(Targets::from_value(topology::attribute(&arguments, "targets")?).ok()?.0)
}

/// Connects the components by their targets, not by their references. A reference may be to a component's
/// `rules`, and targets may pass through module arguments and functions.
fn find_dead_ends(
    controller: &Controller,
    components: &[ComponentInfo],
    blocked: HashSet<String>,
) -> HashSet<String> {
    let mut producers = Producers::default();
    let mut edges = HashMap::<String, Vec<String>>::new();
    let mut sources = Vec::new();

    // Components are in evaluation order, so a producer precedes its consumers.
    for ComponentInfo { id, .. } in components.iter().filter(|info| info.modules.is_empty()) {
        let upstream = producers.of(&input_targets(controller, id).unwrap_or_default());
        if upstream.is_empty() {
            sources.push(id);
        }
        for producer in upstream {
            edges.entry(producer.to_owned()).or_default().push(id.clone());
        }

        producers.add(id, exported_targets(controller, id).unwrap_or_default());
    }

    FlowGraph { edges, blocked }.dead_ends(sources)
}

/// The exported target lists with the IDs of their components, by their first target.
#[derive(Default)]
struct Producers<'a>(HashMap<Labels, Vec<(&'a str, LabelsList)>>);

impl<'a> Producers<'a> {
    fn add(&mut self, id: &'a str, targets: LabelsList) {
        let Some(first) = targets.iter().next() else { return };
        self.0.entry(first).or_default().push((id, targets));
    }

    /// Returns the components whose lists were concatenated to form `input`.
    fn of(&self, input: &LabelsList) -> Vec<&'a str> {
        let input: Vec<&LazyLabels> = input.members().collect();
        let mut remaining = input.as_slice();
        let mut ids = Vec::new();

        while let Some(first) = remaining.first() {
            let candidates = self.0.get(&first.labels()).into_iter().flatten();
            let prefixes: Vec<_> = candidates
                .filter(|(_, list)| {
                    list.len() <= remaining.len()
                        && list.members().zip(remaining).all(|(left, right)| left.has_same_labels(right))
                })
                .collect();

            // A shorter list is the output of another filter of the same targets.
            let longest = prefixes.iter().map(|(_, list)| list.len()).max().unwrap_or(1);
            ids.extend(prefixes.iter().filter(|(_, list)| list.len() == longest).map(|(id, _)| *id));
            remaining = &remaining[longest..];
        }

        ids
    }
}
