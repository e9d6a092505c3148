//! Layered graph layout. Layers run from left to right, are ordered to reduce crossings, and place each box
//! close to its neighbors. Disconnected parts are stacked vertically.

use std::collections::HashMap;

/// Width and height of a component's box.
pub const BOX: (f64, f64) = (172.0, 38.0);
/// The gaps between layers, and between the boxes of a layer.
const GAP: (f64, f64) = (72.0, 14.0);
/// The height reserved for an edge that crosses a layer.
const BEND_HEIGHT: f64 = 10.0;
/// The width up to which parts are placed side by side. It fits a window of 1440 pixels.
const MAX_WRAPPED_WIDTH: f64 = 1340.0;
/// The height up to which the parts stay in one column.
const MAX_SINGLE_COLUMN_HEIGHT: f64 = 600.0;
/// The number of ordering passes and of positioning passes.
const ORDERING_PASSES: usize = 12;
const POSITIONING_PASSES: usize = 16;

/// A box, or a bend where a long edge crosses a layer.
#[derive(Debug)]
pub struct Item {
    /// The node; for a bend, the one that its edge leads to.
    pub node: usize,
    pub is_bend: bool,
    pub x: f64,
    /// Its upper edge.
    pub y: f64,
    /// Width and height, which are zero for a bend.
    pub size: (f64, f64),
    /// The width of its layer, across which edges run straight.
    pub layer_width: f64,
    layer: usize,
    /// Its index in the layer.
    rank: f64,
    predecessors: Vec<usize>,
    successors: Vec<usize>,
}

/// The computed layout.
#[derive(Debug, Default)]
pub struct Layout {
    pub items: Vec<Item>,
    /// Edge segments, as pairs of item indices.
    pub lines: Vec<(usize, usize)>,
    pub width: f64,
    pub height: f64,
}

impl Item {
    pub fn height(&self) -> f64 {
        self.size.1
    }

    /// The vertical position where edges attach.
    pub fn middle(&self) -> f64 {
        self.y + self.height() / 2.0
    }

    fn reserved_height(&self) -> f64 {
        if self.is_bend { BEND_HEIGHT } else { self.size.1 + GAP.1 }
    }
}

/// Lays out nodes of these sizes, and the edges between them.
pub fn layout(sizes: &[(f64, f64)], edges: &[(usize, usize)]) -> Layout {
    let count = sizes.len();
    let mut successors = vec![Vec::new(); count];
    let mut predecessors = vec![Vec::new(); count];
    for (from, to) in edges {
        successors[*from].push(*to);
        predecessors[*to].push(*from);
    }
    let (order, layers) = layers(&successors, &predecessors);
    let mut layout = Layout::default();
    let mut part_origins = Vec::new();
    for part in parts(&order, &successors, &predecessors) {
        part_origins.push((layout.items.len(), layout.height));
        layout.place_part(&part, sizes, &successors, &layers);
    }
    layout.width = layout.width.max(BOX.0);
    layout.height = layout.height.max(BOX.1);
    layout.wrap(&part_origins);
    layout
}

/// Returns a topological order and the layer of each node. Nodes are placed as far left as their inputs
/// allow, then moved as far right as their outputs allow, which shortens edges. Nodes in a cycle come last.
fn layers(successors: &[Vec<usize>], predecessors: &[Vec<usize>]) -> (Vec<usize>, Vec<usize>) {
    let mut layers = vec![0_usize; successors.len()];
    let mut in_degree: Vec<usize> = predecessors.iter().map(Vec::len).collect();
    let mut order: Vec<usize> = (0..successors.len()).filter(|node| predecessors[*node].is_empty()).collect();
    let mut next = 0;
    while let Some(&node) = order.get(next) {
        next += 1;
        for &to in &successors[node] {
            layers[to] = layers[to].max(layers[node] + 1);
            in_degree[to] -= 1;
            if in_degree[to] == 0 {
                order.push(to);
            }
        }
    }
    for &node in order.iter().rev() {
        if let Some(nearest) = successors[node].iter().map(|to| layers[*to]).min() {
            layers[node] = nearest.saturating_sub(1).max(layers[node].min(nearest));
        }
    }
    order.extend((0..successors.len()).filter(|node| in_degree[*node] > 0));
    (order, layers)
}

/// Returns the connected components of the graph.
fn parts(order: &[usize], successors: &[Vec<usize>], predecessors: &[Vec<usize>]) -> Vec<Vec<usize>> {
    let mut part_of = vec![None; successors.len()];
    let mut count = 0;
    for &first in order {
        let mut stack = vec![first];
        while let Some(node) = stack.pop() {
            if part_of[node].is_none() {
                part_of[node] = Some(count);
                stack.extend(successors[node].iter().chain(&predecessors[node]));
            }
        }
        count += usize::from(part_of[first] == Some(count));
    }
    let mut parts = vec![Vec::new(); count];
    for &node in order {
        if let Some(part) = part_of[node] {
            parts[part].push(node);
        }
    }
    parts
}

