//! Compares what a starting node lacks of its remote configuration with what its peers run. See
//! `docs/development/design/cluster.md#joining`.

use std::collections::BTreeMap;

use runtime::{Controller, MissingBlock};

/// The number of missing blocks that are compared. One broken module can leave thousands unbuilt, and their
/// common cause comes first in evaluation order.
const MAX_COMPARED_BLOCKS: usize = 100;

/// Whether a node runs each requested block, by ID. Blocks that its configuration lacks are omitted.
pub(crate) type RunningBlocks = BTreeMap<String, bool>;

/// Returns the missing blocks to compare.
pub(crate) fn missing_blocks(controller: &Controller) -> Vec<MissingBlock> {
    let mut missing = controller.missing_blocks();
    missing.truncate(MAX_COMPARED_BLOCKS);
    missing
}

/// Returns the state of the blocks with these IDs.
pub(crate) fn running_blocks(controller: &Controller, ids: Vec<String>) -> RunningBlocks {
    let with_state = |id: String| controller.is_running(&id).map(|is_running| (id, is_running));

    ids.into_iter().take(MAX_COMPARED_BLOCKS).filter_map(with_state).collect()
}

/// Returns a missing block that a peer runs.
///
/// A peer does not report on a block if it has another configuration. Its number of keys then shows whether
/// it collects something that this node would not.
pub(crate) fn run_by_peer<'a>(
    missing: &'a [MissingBlock],
    running: &RunningBlocks,
    has_more_keys: bool,
) -> Option<&'a MissingBlock> {
    missing.iter().find(|block| running.get(&block.id).copied().unwrap_or(has_more_keys))
}

#[cfg(test)]
mod tests {
    use component::{Health, HealthState};

    use super::*;

    fn waits_for(running: &[(&str, bool)], has_more_keys: bool) -> Option<String> {
        let block =
            |id: &str| MissingBlock { id: id.to_owned(), health: Health::now(HealthState::Unhealthy, "") };
        let running = running.iter().map(|(id, is_running)| ((*id).to_owned(), *is_running)).collect();

        run_by_peer(&[block("a"), block("b")], &running, has_more_keys).map(|block| block.id.clone())
    }

    #[test]
    fn node_waits_only_for_blocks_that_a_peer_runs() {
        assert_eq!(waits_for(&[("a", false), ("b", true)], false).as_deref(), Some("b"));
        assert_eq!(waits_for(&[("a", false), ("b", false)], true), None);
    }

    #[test]
    fn keys_decide_if_a_peer_does_not_report_on_a_block() {
        assert_eq!(waits_for(&[], true).as_deref(), Some("a"));
        assert_eq!(waits_for(&[], false), None);
    }
}
