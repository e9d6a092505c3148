//! What a node keeps for every target of a job, including those that other nodes scrape.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use model::{LabelsBuilder, LazyLabels};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::engine::candidates::GroupId;
use crate::engine::ids::{ClaimKey, SortKey};
use crate::engine::list_order::Rank;
use crate::identity::{KeyHint, KeyScope, TargetId};
use crate::settings::Config;
use crate::target::{Target, TargetError, key_hint};

/// The identity of a target, and a reference to the data from which the [`Target`] can be built.
pub struct TargetStub {
    source: LazyLabels,
    pub(super) place: SortKey,
    pub(super) url: UrlHash,
    pub(super) rank: Rank,
    profile: Arc<Profile>,
    /// The built target, which has the status. It is never replaced, and only the scheduler removes it.
    pinned: Mutex<Option<Arc<Target>>>,
}

/// Identifies the URL that a target requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct UrlHash(u64);

impl UrlHash {
    pub(super) fn of(target: &Target) -> Self {
        Self(xxh3_64(target.request_url().as_bytes()))
    }
}

/// Whether a stub takes over the target of its predecessor, instead of building one with the same status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TargetReuse {
    #[default]
    IfEqual,
    Never,
}

/// The part of a stub that neighbors in a list usually share.
struct Profile {
    config: Arc<Config>,
    properties: Properties,
}

#[derive(Clone, PartialEq)]
struct Properties {
    interval: Duration,
    timeout: Duration,
    has_series_limit: bool,
    /// See [`KeyHint::path`].
    path: u64,
    scope: KeyScope,
    /// [`KeyHint::series`] without the scope, if it differs from the ID.
    series: Option<u64>,
    /// The group, if it may differ from the ID.
    group: Option<GroupId>,
    domain: Option<Arc<str>>,
}

/// Creates the stubs for one configuration of a job.
pub(super) struct StubFactory {
    config: Arc<Config>,
    last_profile: Option<Arc<Profile>>,
}

impl StubFactory {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: Arc::new(config.clone()), last_profile: None }
    }

    /// Returns a stub with the natural key of a label set, and with the hash of its labels as its ID.
    pub(super) fn convert(
        &mut self,
        source: &LazyLabels,
        labels: &LabelsBuilder,
    ) -> Result<TargetStub, TargetError> {
        let target = Target::from_source(source.clone(), labels, &self.config)?;
        Ok(self.describe(&target, labels))
    }

    /// Returns a stub to which `target` is pinned.
    pub(super) fn wrap(&mut self, target: Arc<Target>) -> TargetStub {
        let stub = self.describe(&target, &target.discovered.to_builder());
        TargetStub { pinned: Mutex::new(Some(target)), ..stub }
    }

    fn describe(&mut self, target: &Target, labels: &LabelsBuilder) -> TargetStub {
        let KeyHint { series, path } = key_hint(target, labels, &self.config);
        let properties = Properties {
            interval: target.interval,
            timeout: target.timeout,
            has_series_limit: target.series_limit > 0,
            path,
            scope: target.scope,
            series: (series != target.id.0).then_some(series),
            group: None,
            domain: target.domain.clone(),
        };

        self.last_profile.take_if(|last| last.properties != properties);
        let profile = self
            .last_profile
            .get_or_insert_with(|| Arc::new(Profile { config: self.config.clone(), properties }));

        TargetStub {
            source: target.discovered.clone(),
            place: SortKey::of(target),
            url: UrlHash::of(target),
            rank: Rank::default(),
            profile: profile.clone(),
            pinned: Mutex::default(),
        }
    }
}

impl TargetStub {
    /// Returns the key by which a node claims the target.
    #[must_use]
    pub fn claim_key(&self) -> ClaimKey {
        self.place.key
    }

    /// Returns the labels as discovered.
    #[must_use]
    pub fn discovered(&self) -> &LazyLabels {
        &self.source
    }

    /// Returns the scrape interval.
    #[must_use]
    pub fn interval(&self) -> Duration {
        self.profile.properties.interval
    }