impl Layout {
    /// Places a part below the existing ones.
    fn place_part(
        &mut self,
        part: &[usize],
        sizes: &[(f64, f64)],
        successors: &[Vec<usize>],
        layers: &[usize],
    ) {
        let first = self.items.len();
        let items: HashMap<usize, usize> =
            part.iter().map(|node| (*node, self.add(*node, layers[*node], Some(sizes[*node])))).collect();
        // Edges to the same box share their bends, so that they run as one line.
        let mut bends: HashMap<(usize, usize), usize> = HashMap::new();
        for &node in part {
            for &to in &successors[node] {
                let mut from = items[&node];
                let mut is_connected = false;
                for layer in layers[node] + 1..layers[to] {
                    let existing_bend = bends.get(&(to, layer)).copied();
                    let bend = existing_bend.unwrap_or_else(|| self.add(to, layer, None));
                    bends.insert((to, layer), bend);
                    if !is_connected {
                        self.connect(from, bend);
                    }
                    is_connected |= existing_bend.is_some();
                    from = bend;
                }
                if !is_connected {
                    self.connect(from, items[&to]);
                }
            }
        }
        let mut columns: Vec<Vec<usize>> = Vec::new();
        for (item, Item { layer, .. }) in self.items.iter().enumerate().skip(first) {
            columns.resize_with(columns.len().max(layer + 1), Vec::new);
            columns[*layer].push(item);
        }
        columns.retain(|column| !column.is_empty());
        self.assign_x(&columns);
        self.order(&mut columns);
        self.align_vertically(&columns);
        self.stack_below(first);
    }

    /// Wraps a tall stack of parts into columns. `part_origins` has the first item and the top of each part.
    fn wrap(&mut self, part_origins: &[(usize, f64)]) {
        let step = self.width + GAP.0;
        let columns = ((MAX_WRAPPED_WIDTH + GAP.0) / step).floor().max(1.0);
        let max_height = (self.height / columns).max(MAX_SINGLE_COLUMN_HEIGHT);
        if self.height <= max_height {
            return;
        }
        let (total, width) = (self.height, self.width);
        let (mut left, mut top) = (0.0, 0.0);
        self.height = 0.0;
        for (index, (first, part_top)) in part_origins.iter().enumerate() {
            let (end, bottom) = part_origins.get(index + 1).copied().unwrap_or((self.items.len(), total));
            let has_next_column = left + step + width <= MAX_WRAPPED_WIDTH;
            if has_next_column && bottom - top > max_height && *part_top > top {
                (left, top) = (left + step, *part_top);
            }
            for item in &mut self.items[*first..end] {
                (item.x, item.y) = (item.x + left, item.y - top);
            }
            self.height = self.height.max(bottom - top);
        }
        self.width = left + width;
    }

    /// Each layer is as wide as its widest box.
    fn assign_x(&mut self, columns: &[Vec<usize>]) {
        let mut x = 0.0;
        for column in columns {
            let layer_width = column.iter().map(|item| self.items[*item].size.0).fold(0.0, f64::max);
            column
                .iter()
                .for_each(|item| (self.items[*item].x, self.items[*item].layer_width) = (x, layer_width));
            self.width = self.width.max(x + layer_width);
            x += layer_width + GAP.0;
        }
    }

    /// Adds an item, which is a bend if it has no size.
    fn add(&mut self, node: usize, layer: usize, size: Option<(f64, f64)>) -> usize {
        let (is_bend, size) = (size.is_none(), size.unwrap_or_default());
        let (predecessors, successors) = (Vec::new(), Vec::new());
        self.items.push(Item {
            node,
            is_bend,
            x: 0.0,
            y: 0.0,
            size,
            layer_width: 0.0,
            layer,
            rank: 0.0,
            predecessors,
            successors,
        });
        self.items.len() - 1
    }

    fn connect(&mut self, from: usize, to: usize) {
        self.items[from].successors.push(to);
        self.items[to].predecessors.push(from);
        self.lines.push((from, to));
    }

    /// Orders each layer by the mean position of its items' neighbors, in alternating directions.
    fn order(&mut self, columns: &mut [Vec<usize>]) {
        self.assign_ranks(columns);
        for round in 0..ORDERING_PASSES {
            let is_backward = round % 2 == 1;
            for step in 0..columns.len() {
                let column = if is_backward { columns.len() - 1 - step } else { step };
                let preferred = |item: &usize| {
                    let item = &self.items[*item];
                    let neighbors = if is_backward { &item.successors } else { &item.predecessors };
                    let sum: f64 = neighbors.iter().map(|neighbors| self.items[*neighbors].rank).sum();
                    if neighbors.is_empty() { item.rank } else { sum / neighbors.len() as f64 }
                };
                let mut preferences: Vec<(f64, usize)> =
                    columns[column].iter().map(|item| (preferred(item), *item)).collect();
                preferences.sort_by(|a, b| a.0.total_cmp(&b.0)); // stable
                columns[column] = preferences.into_iter().map(|(_, item)| item).collect();
                self.assign_ranks(&columns[column..=column]);
            }
        }
    }

