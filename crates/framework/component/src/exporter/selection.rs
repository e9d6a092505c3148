//! Decides whether a request may select what an exporter contacts with its credentials.

use crate::serve::Requester;

/// The body of the response to a rejected request.
pub(super) const REJECTION: &str = "The parameters select a target that the exporter's configuration does not \
    list. Add the target to the configuration, or set allow_any_target = true to let every client choose. If \
    the exporter lists no targets, root and the collector's own user can choose one through localhost.\n";

/// What the URL parameters of a scrape select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The exporter has no parameters, and does not receive those of the request.
    Nothing,
    /// A target that the configuration allows, with the credentials that it assigns to that target.
    Allowed,
    /// Another target than those that the configuration lists.
    OutsideList,
    /// A target of an exporter that lists none.
    WithoutList,
}

impl Selection {
    /// Classifies the parameters of a request to an exporter that has some.
    #[must_use]
    pub const fn new(is_allowed: bool, lists_targets: bool) -> Self {
        match (is_allowed, lists_targets) {
            (true, _) => Self::Allowed,
            (false, true) => Self::OutsideList,
            (false, false) => Self::WithoutList,
        }
    }

    pub(super) fn is_open_to(self, requester: Requester) -> bool {
        match self {
            Self::Nothing | Self::Allowed => true,
            Self::OutsideList => requester == Requester::Component,
            Self::WithoutList => requester != Requester::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_selects_a_target_only_if_none_is_listed() {
        for (selection, expected) in [
            (Selection::new(true, true), [true, true, true]),
            (Selection::new(false, true), [true, false, false]),
            (Selection::new(false, false), [true, true, false]),
        ] {
            let requesters = [Requester::Component, Requester::Owner, Requester::Other];
            assert_eq!(requesters.map(|requester| selection.is_open_to(requester)), expected);
        }
    }
}
