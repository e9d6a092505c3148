//! The tree behind a list of label sets.

use std::sync::{Arc, OnceLock};

use super::{Labels, LazyLabels};

/// A part of a list.
#[derive(Clone)]
pub(super) enum Node {
    Chunk(Arc<Chunk>),
    Branch(Arc<Branch>),
}

/// Consecutive members of a list.
#[derive(Default)]
pub(super) struct Chunk {
    members: Arc<[LazyLabels]>,
    /// The labels of the members, once a consumer has retained them.
    retained: OnceLock<Box<[Labels]>>,
}

/// Two or more parts, none of which is empty.
pub(super) struct Branch {
    parts: Box<[Node]>,
    len: usize,
    height: usize,
}

impl Default for Node {
    fn default() -> Self {
        Self::Chunk(Arc::default())
    }
}

impl Node {
    pub fn chunk(members: Arc<[LazyLabels]>) -> Self {
        Self::Chunk(Arc::new(Chunk { members, retained: OnceLock::new() }))
    }

    /// Concatenates nodes.
    pub fn join(parts: impl Iterator<Item = Self>) -> Self {
        let mut parts: Vec<Self> = parts.filter(|part| part.len() > 0).collect();
        if parts.len() < 2 {
            return parts.pop().unwrap_or_default();
        }

        let len = parts.iter().map(Self::len).sum();
        let height = 1 + parts.iter().map(Self::height).max().unwrap_or(0);
        Self::Branch(Arc::new(Branch { parts: parts.into(), len, height }))
    }

    /// Returns a number that is unique while the node is referenced.
    pub fn identity(&self) -> usize {
        match self {
            Self::Chunk(chunk) => Arc::as_ptr(chunk).addr(),
            Self::Branch(branch) => Arc::as_ptr(branch).addr(),
        }
    }

    /// Returns the number of label sets.
    pub fn len(&self) -> usize {
        match self {
            Self::Chunk(chunk) => chunk.members.len(),
            Self::Branch(branch) => branch.len,
        }
    }

    /// Returns the longest distance to a chunk.
    pub fn height(&self) -> usize {
        match self {
            Self::Chunk(_) => 0,
            Self::Branch(branch) => branch.height,
        }
    }

    /// Returns the label sets of a chunk. A branch has none of its own.
    pub fn members(&self) -> &[LazyLabels] {
        match self {
            Self::Chunk(chunk) => &chunk.members,
            Self::Branch(_) => &[],
        }
    }

    /// Returns the labels of [`Self::members`], and stores them in the chunk.
    pub fn retained(&self) -> &[Labels] {
        let Self::Chunk(chunk) = self else { return &[] };
        chunk.retained.get_or_init(|| chunk.members.iter().map(LazyLabels::labels).collect())
    }

    pub fn is_retained(&self) -> bool {
        matches!(self, Self::Chunk(chunk) if chunk.retained.get().is_some())
    }

    pub fn parts(&self) -> &[Self] {
        match self {
            Self::Chunk(_) => &[],
            Self::Branch(branch) => &branch.parts,
        }
    }

    pub fn consists_of(&self, parts: &[Self]) -> bool {
        self.parts().iter().map(Self::identity).eq(parts.iter().map(Self::identity))
    }

    /// Returns the last label set.
    pub fn last(&self) -> Option<&LazyLabels> {
        self.parts().last().map_or(self.members().last(), Self::last)
    }

    /// Iterates over this node and all below it, in list order.
    pub fn walk(&self) -> impl Iterator<Item = &Self> {
        let mut pending = vec![self];

        std::iter::from_fn(move || {
            let node = pending.pop()?;
            pending.extend(node.parts().iter().rev());
            Some(node)
        })
    }

    /// Compares the label sets, and skips the nodes that both trees share.
    pub fn has_same_members(&self, other: &Self) -> bool {
        if self.len() != other.len() {
            return false;
        }

        let mut left = vec![Piece::Node(self)];
        let mut right = vec![Piece::Node(other)];

        while let Some(pair) = left.pop().zip(right.pop()) {
            match pair {
                (Piece::Member(a), Piece::Member(b)) if !a.has_same_labels(b) => return false,
                (Piece::Member(_), Piece::Member(_)) => {}
                (Piece::Node(a), Piece::Node(b)) if a.identity() == b.identity() => {}
                (a, b) => {
                    // The lower piece may be a part of the higher one.
                    let height = a.height().max(b.height());
                    a.push_below(height, &mut left);
                    b.push_below(height, &mut right);
                }
            }
        }
        true
    }
}

/// What remains to be compared.
#[derive(Clone, Copy)]
enum Piece<'a> {
    Node(&'a Node),
    Member(&'a LazyLabels),
}

impl Piece<'_> {
    fn height(self) -> Option<usize> {
        match self {
            Self::Node(node) => Some(node.height()),
            Self::Member(_) => None,
        }
    }

    /// Pushes the piece, or its contents if it has this `height`.
    fn push_below(self, height: Option<usize>, stack: &mut Vec<Self>) {
        match self {
            Self::Node(node) if self.height() == height => {
                stack.extend(node.parts().iter().rev().map(Self::Node));
                stack.extend(node.members().iter().rev().map(Self::Member));
            }
            _ => stack.push(self),
        }
    }
}