    fn assign_ranks(&mut self, columns: &[Vec<usize>]) {
        for column in columns {
            for (index, item) in column.iter().enumerate() {
                self.items[*item].rank = index as f64;
            }
        }
    }

    /// Moves each box toward the mean height of its neighbors. Boxes that would overlap move together
    /// (isotonic regression).
    fn align_vertically(&mut self, columns: &[Vec<usize>]) {
        for column in columns {
            let mut y = 0.0;
            for &item in column {
                self.items[item].y = y;
                y += self.items[item].reserved_height();
            }
        }
        for round in 0..POSITIONING_PASSES {
            let is_backward = round % 2 == 1;
            for step in 0..columns.len() {
                self.align_column(
                    &columns[if is_backward { columns.len() - 1 - step } else { step }],
                    is_backward,
                );
            }
        }
    }

    fn align_column(&mut self, column: &[usize], is_backward: bool) {
        /// Boxes that move as one.
        struct Group {
            sum: f64,
            weight: f64,
            items: Vec<(usize, f64)>,
        }
        let mut groups: Vec<Group> = Vec::new();
        let mut offset = 0.0;
        for &index in column {
            let item = &self.items[index];
            let uses_successors =
                if is_backward { !item.successors.is_empty() } else { item.predecessors.is_empty() };
            let neighbors = if uses_successors { &item.successors } else { &item.predecessors };
            let sum: f64 =
                neighbors.iter().map(|neighbors| self.items[*neighbors].middle() - item.height() / 2.0).sum();
            let preferred = if neighbors.is_empty() { item.y } else { sum / neighbors.len() as f64 };
            let weight = if item.is_bend { 2.0 } else { 1.0 };
            let mut group =
                Group { sum: (preferred - offset) * weight, weight, items: vec![(index, offset)] };
            offset += item.reserved_height();
            while let Some(above) = groups.pop_if(|above| above.sum / above.weight > group.sum / group.weight)
            {
                let items = [above.items, group.items].concat();
                group = Group { sum: above.sum + group.sum, weight: above.weight + group.weight, items };
            }
            groups.push(group);
        }
        for Group { sum, weight, items } in groups {
            items.into_iter().for_each(|(item, offset)| self.items[item].y = sum / weight + offset);
        }
    }

    /// Moves the items from `first` on below the earlier ones.
    fn stack_below(&mut self, first: usize) {
        let new_items = &mut self.items[first..];
        let top = new_items.iter().map(|item| item.y).fold(f64::INFINITY, f64::min);
        let bottom =
            new_items.iter().map(|item| item.y + item.reserved_height()).fold(f64::NEG_INFINITY, f64::max);
        new_items.iter_mut().for_each(|item| item.y += self.height - top);
        self.height += bottom - top;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn overlap(item: &Item, other: &Item) -> bool {
        let is_before = |a: &Item, b: &Item| a.x + a.size.0 <= b.x || a.y + a.size.1 <= b.y;
        !(item.is_bend || other.is_bend || is_before(item, other) || is_before(other, item))
    }

    #[test]
    fn chain_is_straight_and_separate_chains_are_stacked() {
        let layout = layout(&[BOX; 5], &[(0, 1), (1, 2), (3, 4)]);
        let position =
            |node: usize| layout.items.iter().find(|item| item.node == node).map(|item| (item.x, item.y));
        assert_eq!(position(0).map(|(_, y)| y), position(2).map(|(_, y)| y));
        assert!(
            position(1).unwrap().0 > position(0).unwrap().0
                && position(3).unwrap().1 > position(0).unwrap().1
        );
    }

    #[test]
    fn parts_are_side_by_side_only_if_they_fit_the_window() {
        let chains = |length: usize| {
            let edges = Vec::from_iter(
                (1..120_usize).filter(|to| to / length == (to - 1) / length).map(|to| (to - 1, to)),
            );
            layout(&[BOX; 120], &edges).width
        };

        assert!((2.0 * BOX.0..=MAX_WRAPPED_WIDTH).contains(&chains(1)));
        assert!(chains(4) <= MAX_WRAPPED_WIDTH);
    }

    proptest! {
        #[test]
        fn boxes_never_overlap(edges in proptest::collection::vec((0_usize..30, 0_usize..30), 0..80)) {
            let edges: Vec<_> = edges.into_iter().filter(|(from, to)| from != to).collect();
            let sizes = [BOX, BOX, (500.0, 120.0), BOX, (200.0, 300.0)].repeat(6);
            let layout = layout(&sizes, &edges);
            prop_assert_eq!(layout.items.iter().filter(|item| !item.is_bend).count(), 30);
            for (index, item) in layout.items.iter().enumerate() {
                prop_assert!(item.y >= -0.001 && item.y + item.height() <= layout.height + 0.001);
                prop_assert!(!layout.items[index + 1..].iter().any(|other| overlap(item, other)));
            }
        }
    }
}
