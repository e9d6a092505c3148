//! The schedule entry of one target: its ownership, its next slot, and the state that its scrapes share.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use memory::{CachePolicy, Claim, JobId};
use model::{Batch, Layout, Slot, SlotPart};
use tokio::task::Id;
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::engine::admissions::Snapshot;
use crate::engine::ids::Generation;
use crate::engine::job::Job;
use crate::engine::reporter::ReportRole;
use crate::fetch::Transport;
use crate::identity::TargetId;
use crate::series::{LimitState, ReportOptions, ReportSeries, ScrapeTime, TargetSeries, claim_size};
use crate::settings::{Ownership, Rules};
use crate::target::Target;
use crate::target::failure_reason::FailureSeries;
use crate::target::handover::Handover;
use crate::target::slots::{SlotNumber, Slots, Timetable};

/// The entries by target ID. They are boxed, because up to half of a hash table is empty.
pub(super) type ScheduleEntries = HashMap<TargetId, Box<ScheduleEntry>>;

/// A target of the set that this node has owned, or one that has left the set and still has to end its
/// series.
pub(super) struct ScheduleEntry {
    pub(super) target: Arc<Target>,
    pub(super) timetable: Timetable,
    /// Whether this node scrapes the target.
    pub(super) owned: bool,
    /// Set if the target has left the set.
    pub(super) leaving: Option<PendingStale>,
    /// Schedule items of other generations are ignored.
    pub(super) generation: Option<Generation>,
    /// The next slot.
    pub(super) next_slot: SlotNumber,
    /// The last slot of this timetable in which a scrape started.
    pub(super) last_started_slot: Option<SlotNumber>,
    /// Present if this node has scraped the target and no scrape is running.
    pub(super) scrape_state: Option<Box<ScrapeState>>,
    /// The running scrape.
    pub(super) running_task: Option<Id>,
    /// A slot that began during a running scrape.
    pub(super) delayed_slot: Option<SlotNumber>,
    /// The state from the previous owner, or what remains while the target yields. It is kept until the next
    /// scrape, and boxed because it is large and rare.
    pub(super) handover: Option<Box<Handover>>,
    /// The states of which `handover` consists, if some have labels that are unknown here. This node's
    /// discovery may only lag, so they remain separable until the first scrape.
    merged_handovers: Box<[Handover]>,
    /// The claim to memory, while there is no scrape state to hold it.
    claim: Claim,
    /// The last sync that added or changed the target.
    pub(super) last_sync: u64,
    /// Whether the scrape state must move to new memory before the next scrape.
    pub(super) is_state_scattered: bool,
}

/// The timing of a removed target's staleness markers, in milliseconds since the epoch.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingStale {
    /// The timestamp of the markers, which is when the target would have been scraped next.
    pub(super) timestamp: i64,
    /// When the markers are sent, unless another node has taken the target over.
    pub(super) due: i64,
    /// Whether the target is still in the set, because only other nodes have discovered its deletion.
    pub(super) is_listed: bool,
}

impl ScheduleEntry {
    pub(super) fn new(target: Arc<Target>, slots: &dyn Slots) -> Self {
        Self {
            timetable: timetable(&target, slots),
            target,
            owned: false,
            leaving: None,
            generation: None,
            next_slot: SlotNumber::FIRST,
            last_started_slot: None,
            scrape_state: None,
            running_task: None,
            delayed_slot: None,
            handover: None,
            merged_handovers: Box::default(),
            claim: Claim::default(),
            last_sync: 0,
            is_state_scattered: false,
        }
    }

    /// Updates the target. Returns whether its slots changed.
    pub(super) fn update(&mut self, target: Arc<Target>, slots: &dyn Slots) -> bool {
        let timetable = timetable(&target, slots);

        // Until its next scrape, the state would keep the objects alive from which the old version is derived.
        if let Some(state) = self.scrape_state.as_mut().filter(|state| state.target.is_scraped_like(&target))
        {
            state.target = target.clone();
        }
        self.target = target;

        let slots_changed = std::mem::replace(&mut self.timetable, timetable) != timetable;
        if slots_changed {
            self.last_started_slot = None;
        }
        slots_changed
    }

    /// Removes and returns the state from the previous owner.
    pub(super) fn take_handover(&mut self) -> Option<Handover> {
        self.merged_handovers = Box::default();
        self.handover.take().map(|handover| *handover)
    }

