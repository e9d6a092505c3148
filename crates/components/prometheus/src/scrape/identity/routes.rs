//! Tracks which member of a domain wants each key and which member holds it. Performs no I/O.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use cluster::ownership::{KeySet, KeySpec, StartReason};
use cluster::slots::SlotNumber;
use cluster::{Lease, StartEvent};
use key_map::PackedMap;
use tokio::time::Instant;

/// How long the last user of a stopped key is remembered: a declined handover returns the key.
const STOPPED_KEY_RETENTION: Duration = Duration::from_secs(60);

/// The member that received the last start of a key.
struct KeyHolder {
    member: u64,
    /// `None` after the key was stopped.
    lease: Option<Lease>,
    interval_ms: u64,
    first_slot: SlotNumber,
    /// Since when the key is stopped, or no member wants it.
    idle_since: Option<Instant>,
}

/// The result of [`Routes::reconcile`].
pub(super) struct Reconciled {
    /// The keys to publish.
    pub(super) keys: KeySet,
    /// A start for each held key that has moved to another member.
    pub(super) moved: Vec<StartEvent>,
    /// When the first lingering key must be unpublished.
    pub(super) linger_deadline: Option<Instant>,
}

/// The recipient of a start.
pub(super) struct Recipient {
    pub(super) member: u64,
    pub(super) interval_ms: u64,
    /// Whether any member wants the key.
    pub(super) is_wanted: bool,
    /// Another member that holds the key, and its interval.
    pub(super) previous: Option<(u64, u64)>,
}

/// The wanted and the held keys of a domain.
#[derive(Default)]
pub(super) struct Routes {
    /// The keys that each member wants, by member ID.
    wanted: BTreeMap<u64, KeySet>,
    holders: PackedMap<u64, KeyHolder>,
    /// The keys that [`Self::reconcile`] must visit, a subset of `holders`. Every other holder has a lease,
    /// is not idle, and is the member that the key is routed to.
    unsettled: HashSet<u64>,
    published: KeySet,
    /// The keys in which `published` may differ from what the members want.
    outdated: HashSet<u64>,
}

impl Routes {
    /// Replaces the keys that a member wants.
    pub(super) fn set_keys(&mut self, member: u64, keys: KeySet) {
        let changes = self.wanted.entry(member).or_default().replace(keys);
        let keys = changes.changed.iter().map(|spec| spec.key).chain(changes.removed);

        self.outdated.extend(keys.clone());
        self.unsettled.extend(keys.filter(|key| self.holders.contains_key(key)));
    }

    pub(super) fn leave(&mut self, member: u64) {
        self.set_keys(member, KeySet::default());
        self.wanted.remove(&member);
    }

    /// The member that received the last start of a key.
    pub(super) fn last_user(&self, key: u64) -> Option<u64> {
        self.holders.get(&key).map(|holder| holder.member)
    }

    /// Records a start and returns its recipient, or `None` if there is no member.
    pub(super) fn start(&mut self, start: &StartEvent) -> Option<Recipient> {
        let last_user = self.holders.get(&start.key).map(|holder| (holder.member, holder.interval_ms));
        let route = route(&self.wanted, start.key);
        // A key can arrive just after its member has dropped it. Its series still need an owner.
        let newest = self.wanted.keys().next_back().map(|member| (*member, 1));
        let (member, interval_ms) = route.or(last_user).or(newest)?;
        let holder = KeyHolder {
            member,
            lease: Some(start.lease.clone()),
            interval_ms,
            first_slot: start.first_slot,
            idle_since: None,
        };
        let previous = self.holders.insert(start.key, holder);
        let previous = previous.filter(|old| old.lease.is_some() && old.member != member);
        if route.is_none() {
            self.unsettled.insert(start.key);
        }
        let previous = previous.map(|old| (old.member, old.interval_ms));
        Some(Recipient { member, interval_ms, is_wanted: route.is_some(), previous })
    }

    /// Records a stop and returns the member that held the key.
    pub(super) fn stop(&mut self, key: u64, now: Instant) -> Option<u64> {
        let holder = self.holders.get_mut(&key)?;
        holder.lease = None;
        holder.idle_since = Some(now);
        self.unsettled.insert(key);
        Some(holder.member)
    }

    /// Computes the keys to publish and the keys that move between members. A held key that no member wants
    /// stays published for `linger`.
    pub(super) fn reconcile(
        &mut self,
        now: Instant,
        linger: Duration,
        is_in_transfer: impl Fn(u64) -> bool,
    ) -> Reconciled {
        let Self { wanted, holders, unsettled, .. } = self;
        let (mut lingering, mut moved) = (Vec::new(), Vec::new());
        let mut linger_deadline: Option<Instant> = None;
        unsettled.retain(|key| {
            let Some(holder) = holders.get_mut(key) else { return false };
            let Some(lease) = &holder.lease else {
                let is_retained = holder.idle_since.is_some_and(|since| now < since + STOPPED_KEY_RETENTION);
                if !is_retained {
                    holders.remove(key);
                }
                return is_retained;
            };
            let Some((member, interval_ms)) = route(wanted, *key) else {
                let deadline = *holder.idle_since.get_or_insert(now) + linger;
                if now < deadline && lease.is_held() {
                    lingering.push(KeySpec { key: *key, interval_ms: holder.interval_ms });
                    linger_deadline = Some(linger_deadline.map_or(deadline, |other| other.min(deadline)));
                }
                return true;
            };
            holder.idle_since = None;
            if member == holder.member {
                return false;
            }
            // For a new interval or a closed lease, the cluster sends a start or a stop itself.
            if interval_ms == holder.interval_ms && lease.is_held() && !is_in_transfer(*key) {
                moved.push(StartEvent {
                    key: *key,
                    first_slot: holder.first_slot,
                    lease: lease.clone(),
                    reason: StartReason::Rescheduled,
                    state: None,
                    gap: None,
                });
            }
            true
        });

        Reconciled { keys: self.publish(lingering), moved, linger_deadline }
    }