    /// Returns the target. That of another node is built for each call, which takes tens of microseconds.
    #[must_use]
    pub fn target(&self) -> Arc<Target> {
        self.pinned().unwrap_or_else(|| Arc::new(self.build()))
    }

    pub(super) fn id(&self) -> TargetId {
        self.place.id
    }

    pub(super) fn interval_ms(&self) -> u64 {
        u64::try_from(self.interval().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn timeout(&self) -> Duration {
        self.profile.properties.timeout
    }

    pub(super) fn has_series_limit(&self) -> bool {
        self.profile.properties.has_series_limit
    }

    pub(super) fn group(&self) -> GroupId {
        self.profile.properties.group.unwrap_or(GroupId(self.id().0))
    }

    pub(super) fn hint(&self) -> KeyHint {
        // A target must not inherit a claim from nodes with which it is not shared.
        KeyHint { series: self.series_hash() ^ self.salt(), path: self.profile.properties.path }
    }

    /// See [`Target::source`].
    pub(super) fn source(&self) -> u64 {
        self.place.key.0 ^ self.salt()
    }

    /// See [`Target::is_local`].
    pub(super) fn is_local(&self) -> bool {
        self.profile.properties.scope == KeyScope::Node
    }

    fn salt(&self) -> u64 {
        self.profile.properties.scope.salt(self.series_hash())
    }

    fn series_hash(&self) -> u64 {
        self.profile.properties.series.unwrap_or(self.group().0)
    }

    /// Returns whether this stub equals the result of [`Self::relocated`] for `candidate`.
    pub(super) fn represents(&self, candidate: &Self, place: SortKey, domain: Option<&str>) -> bool {
        self.place == place
            && self.profile.properties.domain.as_deref() == domain
            && Arc::ptr_eq(&self.profile.config, &candidate.profile.config)
            && self.source == candidate.source
    }

    /// Returns an unpinned copy with another identity.
    pub(super) fn relocated(&self, place: SortKey, domain: Option<Arc<str>>) -> Self {
        let properties = Properties { group: Some(self.group()), domain, ..self.profile.properties.clone() };

        Self {
            source: self.source.clone(),
            place,
            url: self.url,
            rank: Rank::default(),
            profile: Arc::new(Profile { config: self.profile.config.clone(), properties }),
            pinned: Mutex::default(),
        }
    }

    /// Returns the target, if this node scrapes it or did so recently.
    pub(super) fn pinned(&self) -> Option<Arc<Target>> {
        self.pinned.lock().clone()
    }

    /// Returns the target, and keeps it. If it must be built, it inherits the status of `previous`.
    pub(super) fn pin(&self, previous: Option<&Arc<Target>>) -> Arc<Target> {
        self.pin_with(previous, TargetReuse::IfEqual)
    }

    /// Like [`Self::pin`], with a choice of whether the result may be `previous` itself.
    pub(super) fn pin_with(&self, previous: Option<&Arc<Target>>, reuse: TargetReuse) -> Arc<Target> {
        let build = || {
            let mut target = self.build();
            match previous {
                Some(previous) if reuse == TargetReuse::IfEqual && previous.is_same(&target) => {
                    return previous.clone();
                }
                Some(previous) => target.status = previous.status.clone(),
                None => {}
            }
            Arc::new(target)
        };

        self.pinned.lock().get_or_insert_with(build).clone()
    }

    /// Frees the target and its status. Returns whether it was pinned.
    pub(super) fn unpin(&self) -> bool {
        self.pinned.lock().take().is_some()
    }

    fn build(&self) -> Target {
        let labels = self.source.to_builder();
        let Ok(mut target) = Target::from_source(self.source.clone(), &labels, &self.profile.config) else {
            unreachable!("the same labels and configuration were valid when the stub was created")
        };

        target.key = self.place.key.0;
        target.id = self.place.id;
        target.domain.clone_from(&self.profile.properties.domain);
        target
    }
}

impl fmt::Debug for TargetStub {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.target(), formatter)
    }
}