    /// Removes and returns the states from the previous owner, as they have arrived.
    pub(super) fn take_original_handovers(&mut self) -> Vec<Handover> {
        let parts = std::mem::take(&mut self.merged_handovers);
        let merged = self.take_handover();

        if parts.is_empty() { Vec::from_iter(merged) } else { parts.into_vec() }
    }

    /// Returns whether this target has inherited the series of another one, with this ID.
    pub(super) fn has_inherited_from(&self, id: TargetId) -> bool {
        self.merged_handovers.iter().any(|handover| handover.id == id)
    }

    /// Removes the state for a scrape, or creates it.
    pub(super) fn take_scrape_state(&mut self, job: &Arc<Job>) -> Box<ScrapeState> {
        self.scrape_state.take().unwrap_or_else(|| {
            let mut state = ScrapeState::new(self.target.clone(), job.clone(), self.take_handover());
            self.claim.set_job(memory_job(&self.target, job));
            state.series.claim = std::mem::take(&mut self.claim);
            Box::new(state)
        })
    }

    /// Stores the state after a scrape. If the target has no claim to that memory and it is needed, only the
    /// little that can end the target is kept.
    pub(super) fn store_scrape_state(&mut self, state: Box<ScrapeState>) {
        let claim = &state.series.claim;
        let is_memory_needed = claim.demand() > 0 || claim.budget().cache_policy() != CachePolicy::Grow;
        if claim.held() > 0 || !is_memory_needed {
            self.scrape_state = Some(state);
            return;
        }

        self.handover = Some(Box::new(Handover { exemplars: Vec::new(), ..state.handover() }));
        self.claim = state.series.claim;
        self.target.status.lock().inventory = None;
    }

    /// Claims memory for the series from the previous owner. If there is none, returns their staleness
    /// markers.
    pub(super) fn claim_inherited(&mut self, now: i64, job: &Job) -> Vec<Batch> {
        let Some(handover) = self.handover.as_mut().filter(|handover| !handover.live.is_empty()) else {
            return Vec::new();
        };

        // The previous owner no longer counts these series, so the cluster's load would dip.
        let bytes = claim_size(&handover.live);
        self.target.status.lock().memory_bytes = bytes;

        self.claim.set_job(memory_job(&self.target, job));
        if self.claim.request(bytes) {
            return Vec::new();
        }

        self.merged_handovers = Box::default();

        // The series stay admitted while the target yields.
        if let Some(limit) = &mut handover.limit {
            limit.admitted.extend(handover.live.iter().map(|series| series.stable_hash()));
        }

        handover.last_timestamp = ScrapeTime::from_millis(handover.last_timestamp.next_from(now));
        let mut markers = vec![Batch::markers(
            self.target.source(),
            std::mem::take(&mut handover.live),
            handover.last_timestamp.to_millis(),
        )];
        attach_slot(&mut markers, now, &self.target, job);
        markers
    }

    /// Returns the admitted series, if the target has a series limit and has had a successful scrape.
    pub(super) fn admissions(&self) -> Option<Snapshot> {
        if let Some(scrape_state) = &self.scrape_state {
            return scrape_state.admissions();
        }

        let handover = self.handover.as_deref()?;
        let state = handover.limit.clone().filter(|state| state.since.is_some())?;
        Some(Snapshot {
            source: self.target.source(),
            changed_at: handover.last_timestamp.to_millis(),
            layout: handover.live.clone(),
            state,
        })
    }

    /// Returns whether the target has no local scrape state.
    pub(super) fn is_fresh(&self) -> bool {
        self.scrape_state.is_none() && self.running_task.is_none()
    }

    /// Returns whether the target has no series that need staleness markers.
    pub(super) fn has_no_series(&self) -> bool {
        self.is_fresh() && self.handover.is_none()
    }

    /// Returns staleness markers for all series, including inherited ones that were never scraped here.
    pub(super) fn end(&mut self, timestamp: i64, job: &Arc<Job>) -> Vec<Batch> {
        let inherited =
            self.take_handover().map(|handover| handover.end(self.target.source(), timestamp, job));
        let own = self
            .scrape_state
            .take()
            .map(|mut scrape_state| scrape_state.end(scrape_state.last_timestamp.next_from(timestamp)));
        let mut markers = own.or(inherited).unwrap_or_default();
        attach_slot(&mut markers, timestamp, &self.target, job);
        if job.rules.honor_metadata {
            self.target.attach_to(&mut markers);
        }
        markers
    }

