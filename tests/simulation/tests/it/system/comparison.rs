//! All pipelines return the same for a cluster as for one undisturbed node, through each event.

use rig::comparison::PIPELINES;

use crate::comparison::{Event, check};

#[test]
fn bursts_change_no_result() {
    check(Event::Bursts, "2", PIPELINES);
}

#[test]
fn rollout_changes_no_result() {
    check(Event::Rollout, "3", PIPELINES);
}

#[test]
fn scaling_changes_no_result() {
    check(Event::Scaling, "4", PIPELINES);
}

#[test]
fn outage_changes_no_result() {
    check(Event::Outage, "5", PIPELINES);
}

#[test]
fn rollout_in_an_outage_changes_no_result() {
    check(Event::RolloutInOutage, "6", PIPELINES);
}

#[test]
fn throttled_tenant_changes_no_result() {
    check(Event::ThrottledTenant, "7", PIPELINES);
}

#[test]
fn short_pauses_change_no_result() {
    check(Event::ShortPauses, "8", PIPELINES);
}

#[test]
fn long_pauses_change_no_result() {
    check(Event::LongPauses, "9", PIPELINES);
}
