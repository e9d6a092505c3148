//! The body of `/api/v1/plan/state`: the outline, the exports and the targets of a node, as lines of JSON.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::{Labels, LabelsList};
use node_state::NodeState;
use runtime::{Controller, EvaluatedBlock, Preview};
use serde::{Deserialize, Serialize};
use syntax::{Statement, Value};

use crate::deltas::{self, Delta};
use crate::outline::{Component, Role};
use crate::targets;
use crate::values::{self, Export};

/// The number of label sets in a line, which is all that a node holds in memory.
const SETS_PER_LINE: usize = 512;
/// How long a node waits for a moment at which no update of a discovery is on its way to a job.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);
const CONVERGENCE_INTERVAL: Duration = Duration::from_millis(20);
/// The limit of a line. The longest has the outline and the exported files.
const MAX_LINE_BYTES: usize = 256 << 20;

#[derive(Deserialize, Serialize)]
enum Line {
    Outline(Box<Outline>),
    /// More members of the list with this index.
    List(usize, Vec<Delta>),
    /// More targets of the job with this ID.
    Targets(String, Vec<Delta>),
    /// The node's state kept changing.
    Unconverged,
    End,
}

#[derive(Default, Deserialize, Serialize)]
struct Outline {
    nodes: Vec<String>,
    hostname: String,
    variables: BTreeMap<String, String>,
    components: Vec<Component>,
    /// By component ID. Those of `discovery.relabel` are omitted, because the command computes them.
    exports: BTreeMap<String, Export>,
    /// The number of targets of each `prometheus.operator.*` component.
    monitored_targets: BTreeMap<String, usize>,
}

/// Writes the state of this node. It blocks.
pub fn write_state(this_node: &NodeState, out: &mut dyn Write) -> io::Result<()> {
    let mut write = |line: Line| out.write_all(&[serde_json::to_vec(&line)?, b"\n".to_vec()].concat());
    let Some(blocks) = this_node.data_runtime.block_on(converged_blocks(&this_node.controller)) else {
        return write(Line::Unconverged);
    };

    let (outline, lists) = outline(this_node, &blocks);
    let components = outline.components.clone();
    write(Line::Outline(Box::new(outline)))?;

    for (index, list) in lists.iter().enumerate() {
        batches(list.iter()).try_for_each(|deltas| write(Line::List(index, deltas::mask_by_name(deltas))))?;
    }
    for (block, _) in blocks.iter().zip(&components).filter(|(_, component)| component.job.is_some()) {
        batches(targets::of_job(block))
            .try_for_each(|deltas| write(Line::Targets(block.id.clone(), deltas)))?;
    }
    write(Line::End)
}

fn batches(mut sets: impl Iterator<Item = Labels>) -> impl Iterator<Item = Vec<Delta>> {
    std::iter::from_fn(move || {
        Some(deltas::encode(sets.by_ref().take(SETS_PER_LINE))).filter(|batch| !batch.is_empty())
    })
}

/// Returns a state in which the targets of each job result from the exports of the discoveries. Otherwise a
/// pod that has just started would appear as a change.
async fn converged_blocks(controller: &Controller) -> Option<Vec<EvaluatedBlock>> {
    let deadline = Instant::now() + CONVERGENCE_TIMEOUT;
    let is_current = |block: &EvaluatedBlock| {
        let address = |arguments: &Arc<dyn component::ErasedArguments>| Arc::as_ptr(arguments).cast::<()>();
        let Some(arguments) = controller.arguments(&block.id) else { return true };
        block.arguments.as_ref().map(address) == Some(address(&arguments))
            && (block.name == "foreach" || controller.exports(&block.id) == block.exports)
    };

    while Instant::now() < deadline {
        if controller.is_converged().await {
            let blocks = controller.evaluated_blocks();
            if controller.is_converged().await && blocks.iter().all(is_current) {
                return Some(blocks);
            }
        }
        tokio::time::sleep(CONVERGENCE_INTERVAL).await;
    }
    None
}

fn outline(this_node: &NodeState, blocks: &[EvaluatedBlock]) -> (Outline, Vec<LabelsList>) {
    let peers = this_node
        .cluster
        .as_ref()
        .map(|cluster| cluster.peers().iter().map(|peer| peer.name.clone()).collect());
    let mut outline = Outline {
        nodes: peers.unwrap_or_else(|| vec![this_node.name.to_string()]),
        hostname: platform::host::name().unwrap_or_default(),
        variables: values::variables(blocks),
        ..Outline::default()
    };
    let (pools, mut lists) = (this_node.targets.pools(), Vec::new());

    let mut arguments_by_input: HashMap<&str, Vec<&Value>> = HashMap::new();
    for block in blocks {
        for input in &block.inputs {
            arguments_by_input
                .entry(input.as_str())
                .or_default()
                .extend(values::attributes(&block.redacted_arguments));
        }
    }

    for block in blocks {
        let component = Component::new(block, &this_node.controller);
        if component.role == Role::Monitors {
            let pools = pools.iter().filter(|pool| super::pages::is_first_replica_of(&pool.pool, &block.id));
            outline.monitored_targets.insert(block.id.clone(), pools.map(|pool| pool.known.len()).sum());
        }

        if let Some(exports) = block
            .exports
            .as_ref()
            .filter(|_| !matches!(component.role, Role::TargetRules(_)) && block.name != "foreach")
        {
            let redacted = block.redacted_exports.iter().filter_map(|statement| match statement {
                Statement::Attribute { name, value } => Some((name.as_str(), value.clone())),
                Statement::Block { .. } => None,
            });
            let readers = arguments_by_input.get(block.id.as_str()).map_or(&[][..], Vec::as_slice);
            let exports = Export::new(exports, &Value::object(redacted.collect()), readers, &mut lists);
            outline.exports.extend(exports.map(|exports| (block.id.clone(), exports)));
        }
        outline.components.push(component);
    }

    (outline, lists)
}