    fn publish(&mut self, lingering: Vec<KeySpec>) -> KeySet {
        let outdated = std::mem::take(&mut self.outdated);
        if let Some(keys) = self.wanted.values().next().filter(|_| self.wanted.len() == 1) {
            // The clone shares the memory of the only member's set.
            self.published = keys.clone();
        } else {
            for key in outdated {
                self.published.set(key, route(&self.wanted, key).map(|(_, interval_ms)| interval_ms));
            }
        }

        for KeySpec { key, interval_ms } in lingering {
            self.published.set(key, Some(interval_ms));
            self.outdated.insert(key);
        }
        self.published.clone()
    }
}

/// The newest member that wants a key, and its interval.
fn route(wanted: &BTreeMap<u64, KeySet>, key: u64) -> Option<(u64, u64)> {
    wanted.iter().rev().find_map(|(member, keys)| Some((*member, keys.interval_ms(key)?)))
}

#[cfg(test)]
mod tests {
    use cluster::{ClaimEvent, Claims};
    use futures_util::FutureExt as _;
    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, Clone)]
    enum Step {
        SetKeys(u64, Vec<KeySpec>),
        Leave(u64),
        Start(u64),
        Stop(u64),
        /// The elapsed milliseconds, and a key that is in transfer.
        Reconcile(u64, u64),
    }

    fn step() -> impl Strategy<Value = Step> {
        let spec = (0..6_u64, 1..3_u64).prop_map(|(key, interval_ms)| KeySpec { key, interval_ms });
        let keys = (0..3_u64, prop::collection::vec(spec, 0..6));
        let elapsed = prop::sample::select(vec![0_u64, 150, 40_000]);
        prop_oneof![
            3 => keys.prop_map(|(member, specs)| Step::SetKeys(member, specs)),
            1 => (0..3_u64).prop_map(Step::Leave),
            4 => (0..6_u64).prop_map(Step::Start),
            1 => (0..6_u64).prop_map(Step::Stop),
            3 => (elapsed, 0..6_u64).prop_map(|(ms, key)| Step::Reconcile(ms, key)),
        ]
    }

    fn start_event(key: u64, lease: &Lease) -> StartEvent {
        let reason = StartReason::Rescheduled;
        StartEvent {
            key,
            first_slot: SlotNumber::FIRST,
            lease: lease.clone(),
            reason,
            state: None,
            gap: None,
        }
    }

    /// Runs the steps and describes each result. With `is_full`, every reconciliation visits all holders.
    fn run(steps: &[Step], mut now: Instant, is_full: bool) -> Vec<String> {
        let mut claims = Claims::standalone("");
        claims.set_keys(vec![KeySpec { key: 0, interval_ms: 1 }]);
        let event = claims.next_event().now_or_never().flatten();
        let Some(ClaimEvent::Start(StartEvent { lease, .. })) = event else { panic!("expected a start") };
        let mut routes = Routes::default();
        let mut results = Vec::new();
        for step in steps.iter().cloned() {
            match step {
                Step::SetKeys(member, specs) => routes.set_keys(member, KeySet::new(specs)),
                Step::Leave(member) => routes.leave(member),
                Step::Start(key) => {
                    let recipient = routes.start(&start_event(key, &lease));
                    results.push(format!("{:?}", recipient.map(|to| (to.member, to.previous))));
                }
                Step::Stop(key) => results.push(format!("{:?}", routes.stop(key, now))),
                Step::Reconcile(elapsed_ms, in_transfer) => {
                    now += Duration::from_millis(elapsed_ms);
                    if is_full {
                        routes.unsettled = routes.holders.keys().copied().collect();
                        routes.outdated = (0..6).collect();
                    }
                    let result = routes.reconcile(now, Duration::from_millis(200), |key| key == in_transfer);
                    let mut moved: Vec<u64> = result.moved.iter().map(|start| start.key).collect();
                    moved.sort_unstable();
                    let users: Vec<Option<u64>> = (0..6).map(|key| routes.last_user(key)).collect();
                    let published = result.keys;
                    results.push(format!("{published:?} {moved:?} {users:?} {:?}", result.linger_deadline));
                }
            }
        }
        results
    }

    proptest! {
        #[test]
        fn visiting_unsettled_keys_is_equivalent_to_visiting_all(
            steps in prop::collection::vec(step(), 1..60)
        ) {
            let now = Instant::now();
            prop_assert_eq!(run(&steps, now, false), run(&steps, now, true));
        }
    }
}
