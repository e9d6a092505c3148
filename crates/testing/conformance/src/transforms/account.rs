//! The account property: a component that only edits or filters counts each item of its input once, as
//! forwarded, filtered or lost.

use model::Receipt;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::cases::Case;
use super::recorder::Recording;
use super::{Subject, check_cases, items};
use crate::Suite;

/// The items of a batch. Most batches then have both items that are dropped and items that remain.
const BATCH_ITEMS: usize = 5;

impl Suite {
    /// Checks the account property for all components that only edit or filter, and returns the violations.
    #[must_use]
    pub fn check_accounts(&self, seed: u64) -> Vec<String> {
        check_cases(&|case| if case.changes_count { Ok(()) } else { self.check_account(case, seed) })
    }

    fn check_account(&self, case: &Case, seed: u64) -> Result<(), String> {
        let items = items::generate(&case.sources(), &mut StdRng::seed_from_u64(seed));
        let subject = Subject::start(self, case, &Recording::default())?;
        let account = subject.harness.account(&case.id()).ok_or("the component has no account")?;

        let mut sent = 0;
        for batch in items.chunks(BATCH_ITEMS) {
            sent += subject.send(batch, &Receipt::default())? as u64;
        }
        subject.stop()?;

        if account.sum(|_| true) == sent {
            Ok(())
        } else {
            Err(format!("the input has {sent} items, but the account is {:?}", account.totals()))
        }
    }
}
