//! The side of a possible network partition that a node reports to its peers. See `node::majority`.

/// What a node has concluded about its majority.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Side {
    /// The node has no evidence against a majority, but has not had one for long.
    #[default]
    Undecided,
    /// The node has had the majority for longer than a minority can mistake itself for one.
    Majority,
    /// The node knows of missing nodes that may have the majority.
    Minority,
}

impl Side {
    pub(crate) fn number(self) -> u32 {
        self as u32
    }

    /// Converts a wire value. Unknown values map to [`Self::Undecided`].
    pub(crate) fn from_number(number: u32) -> Self {
        [Self::Majority, Self::Minority].into_iter().find(|side| side.number() == number).unwrap_or_default()
    }
}
