//! Lets discovery components with equal arguments share their refreshes, because the rate limits of a cloud
//! apply to the whole account (`docs/development/design/metrics.md#discovery`).
//!
//! No component owns a group. The first one that is due performs the refresh, and the others adopt its
//! result, so any of them can stop or get new arguments.

use std::any::Any;
use std::sync::{Arc, Weak};
use std::time::Duration;

use error_kind::ClassifiedError;
use model::LabelsList;
use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard};
use tokio::time::Instant;

/// How much later a component is due after it has adopted a result. The same component then performs every
/// refresh, and reuses its connection and its token.
const FOLLOWER_DELAY: Duration = Duration::from_millis(100);

/// The service with which a node's discovery components find their equals. Without it, nothing is shared.
#[derive(Default)]
pub struct DiscoveryGroups(Mutex<Vec<Weak<Group>>>);

impl DiscoveryGroups {
    /// Returns the group of the components that have this name and these arguments.
    pub(super) fn join<A: Any + Clone + PartialEq + Send + Sync>(
        &self,
        name: &'static str,
        arguments: &A,
    ) -> Arc<Group> {
        let mut groups = self.0.lock();
        groups.retain(|group| group.strong_count() > 0);

        let is_equal =
            |group: &Arc<Group>| group.name == name && group.arguments.downcast_ref::<A>() == Some(arguments);
        if let Some(group) = groups.iter().filter_map(Weak::upgrade).find(is_equal) {
            return group;
        }

        let group = Arc::new(Group {
            name,
            arguments: Box::new(arguments.clone()),
            refreshing: AsyncMutex::default(),
            results: Mutex::default(),
        });
        groups.push(Arc::downgrade(&group));
        group
    }
}

/// A finished refresh.
#[derive(Clone)]
pub(super) struct Refresh {
    /// All targets, or `None` to keep the previous ones.
    pub(super) targets: Option<LabelsList>,
    pub(super) failures: Vec<ClassifiedError>,
    pub(super) warning: String,
    pub(super) started: Instant,
    pub(super) finished: Instant,
    /// When the next refresh is due.
    pub(super) next: Instant,
}

/// The components with equal arguments.
pub(super) struct Group {
    name: &'static str,
    arguments: Box<dyn Any + Send + Sync>,
    /// Locked for the duration of a refresh.
    refreshing: AsyncMutex<()>,
    results: Mutex<Results>,
}

#[derive(Default)]
struct Results {
    latest: Option<Refresh>,
    /// The targets of the last refresh that had any. They share their memory with the components' exports.
    known_targets: Option<LabelsList>,
}

/// The result of another component's refresh.
pub(super) struct SharedRefresh {
    pub(super) refresh: Refresh,
    /// The targets for a component that has none, even if the refresh has failed.
    pub(super) known_targets: Option<LabelsList>,
}

/// What a component does when its refresh is due.
pub(super) enum Turn<'a> {
    /// Another component has performed the refresh.
    Adopt(SharedRefresh),
    /// The component performs the refresh, while the others wait.
    Perform(RefreshPermit<'a>),
}

/// The exclusive right to refresh. If it is dropped without a result, the next component gets it.
pub(super) struct RefreshPermit<'a> {
    group: &'a Group,
    _refreshing: MutexGuard<'a, ()>,
}

impl Group {
    /// Returns the last finished refresh, if there is one.
    pub(super) fn latest(&self) -> Option<SharedRefresh> {
        let results = self.results.lock();
        let mut refresh = results.latest.clone()?;
        refresh.next += FOLLOWER_DELAY;

        Some(SharedRefresh { refresh, known_targets: results.known_targets.clone() })
    }

    /// Waits for a refresh in progress, and returns whether another one is needed. Cancel-safe.
    pub(super) async fn turn(&self) -> Turn<'_> {
        let due = Instant::now();
        let refreshing = self.refreshing.lock().await;

        // A refresh that took longer than the interval still serves the components that waited for it.
        let is_current = |latest: &Refresh| Instant::now() < latest.next || due < latest.finished;
        let has_current = self.results.lock().latest.as_ref().is_some_and(is_current);

        match self.latest() {
            Some(shared) if has_current => Turn::Adopt(shared),
            _ => Turn::Perform(RefreshPermit { group: self, _refreshing: refreshing }),
        }
    }
}

impl RefreshPermit<'_> {
    /// Passes the result to the group.
    pub(super) fn share(self, refresh: &Refresh) {
        let mut results = self.group.results.lock();

        if refresh.targets.is_some() {
            results.known_targets.clone_from(&refresh.targets);
        }
        results.latest = Some(refresh.clone());
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(60);

    /// Takes a turn, in which a refresh lasts for `duration`. Returns whether it performed the refresh.
    async fn performs(group: &Group, duration: Duration) -> bool {
        let Turn::Perform(permit) = group.turn().await else { return false };

        let started = Instant::now();
        sleep(duration).await;
        permit.share(&Refresh {
            targets: None,
            failures: Vec::new(),
            warning: String::new(),
            started,
            finished: Instant::now(),
            next: started + INTERVAL,
        });
        true
    }

    #[test]
    fn group_needs_the_same_name_and_equal_arguments() {
        let groups = DiscoveryGroups::default();
        let first = groups.join("discovery.ec2", &"eu");

        let others = [("discovery.ec2", "eu"), ("discovery.ec2", "us"), ("discovery.lightsail", "eu")];
        let is_shared = others.map(|(name, region)| Arc::ptr_eq(&first, &groups.join(name, &region)));
        assert_eq!(is_shared, [true, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn one_refresh_per_interval_serves_all_however_long_it_takes() {
        let group = DiscoveryGroups::default().join("discovery.ec2", &());

        for duration in [Duration::ZERO, INTERVAL / 2, 2 * INTERVAL] {
            let performed = join_all((0..3).map(|_| performs(&group, duration))).await;
            assert_eq!(performed, [true, false, false], "{duration:?}");

            sleep(INTERVAL).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn latest_result_is_available_during_a_refresh() {
        let group = DiscoveryGroups::default().join("discovery.kuma", &());
        assert!(performs(&group, Duration::ZERO).await);
        sleep(INTERVAL).await;

        let long_poll = group.turn().await;
        assert!(matches!(long_poll, Turn::Perform(_)) && group.latest().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_component_takes_over_an_abandoned_refresh() {
        let group = DiscoveryGroups::default().join("discovery.ec2", &());

        let abandoned = timeout(INTERVAL / 2, performs(&group, INTERVAL));
        let (abandoned, has_performed) = tokio::join!(biased; abandoned, performs(&group, INTERVAL));
        assert!(abandoned.is_err() && has_performed);
    }
}
