//! Totals without a `clustering` block, through pauses.

use crate::combining::{MINUTE, SHORT_GAP, wrong_totals_after_pauses};

#[test]
fn totals_of_15_seconds_survive_pauses() {
    assert_eq!(wrong_totals_after_pauses(15, "", SHORT_GAP + MINUTE), [""; 0]);
}

#[test]
fn totals_of_15_seconds_survive_a_pause_during_the_recovery_from_another() {
    assert_eq!(wrong_totals_after_pauses(15, "", SHORT_GAP), [""; 0]);
}
