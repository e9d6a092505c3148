//! Evaluates XPath expressions.

use std::collections::{BTreeSet, HashSet};

use super::tree::{NodeType, ROOT, Tree};
use super::xpath::{Axis, BinaryOp, Comparison, Expr, Step, Test, XPath};
use crate::error::RunError;

/// The maximum number of node visits in one evaluation. Nested paths would otherwise take polynomial time.
const MAX_VISITS: usize = 20_000_000;

enum Item {
    Nodes(Vec<usize>),
    Text(String),
    Number(f64),
    Bool(bool),
}

impl Item {
    fn is_true(&self) -> bool {
        match self {
            Self::Nodes(nodes) => !nodes.is_empty(),
            Self::Text(text) => !text.is_empty(),
            Self::Number(number) => *number != 0.0 && !number.is_nan(),
            Self::Bool(flag) => *flag,
        }
    }

    fn into_nodes(self) -> Vec<usize> {
        if let Self::Nodes(nodes) = self { nodes } else { Vec::new() }
    }
}

/// The context node, with its 1-based position among `size` nodes.
#[derive(Clone, Copy)]
struct Focus {
    node: usize,
    position: usize,
    size: usize,
}

/// Returns the nodes that `xpath` selects.
pub(super) fn select(tree: &Tree, xpath: &XPath) -> Result<Vec<usize>, RunError> {
    let mut evaluator = Evaluator { tree, visits: 0 };
    Ok(evaluator.eval(&xpath.0, Focus { node: ROOT, position: 1, size: 1 })?.into_nodes())
}

struct Evaluator<'t> {
    tree: &'t Tree,
    visits: usize,
}

