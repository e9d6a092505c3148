//! Node selectors: by number, by age or at random. Random selection is seeded, so runs are reproducible.

use std::fmt;
use std::time::Duration;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::load;
use crate::targets::mix;

/// One node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeSelector {
    /// The node of this number: 2 is `node-2`.
    Node(usize),
    /// The running node that joined first.
    Oldest,
    /// The running node that joined last.
    Newest,
    /// A random running node.
    Any,
}

/// One or several nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSelection {
    /// The selector, evaluated again for each node.
    pub node: NodeSelector,
    /// The number of nodes.
    pub count: usize,
    /// The delay between nodes.
    pub apart: Duration,
}

impl NodeSelection {
    /// Selects a single node.
    #[must_use]
    pub fn one(node: NodeSelector) -> Self {
        Self { node, count: 1, apart: Duration::ZERO }
    }
}

impl NodeSelector {
    /// Returns the index of the selected node in `running`, which lists node numbers in join order. Returns
    /// `None` if the node is not running.
    pub(crate) fn select(self, running: &[usize], seed: u64, draw: u64) -> Option<usize> {
        let last = running.len().checked_sub(1)?;
        match self {
            Self::Node(number) => running.iter().position(|n| *n == number),
            Self::Oldest => Some(0),
            Self::Newest => Some(last),
            Self::Any => Some((mix(seed, draw) % running.len() as u64) as usize),
        }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(number) => write!(f, "node-{number}"),
            Self::Oldest => f.write_str("the oldest node"),
            Self::Newest => f.write_str("the newest node"),
            Self::Any => f.write_str("any node"),
        }
    }
}

/// The description of a valid selector, for error messages.
const EXPECTED_SELECTOR: &str = "a node: its number, oldest, newest or any";

impl<'de> Deserialize<'de> for NodeSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SelectorVisitor)
    }
}

struct SelectorVisitor;

impl Visitor<'_> for SelectorVisitor {
    type Value = NodeSelector;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED_SELECTOR)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<NodeSelector, E> {
        parse_selector(text)
    }

    fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<NodeSelector, E> {
        parse_selector(&number.to_string())
    }

    fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<NodeSelector, E> {
        parse_selector(&number.to_string())
    }
}

fn parse_selector<E: serde::de::Error>(text: &str) -> Result<NodeSelector, E> {
    match text {
        "oldest" => Ok(NodeSelector::Oldest),
        "newest" => Ok(NodeSelector::Newest),
        "any" => Ok(NodeSelector::Any),
        number => {
            let number = number.strip_prefix("node-").unwrap_or(number).parse().ok().filter(|n| *n > 0);
            number.map(NodeSelector::Node).ok_or_else(|| {
                E::custom(format!("{text:?} is not a node: use a number from 1, oldest, newest or any"))
            })
        }
    }
}

/// The long form.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SelectionMap {
    node: NodeSelector,
    #[serde(default)]
    count: Option<usize>,
    #[serde(default, deserialize_with = "load::duration")]
    apart: Option<Duration>,
}

impl<'de> Deserialize<'de> for NodeSelection {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SelectionVisitor)
    }
}

struct SelectionVisitor;

impl<'de> Visitor<'de> for SelectionVisitor {
    type Value = NodeSelection;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{EXPECTED_SELECTOR}; or the keys node, count and apart")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<NodeSelection, E> {
        parse_selector(text).map(NodeSelection::one)
    }

    fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<NodeSelection, E> {
        parse_selector(&number.to_string()).map(NodeSelection::one)
    }

    fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<NodeSelection, E> {
        parse_selector(&number.to_string()).map(NodeSelection::one)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<NodeSelection, A::Error> {
        let SelectionMap { node, count, apart } = SelectionMap::deserialize(MapAccessDeserializer::new(map))?;
        let count = count.unwrap_or(1);
        if count == 0 || (count > 1 && matches!(node, NodeSelector::Node(_))) {
            return Err(A::Error::custom(
                "count must be at least 1, and exactly 1 for a numbered node; use oldest, newest or any \
                 to select several",
            ));
        }
        Ok(NodeSelection { node, count, apart: apart.unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_running_nodes_and_any_is_seeded() {
        let running = [2, 3, 5];
        assert_eq!(NodeSelector::Node(3).select(&running, 1, 0), Some(1));
        assert_eq!(NodeSelector::Node(4).select(&running, 1, 0), None);
        assert_eq!(
            (NodeSelector::Oldest.select(&running, 1, 0), NodeSelector::Newest.select(&running, 1, 0)),
            (Some(0), Some(2))
        );
        assert_eq!(NodeSelector::Oldest.select(&[], 1, 0), None);
        let any =
            |seed| (0..20).map(|draw| NodeSelector::Any.select(&running, seed, draw)).collect::<Vec<_>>();
        assert_eq!(any(1), any(1));
        assert_ne!(any(1), any(2));
        assert!((0..3).all(|index| any(1).contains(&Some(index))), "every node is selected eventually");
    }
}