/// What a node has reported about itself.
pub struct RunningState {
    /// The names of the cluster's nodes.
    pub nodes: Vec<String>,
    /// The variables and the host name. A variable whose value is unknown is absent.
    pub environment: Preview,
    /// The exports of the components that a preview mocks, by ID.
    pub exports: HashMap<String, Value>,
    pub(super) components: Vec<Component>,
    pub(super) targets: HashMap<String, Vec<Labels>>,
    pub(super) monitored_targets: BTreeMap<String, usize>,
}

impl RunningState {
    /// Returns the exports for the discoveries of `preview` that equal a running one with another ID.
    #[must_use]
    pub fn exports_of_renamed(&self, preview: &Controller) -> HashMap<String, Value> {
        let blocks = preview.evaluated_blocks();
        let exports = |block| {
            let component = Component::new(block, preview);
            let running = self.equal_discovery(&component).filter(|running| running.id != component.id)?;
            Some((component.id, self.exports.get(&running.id)?.clone()))
        };
        blocks.iter().filter_map(exports).collect()
    }

    /// Returns a running discovery with the same arguments, preferably the one with the same ID.
    pub(super) fn equal_discovery(&self, new: &Component) -> Option<&Component> {
        if !new.name.starts_with("discovery.")
            || new.role != Role::Other
            || new.job.is_some()
            || new.settings.is_none()
        {
            return None;
        }

        let is_equal = |old: &&Component| {
            old.name == new.name
                && (old.settings == new.settings || old.id == new.id && old.source == new.source)
        };
        self.components.iter().filter(is_equal).max_by_key(|old| old.id == new.id)
    }
}

/// Decodes the response while it arrives.
#[derive(Default)]
pub struct StateReader {
    partial_line: Vec<u8>,
    outline: Outline,
    lists: HashMap<usize, Vec<Labels>>,
    targets: HashMap<String, Vec<Labels>>,
    is_complete: bool,
}

impl StateReader {
    /// Adds the next bytes of the response.
    ///
    /// # Errors
    /// The response is invalid, or the node reports that it has no consistent state.
    pub fn push(&mut self, data: &[u8]) -> Result<(), String> {
        for piece in data.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(piece);
            if self.partial_line.len() > MAX_LINE_BYTES {
                return Err(format!("a line of the response exceeds {} MiB", MAX_LINE_BYTES >> 20));
            } else if !piece.ends_with(b"\n") {
                continue;
            }

            match serde_json::from_slice(&self.partial_line)
                .map_err(|_| "--server sent an unexpected response")?
            {
                Line::Outline(outline) => self.outline = *outline,
                Line::List(index, deltas) => {
                    self.lists.entry(index).or_default().extend(deltas::decode(&deltas))
                }
                Line::Targets(id, deltas) => {
                    self.targets.entry(id).or_default().extend(deltas::decode(&deltas))
                }
                Line::Unconverged => {
                    return Err("the node's targets change faster than it applies them; retry".to_owned());
                }
                Line::End => self.is_complete = true,
            }
            self.partial_line.clear();
        }
        Ok(())
    }

    /// Returns the state, or `None` if the response has ended early.
    #[must_use]
    pub fn finish(self) -> Option<RunningState> {
        let Outline { nodes, hostname, variables, components, exports, monitored_targets } = self.outline;
        let lists: HashMap<usize, LabelsList> =
            self.lists.into_iter().map(|(index, sets)| (index, sets.into_iter().collect())).collect();

        self.is_complete.then(|| RunningState {
            nodes,
            environment: Preview { variables, hostname },
            exports: exports.into_iter().map(|(id, export)| (id, export.to_value(&lists))).collect(),
            components,
            targets: self.targets,
            monitored_targets,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const RESPONSE: &[u8] = b"{\"Targets\":[\"job\",[[\"a\",\"1\"],[\"b\",\"2\"]]]}\n\"End\"\n";

    proptest! {
        #[test]
        fn state_is_complete_only_with_its_last_byte(chunk in 1..50_usize, len in 0..=RESPONSE.len()) {
            let mut reader = StateReader::default();
            RESPONSE[..len].chunks(chunk).try_for_each(|data| reader.push(data)).unwrap();

            let targets = reader.finish().map(|state| state.targets["job"].len());
            prop_assert_eq!(targets, (len == RESPONSE.len()).then_some(2));
        }

        #[test]
        fn other_text_is_no_state(text in "[ -~\n]{0,60}") {
            let mut reader = StateReader::default();
            prop_assert!(reader.push(text.as_bytes()).is_err() || reader.finish().is_none());
        }
    }
}