impl Evaluator<'_> {
    fn visit(&mut self, count: usize) -> Result<(), RunError> {
        self.visits += count;
        if self.visits > MAX_VISITS {
            return Err("the XPath visits too many nodes; use a more specific path".into());
        }
        Ok(())
    }

    fn eval(&mut self, expr: &Expr, focus: Focus) -> Result<Item, RunError> {
        self.visit(1)?;
        Ok(match expr {
            Expr::Root => Item::Nodes(vec![ROOT]),
            Expr::Context => Item::Nodes(vec![focus.node]),
            Expr::Text(text) => Item::Text(text.clone()),
            Expr::Number(number) => Item::Number(*number),
            Expr::Binary(left, operator, right) => {
                let (left, right) = (self.eval(left, focus)?, self.eval(right, focus)?);
                self.binary(left, *operator, right)?
            }
            Expr::Matches(value, pattern) => {
                let value = self.eval(value, focus)?;
                Item::Bool(pattern.is_match(&self.text(&value)))
            }
            Expr::Call(name, arguments) => {
                let arguments: Result<Vec<Item>, RunError> =
                    arguments.iter().map(|argument| self.eval(argument, focus)).collect();
                self.call(name, &arguments?, focus)
            }
            Expr::Path(start, predicates, steps) => {
                let start = self.eval(start, focus)?.into_nodes();
                let mut nodes = self.filter(start, predicates)?;
                for step in steps {
                    nodes = self.step(&nodes, step)?;
                }
                Item::Nodes(nodes)
            }
        })
    }

    fn step(&mut self, from: &[usize], step: &Step) -> Result<Vec<usize>, RunError> {
        let principal = if step.axis == Axis::Attribute { NodeType::Attribute } else { NodeType::Element };
        let mut selected = BTreeSet::new();
        for id in from {
            let mut nodes = self.axis(*id, step.axis);
            self.visit(nodes.len() + 1)?;
            nodes.retain(|id| {
                let node = &self.tree.nodes[*id];
                match &step.test {
                    Test::Node => true,
                    Test::Text => node.is_text(),
                    Test::Comment => node.kind == NodeType::Comment,
                    Test::Instruction => node.kind == NodeType::Markup,
                    Test::Name(name) => node.kind == principal && node.name == *name,
                    Test::Wildcard(prefix) => {
                        node.kind == principal && node.name.starts_with(prefix.as_str())
                    }
                }
            });
            selected.extend(self.filter(nodes, &step.predicates)?);
        }
        Ok(selected.into_iter().collect())
    }

    fn filter(&mut self, mut nodes: Vec<usize>, predicates: &[Expr]) -> Result<Vec<usize>, RunError> {
        for predicate in predicates {
            let size = nodes.len();
            for (position, node) in (1..).zip(std::mem::take(&mut nodes)) {
                let is_match = match self.eval(predicate, Focus { node, position, size })? {
                    Item::Number(number) => number == position as f64,
                    other => other.is_true(),
                };
                if is_match {
                    nodes.push(node);
                }
            }
        }
        Ok(nodes)
    }

    /// Returns the nodes on an axis, nearest first.
    fn axis(&self, id: usize, axis: Axis) -> Vec<usize> {
        let nodes = &self.tree.nodes;
        let node = &nodes[id];
        let ancestors = || std::iter::successors(Some(id), |id| (*id != ROOT).then(|| nodes[*id].parent));
        let siblings = nodes[node.parent].children.iter().copied();
        let has_siblings = id != ROOT && node.kind != NodeType::Attribute;
        let mut found: Vec<usize> = match axis {
            Axis::Current => return vec![id],
            Axis::Attribute => return node.attributes.clone(),
            Axis::Child => node.children.clone(),
            Axis::Parent => ancestors().skip(1).take(1).collect(),
            Axis::Ancestor => ancestors().skip(1).collect(),
            Axis::AncestorOrSelf => ancestors().collect(),
            Axis::Descendant => (id + 1..self.end(id)).collect(),
            Axis::DescendantOrSelf => (id..self.end(id)).collect(),
            Axis::FollowingSibling => siblings.filter(|other| has_siblings && *other > id).collect(),
            Axis::PrecedingSibling => siblings.rev().filter(|other| has_siblings && *other < id).collect(),
            Axis::Following => (self.end(id)..nodes.len()).collect(),
            Axis::Preceding => (0..id).rev().filter(|other| self.end(*other) <= id).collect(),
        };
        // The reference implementation skips blank text, unless it is the first child.
        found.retain(|other| {
            let node = &nodes[*other];
            let is_skipped = node.kind == NodeType::Text
                && node.value.trim().is_empty()
                && nodes[node.parent].children.first() != Some(other);
            *other == id || !(is_skipped || node.kind == NodeType::Attribute)
        });
        found
    }

    /// Returns the index after the last descendant of a node.
    fn end(&self, mut id: usize) -> usize {
        while let Some(last) = self.tree.nodes[id].children.last() {
            id = *last;
        }
        id + 1
    }

    fn node_text(&mut self, id: usize) -> String {
        let tree = self.tree;
        let node = &tree.nodes[id];
        let descendants = &tree.nodes[id + 1..self.end(id)];
        let mut text = node.value.clone();
        text.extend(descendants.iter().filter(|node| node.is_text()).map(|node| node.value.as_str()));
        self.visits += descendants.len() + text.len() / 64;
        text
    }

    fn text(&mut self, item: &Item) -> String {
        match item {
            Item::Nodes(nodes) => nodes.first().map(|id| self.node_text(*id)).unwrap_or_default(),
            Item::Text(text) => text.clone(),
            Item::Number(number) => number.to_string(),
            Item::Bool(flag) => flag.to_string(),
        }
    }

    fn number(&mut self, item: &Item) -> f64 {
        match item {
            Item::Number(number) => *number,
            Item::Bool(flag) => f64::from(u8::from(*flag)),
            other => self.text(other).trim().parse().unwrap_or(f64::NAN),
        }
    }

    fn binary(&mut self, left: Item, operator: BinaryOp, right: Item) -> Result<Item, RunError> {
        Ok(match operator {
            BinaryOp::Or => Item::Bool(left.is_true() || right.is_true()),
            BinaryOp::And => Item::Bool(left.is_true() && right.is_true()),
            BinaryOp::Union => {
                // The reference implementation keeps the order of the operands.
                let mut seen = HashSet::new();
                let nodes = left.into_nodes().into_iter().chain(right.into_nodes());
                Item::Nodes(nodes.filter(|id| seen.insert(*id)).collect())
            }
            BinaryOp::Add => Item::Number(self.number(&left) + self.number(&right)),
            BinaryOp::Subtract => Item::Number(self.number(&left) - self.number(&right)),
            BinaryOp::Multiply => Item::Number(self.number(&left) * self.number(&right)),
            BinaryOp::Divide => Item::Number(self.number(&left) / self.number(&right)),
            BinaryOp::Remainder => Item::Number(self.number(&left) % self.number(&right)),
            BinaryOp::Compare(comparison) => Item::Bool(self.compare(&left, comparison, &right)?),
        })
    }

    /// Compares two values. A node set matches if any of its nodes does.
    fn compare(&mut self, left: &Item, operator: Comparison, right: &Item) -> Result<bool, RunError> {
        self.visit(1)?;
        let is_equal = match (left, operator, right) {
            (Item::Bool(flag), Comparison::Equal | Comparison::NotEqual, other)
            | (other, Comparison::Equal | Comparison::NotEqual, Item::Bool(flag)) => *flag == other.is_true(),
            (Item::Nodes(nodes), ..) | (.., Item::Nodes(nodes)) => {
                for id in nodes {
                    let text = Item::Text(self.node_text(*id));
                    let is_left = matches!(left, Item::Nodes(_));
                    let (left, right) = if is_left { (&text, right) } else { (left, &text) };
                    if self.compare(left, operator, right)? {
                        return Ok(true);
                    }
                }
                return Ok(false);
            }
            (_, Comparison::Less, _) => return Ok(self.number(left) < self.number(right)),
            (_, Comparison::LessOrEqual, _) => return Ok(self.number(left) <= self.number(right)),
            (_, Comparison::Greater, _) => return Ok(self.number(left) > self.number(right)),
            (_, Comparison::GreaterOrEqual, _) => return Ok(self.number(left) >= self.number(right)),
            (Item::Text(left), _, Item::Text(right)) => left == right,
            _ => self.number(left) == self.number(right),
        };
        Ok(is_equal == (operator == Comparison::Equal))
    }

    /// Calls a function. The parser has checked the number of arguments.
    fn call(&mut self, name: &str, arguments: &[Item], focus: Focus) -> Item {
        let tree = self.tree;
        let nodes = if let Some(Item::Nodes(nodes)) = arguments.first() { nodes.as_slice() } else { &[] };
        let node = &tree.nodes[nodes.first().copied().unwrap_or(ROOT)];
        match name {
            "true" | "false" => Item::Bool(name == "true"),
            "last" => Item::Number(focus.size as f64),
            "position" => Item::Number(focus.position as f64),
            "not" => Item::Bool(!arguments[0].is_true()),
            "boolean" => Item::Bool(arguments[0].is_true()),
            "count" => Item::Number(nodes.len() as f64),
            "sum" => Item::Number(nodes.iter().map(|id| self.number(&Item::Nodes(vec![*id]))).sum()),
            "number" => Item::Number(self.number(&arguments[0])),
            "floor" => Item::Number(self.number(&arguments[0]).floor()),
            "ceiling" => Item::Number(self.number(&arguments[0]).ceil()),
            "round" => Item::Number((self.number(&arguments[0]) + 0.5).floor()),
            "name" => Item::Text(node.name.clone()),
            "local-name" => Item::Text(node.local_name().to_owned()),
            "namespace-uri" => Item::Text(self.namespace(nodes.first().copied().unwrap_or(ROOT))),
            "substring" => {
                let start = self.number(&arguments[1]).round();
                let end = arguments.get(2).map_or(f64::INFINITY, |len| start + self.number(len).round());
                let text = self.text(&arguments[0]);
                let kept = text.chars().zip(1_u32..).filter(|(_, at)| (start..end).contains(&f64::from(*at)));
                Item::Text(kept.map(|(character, _)| character).collect())
            }
            _ => {
                let texts: Vec<String> = arguments.iter().map(|argument| self.text(argument)).collect();
                string_function(name, &texts)
            }
        }
    }

    fn namespace(&mut self, id: usize) -> String {
        let nodes = &self.tree.nodes;
        let declaration = match nodes[id].name.split_once(':') {
            Some((prefix, _)) => format!("xmlns:{prefix}"),
            None if nodes[id].kind == NodeType::Element => "xmlns".to_owned(),
            None => return String::new(),
        };
        for ancestor in self.axis(id, Axis::AncestorOrSelf) {
            self.visits += nodes[ancestor].attributes.len();
            if let Some(found) = nodes[ancestor].attributes.iter().find(|id| nodes[**id].name == declaration)
            {
                return nodes[*found].value.clone();
            }
        }
        String::new()
    }
}

fn string_function(name: &str, texts: &[String]) -> Item {
    let [text, second, third] = [0, 1, 2].map(|at: usize| texts.get(at).map_or("", String::as_str));
    match name {
        "contains" => Item::Bool(text.contains(second)),
        "starts-with" => Item::Bool(text.starts_with(second)),
        "ends-with" => Item::Bool(text.ends_with(second)),
        "string-length" => Item::Number(text.chars().count() as f64),
        "normalize-space" => Item::Text(text.split_whitespace().collect::<Vec<_>>().join(" ")),
        "lower-case" => Item::Text(text.to_lowercase()),
        "substring-before" => Item::Text(text.split_once(second).unwrap_or_default().0.to_owned()),
        "substring-after" => Item::Text(text.split_once(second).unwrap_or_default().1.to_owned()),
        "translate" => {
            let translate = |character: char| match second.chars().position(|other| other == character) {
                Some(at) => third.chars().nth(at),
                None => Some(character),
            };
            Item::Text(text.chars().filter_map(translate).collect())
        }
        // `string` and `concat`
        _ => Item::Text(texts.concat()),
    }
}
