//! Adds the totals of an endpoint to the account of its component.

use std::sync::Arc;

use delivery::{DeadLetters, DropReason, RowTotals};
use self_metrics::{AccountEntry, Fate, ItemTotals, LossCause};

/// The part of an account that belongs to one endpoint.
#[derive(Clone)]
pub(crate) struct EndpointAccount {
    pub account: ItemTotals,
    pub items: &'static str,
    pub url: String,
}

impl EndpointAccount {
    /// Follows the totals of a new endpoint. It replaces an earlier one with this `name`.
    pub fn follow(&self, name: &str, totals: &Arc<RowTotals>, dead_letters: Arc<DeadLetters>) {
        let key = |fate: Fate| format!("{name} {fate:?}");
        for fate in RowTotals::FATES {
            let totals = totals.clone();
            self.account.follow(key(fate), self.entry(fate), 0, move || totals.get(fate));
        }

        let fate = Fate::Lost(LossCause::DeadLettersDeleted);
        self.account.follow(key(fate), self.entry(fate), 0, move || deleted_letters(&dead_letters));
    }

    /// Counts items that are lost after the endpoint has stopped.
    pub fn lose(&self, cause: LossCause, count: u64) {
        self.account.add(self.entry(Fate::Lost(cause)), count);
    }

    fn entry(&self, fate: Fate) -> AccountEntry {
        AccountEntry { items: self.items, fate, destination: self.url.clone() }
    }
}

/// Returns the number of dead letters that were deleted or could not be stored.
pub(crate) fn deleted_letters(dead_letters: &DeadLetters) -> u64 {
    DropReason::ALL.into_iter().map(|reason| dead_letters.dropped(reason)).sum()
}