    /// Clears all state except the target.
    pub(super) fn reset(&mut self) {
        self.generation = None;
        self.claim = Claim::default();
        self.owned = false;
        self.delayed_slot = None;
        self.scrape_state = None;
        self.take_handover();
    }
}

/// Returns the job as which a target competes for memory. One component often scrapes many applications, which
/// these labels distinguish. The name keeps a monitor from posing as another one.
fn memory_job(target: &Target, job: &Job) -> JobId {
    let application = target.labels.stable_hash_of(|name| matches!(name, "job" | "namespace"));
    JobId(xxh3_64_with_seed(job.config.job_name.as_bytes(), application))
}

/// Attaches the slot that begins at `start` to batches of the target.
pub(super) fn attach_slot(batches: &mut [Batch], start: i64, target: &Target, job: &Job) {
    let slot = job_slot(start, target.id, job);
    let slot = Slot {
        interval: millis(target.interval),
        timeout: millis(target.timeout),
        is_assigned: target.is_assigned(&job.config),
        ..slot
    };
    batches.iter_mut().for_each(|batch| batch.slot = Some(slot));
}

/// Returns a slot with the job's interval and timeout.
fn job_slot(start: i64, target: TargetId, job: &Job) -> Slot {
    Slot {
        start,
        interval: millis(job.config.scrape_interval),
        timeout: millis(job.config.scrape_timeout),
        target: target.0,
        replica: job.config.replica_rank,
        replica_label: job.config.replica.as_ref().map(|(name, _)| xxh3_64(name.as_bytes())),
        is_assigned: job.config.ownership == Ownership::Assigned,
        ..Slot::default()
    }
}

/// Completes the slots of a scrape's batches. The first `zero_batches` hold start time zeros, and the last
/// holds the report.
pub(super) fn describe_scrape(batches: &mut [Batch], zero_batches: usize, previous_scrape: Option<i64>) {
    let count = batches.len();
    for (index, slot) in batches.iter_mut().filter_map(|batch| batch.slot.as_mut()).enumerate() {
        slot.previous_scrape = previous_scrape;
        if index < zero_batches {
            slot.part = SlotPart::StartZeros;
        } else if index + 1 == count {
            slot.part = SlotPart::Report;
        }
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn timetable(target: &Target, slots: &dyn Slots) -> Timetable {
    let interval = target.interval_ms();
    let key = target.claim_key();
    let phase =
        if target.is_local() { slots.local_phase_ms(key, interval) } else { slots.phase_ms(key, interval) };
    Timetable::new(phase, interval)
}

/// The state that the scrapes of a target share.
pub(super) struct ScrapeState {
    pub(super) target: Arc<Target>,
    pub(super) job: Arc<Job>,
    pub(super) series: TargetSeries,
    pub(super) report: ReportSeries,
    pub(super) report_role: ReportRole,
    /// Set while the target is down, if the job reports the reason.
    pub(super) failure: Option<FailureSeries>,
    /// The transport for the target's Unix socket, from its first scrape on.
    pub(super) socket_transport: Option<Arc<dyn Transport>>,
    /// The timestamp of the last scrape's samples.
    pub(super) last_timestamp: ScrapeTime,
    pub(super) last_start: Option<Instant>,
    /// Whether the engine stopped during the last scrape.
    pub(super) is_interrupted: bool,
    /// The number of scrapes in a row that were discarded because this node stalled.
    pub(super) stalled_scrapes: u8,
    /// Whether the result of the last scrape may still be deferred.
    pub(super) has_deferred: bool,
    /// When a lookup last found no other target with the same labels.
    pub(super) without_siblings_at: Option<Instant>,
    /// Whether all series of the next successful scrape count as churn.
    pub(super) is_new: bool,
}

impl ScrapeState {
    pub(super) fn new(target: Arc<Target>, job: Arc<Job>, handover: Option<Handover>) -> Self {
        let mut series = target_series(&target, &job);
        let last_timestamp = handover.as_ref().map_or(ScrapeTime::NEVER, |handover| handover.last_timestamp);
        if let Some(handover) = handover {
            // A predecessor without live series may never have read the target's exemplars.
            let scraped_until = (!handover.live.is_empty()).then_some(last_timestamp.to_millis());
            series.inherit_exemplars(handover.exemplars, scraped_until);
            series.inherit(handover.live, last_timestamp);
            series.inherit_limit_state(handover.limit.unwrap_or_default());
        }

        Self {
            series,
            report: report(&target, &job),
            report_role: ReportRole::default(),
            failure: None,
            socket_transport: None,
            last_timestamp,
            last_start: None,
            is_interrupted: false,
            stalled_scrapes: 0,
            // The previous state may have been freed after a failure.
            has_deferred: true,
            without_siblings_at: None,
            is_new: false,
            target,
            job,
        }
    }

    /// Applies changes to the target or job since the last scrape. The next scrape marks the replaced series
    /// as stale.
    pub(super) fn apply_changes(&mut self, target: &Arc<Target>, job: &Arc<Job>) {
        if Arc::ptr_eq(&self.target, target) && Arc::ptr_eq(&self.job, job) {
            return;
        }

        let same_target = self.target.labels == target.labels
            && self.target.histograms == target.histograms
            && self.target.series_limit == target.series_limit;
        let same_job = Arc::ptr_eq(&self.job, job);
        if same_target && (same_job || self.job.config.preserves_series_state(&job.config)) {
            self.series.set_rules(rules(target, job));
        } else {
            self.rebuild_series(target, job);
        }

        self.failure = None;
        self.socket_transport = None;
        self.target = target.clone();
        self.job = job.clone();
    }

    /// Replaces the series state with one that has only inherited its series, as after a handover.
    fn rebuild_series(&mut self, target: &Target, job: &Job) {
        let mut chunks = self.series.live().chunks().to_vec();
        let mut series = target_series(target, job);
        let report = report(target, job);
        chunks.extend(self.report.removed_in(&report));

        series.inherit(Arc::new(Layout::new(chunks)), self.last_timestamp);
        series.inherit_exemplars(self.series.sent_exemplars(), None);
        if series.rules().limits_series() {
            // Series that new rules have renamed must not wait for the places of their old names.
            series.inherit_limit_state(LimitState { is_exceeded: false, ..self.series.limit_state() });
        }

        series.claim = std::mem::take(&mut self.series.claim);
        self.series = series;
        self.report = report;
    }

    /// Continues from stored admissions, unless the target's own ones are at least as old.
    pub(super) fn restore_admissions(&mut self, state: LimitState) {
        if !self.series.is_preceded_by(&state) {
            return;
        }

        // The series of the layout always pass, but they may have taken the places of the stored ones.
        if !self.series.layout().is_empty() {
            self.rebuild_series(&self.target.clone(), &self.job.clone());
        }
        self.series.restore_limit_state(state);
    }

    /// See [`ScheduleEntry::admissions`].
    pub(super) fn admissions(&self) -> Option<Snapshot> {
        let state = self.series.limit_state_beyond_layout().filter(|state| state.since.is_some())?;

        Some(Snapshot {
            source: self.target.source(),
            changed_at: self.last_timestamp.to_millis(),
            layout: self.series.layout().clone(),
            state,
        })
    }

    /// Forgets timestamps from `now` on, which were taken from a clock that has since been corrected.
    pub(super) fn rewind(&mut self, now: i64) {
        self.last_timestamp = self.last_timestamp.min(ScrapeTime::from_millis(now - 1));
        self.series.rewind(now);
    }

    /// Staleness markers for all series.
    pub(super) fn end(&mut self, timestamp: i64) -> Vec<Batch> {
        let mut batches = self.series.end(timestamp);
        batches.extend(self.report.end(timestamp));
        batches
    }

    /// Returns the state that another node needs to continue the target.
    pub(super) fn handover(&self) -> Handover {
        let Target { id, labels, .. } = &*self.target;
        Handover {
            id: *id,
            labels: labels.clone(),
            live: self.series.live(),
            last_timestamp: self.last_timestamp,
            exemplars: self.series.sent_exemplars(),
            samples: Some(self.target.status.lock().samples),
            limit: self.series.rules().limits_series().then(|| self.series.limit_state()),
        }
    }
}

/// Passes the state from the previous owner to the targets of a key, unless they were already scraped here. A
/// known target also inherits the series of targets whose labels are unknown here, because nothing else would
/// mark them as stale.
pub(super) fn apply_handovers(
    handovers: Vec<Handover>,
    targets: &[Arc<Target>],
    entries: &mut ScheduleEntries,
    extra_metrics: bool,
) {
    let mut orphans: Vec<Handover> = Vec::new();
    for handover in handovers {
        let is_known = targets.iter().any(|target| target.id == handover.id);
        match entries.get_mut(&handover.id).filter(|_| is_known) {
            Some(entry) if entry.is_fresh() => {
                // The target counts towards this node's load before its first scrape here.
                entry.target.status.lock().samples = handover.samples.unwrap_or(handover.live.len());
                entry.handover = Some(Box::new(handover));
                entry.merged_handovers = Box::default();
            }
            Some(_) => {}
            None => orphans.push(handover),
        }
    }

    if orphans.is_empty() {
        return;
    }

    let fresh = targets.iter().find(|target| entries.get(&target.id).is_some_and(|entry| entry.is_fresh()));
    let Some(successor) = fresh.and_then(|target| entries.get_mut(&target.id)) else { return };

    let own = successor.handover.as_deref().cloned().unwrap_or_else(|| empty_handover(&successor.target));
    let merged = orphans.iter().fold(own, |own, orphan| own.with_orphan(orphan, extra_metrics));

    orphans.extend(successor.take_original_handovers());
    successor.handover = Some(Box::new(merged));
    successor.merged_handovers = orphans.into();
}

/// Returns the state of a target that has never been scraped.
fn empty_handover(target: &Target) -> Handover {
    Handover {
        id: target.id,
        labels: target.labels.clone(),
        live: Arc::default(),
        last_timestamp: ScrapeTime::NEVER,
        exemplars: Vec::new(),
        samples: None,
        limit: None,
    }
}

impl Handover {
    /// Returns staleness markers for all series of an abandoned target, including its report series.
    pub(super) fn end(&self, source: u64, timestamp: i64, job: &Job) -> Vec<Batch> {
        let all = Self { live: Arc::default(), ..self.clone() }.with_orphan(self, job.config.extra_metrics);
        let mut series = TargetSeries::new(source, self.labels.clone(), job.rules.clone());
        series.inherit(all.live, self.last_timestamp);
        let mut markers = series.end(self.last_timestamp.next_from(timestamp));
        markers.iter_mut().for_each(|batch| batch.slot = Some(job_slot(timestamp, self.id, job)));
        markers
    }

    /// Adds the series of `orphan` to this state, so that the next scrape marks them as stale.
    fn with_orphan(self, orphan: &Self, extra_metrics: bool) -> Self {
        // Only the layout is used, so the source does not matter.
        let options = ReportOptions { extra_metrics, has_limit: orphan.limit.is_some(), metadata: false };
        let report = ReportSeries::new(0, &orphan.labels, options);

        let layouts = [&*self.live, &*orphan.live, &**report.layout()];
        let chunks = layouts.into_iter().flat_map(|layout| layout.chunks().iter().cloned()).collect();
        Self {
            live: Arc::new(Layout::new(chunks)),
            last_timestamp: self.last_timestamp.max(orphan.last_timestamp),
            ..self
        }
    }
}

/// Returns the job's rules, with the target's histogram settings and series limit.
fn rules(target: &Target, job: &Job) -> Arc<Rules> {
    if target.histograms == job.rules.histograms && target.series_limit == job.rules.series_limit {
        return job.rules.clone();
    }
    Arc::new(Rules {
        histograms: target.histograms,
        series_limit: target.series_limit,
        ..Rules::clone(&job.rules)
    })
}

fn target_series(target: &Target, job: &Job) -> TargetSeries {
    TargetSeries::new(target.source(), target.labels.clone(), rules(target, job))
        .with_report(job.config.extra_metrics)
}

fn report(target: &Target, job: &Job) -> ReportSeries {
    let options = ReportOptions {
        extra_metrics: job.config.extra_metrics,
        has_limit: rules(target, job).limits_series(),
        metadata: job.rules.honor_metadata,
    };
    ReportSeries::new(target.source(), &target.labels, options)
}
