//! This node's use of the budget of each label value. Times are milliseconds on the limiter's clock.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use component::Metrics;
use parking_lot::Mutex;
use prometheus::{GaugeVec, IntCounterVec};
use self_metrics::{AccountEntry, LossCause, items};

use super::Arguments;
use super::holders::{Holders, SeriesId};
use super::ledger::{self, Grant, Report, Totals, Usage, initial_allowance};
use super::own_series::{Funding, OwnSeries};
use super::workloads::{Owner, PodId, WorkloadId, Workloads};

/// The account of the label values that exceed `max_label_values` or [`MAX_VALUE_BYTES`].
pub(super) const OVERFLOW: &str = "__overflow__";
/// The maximum length of a label value with its own budget. It bounds the size of reports and metrics.
const MAX_VALUE_BYTES: usize = 256;
/// How long series that moved to another node remain in this node's reports. Nodes report at different
/// moments, so a round could otherwise miss those series on both nodes.
const IN_TRANSIT_MS: u64 = 5_000;
/// How long a budget counts as exceeded after it last rejected a sample.
const EXCEEDED_MS: u64 = 60_000;

/// The number of rejected series by label value and workload.
pub(super) type ExcessCounts = HashMap<Arc<str>, HashMap<WorkloadId, u64>>;

/// The use of one budget.
pub(super) struct BudgetUsage {
    pub(super) value: Arc<str>,
    balance: Mutex<Balance>,
}

#[derive(Default)]
struct Balance {
    /// The maximum number of series; 0 is no limit.
    budget: u64,
    /// The series that have a holder, and those that are about to get one.
    used: u64,
    holders: Holders,
    workloads: Workloads,
    /// The series of the last report.
    reported: u64,
    /// The series of the other nodes, if the last round found the budget scarce.
    used_elsewhere: Option<u64>,
    /// The number of series that this node may still admit, or `None` if it has the whole budget.
    allowance: Option<u64>,
    excess: u64,
    /// The expiry and the number of series of each recent move to another node.
    in_transit: Vec<(u64, u64)>,
    exceeded_until: u64,
    has_gauges: bool,
}

impl Balance {
    fn available(&self, funding: Funding) -> u64 {
        if self.budget == 0 {
            return u64::MAX;
        }
        let unused = self.budget.saturating_sub(self.used);
        match self.allowance.filter(|_| funding == Funding::Allowance) {
            // The rounds grant no reserved capacity.
            Some(allowance) => unused.min(allowance),
            None => unused.saturating_sub(self.workloads.reserved()),
        }
    }

    fn used_in_cluster(&self) -> u64 {
        self.used.saturating_add(self.used_elsewhere.unwrap_or(0))
    }

    /// Returns the unused capacity that is reserved for the workload of `owner`.
    fn reserved_for(&self, owner: Owner) -> u64 {
        self.workloads.reserved_for(owner).min(self.budget.saturating_sub(self.used_in_cluster()))
    }

    fn release(&mut self, series: SeriesId) {
        if let Some(pod) = self.holders.remove(series) {
            self.uncount(pod);
        }
    }

    fn uncount(&mut self, pod: Option<PodId>) {
        self.used = self.used.saturating_sub(1);
        if let Some(pod) = pod {
            self.workloads.remove(pod);
        }
    }

    /// Updates the baselines if the sizes in the cluster are known. Returns whether it revoked a loan.
    fn settle(&mut self, idle_timeout: u64, now: u64) -> bool {
        let is_overdrawn = self.budget > 0 && self.used_in_cluster() > self.budget;
        let knows_cluster = self.allowance.is_none() || self.used_elsewhere.is_some();

        knows_cluster && self.workloads.settle(is_overdrawn, idle_timeout, now)
    }

    fn apply(&mut self, totals: Option<&Totals>) {
        match totals {
            Some(totals) => self.workloads.apply(&totals.workloads, self.used_elsewhere.is_none()),
            None if self.used_elsewhere.is_some() => self.workloads.forget_cluster(),
            None => {}
        }
        self.used_elsewhere = totals.map(|totals| totals.used.saturating_sub(self.reported));
    }
}

impl BudgetUsage {
    /// Returns the number of series of `owner` that can be admitted now.
    pub(super) fn available(&self, funding: Funding, owner: Owner) -> u64 {
        let balance = self.balance.lock();
        balance.available(funding).max(balance.reserved_for(owner)).max(balance.workloads.credit(owner))
    }

    /// Returns the maximum number of series on all nodes; 0 is no limit.
    pub(super) fn budget(&self) -> u64 {
        self.balance.lock().budget
    }

    /// Admits all of these series or none. The caller must pass each one to [`BudgetUsage::hold_admitted`], with
    /// the `owner` that this leaves.
    pub(super) fn try_admit(&self, series: u64, funding: Funding, owner: &mut Owner) -> bool {
        let mut balance = self.balance.lock();
        *owner = balance.workloads.resolve(*owner);

        let is_reserved = series <= balance.reserved_for(*owner);
        let is_borrowed = !is_reserved && series > balance.available(funding);
        if is_borrowed && series > balance.workloads.credit(*owner) {
            return false;
        }

        if !is_reserved && funding == Funding::Allowance {
            balance.allowance = balance.allowance.map(|allowance| allowance.saturating_sub(series));
        }
        balance.used += series;
        balance.workloads.add(*owner, series, is_borrowed);
        true
    }

    /// Holds a series that [`BudgetUsage::try_admit`] has counted.
    pub(super) fn hold_admitted(&self, series: SeriesId, owner: Owner) {
        let mut balance = self.balance.lock();

        // Another source can have admitted the same series concurrently.
        if !balance.holders.add(series, Some(owner.pod)) {
            balance.uncount(Some(owner.pod));
        }
    }

    /// Records the owner of a held series, if that is unknown because another node admitted it.
    pub(super) fn identify(&self, series: SeriesId, owner: Owner) {
        let Balance { holders, workloads, .. } = &mut *self.balance.lock();

        if let Some(pod @ None) = holders.pod_mut(series) {
            let owner = workloads.resolve(owner);
            workloads.add_adopted(owner);
            *pod = Some(owner.pod);
        }
    }

    /// Holds a series if another source has its admission, which needs no capacity. Returns whether it did.
    pub(super) fn try_share(&self, series: SeriesId) -> bool {
        self.balance.lock().holders.add_if_held(series)
    }

    /// Holds a series that another node admitted.
    pub(super) fn adopt(&self, series: SeriesId) {
        let mut balance = self.balance.lock();
        if balance.holders.add(series, None) {
            balance.used += 1;
        }
    }

    /// Ends a hold. The series stops counting with its last one. In a cluster, the next round then
    /// distributes its part of the budget.
    pub(super) fn release(&self, series: SeriesId) {
        self.balance.lock().release(series);
    }

    /// Ends a hold if the loan of its pod is revoked. Returns whether it did.
    pub(super) fn release_if_revoked(&self, series: SeriesId) -> bool {
        let mut balance = self.balance.lock();
        let pod = balance.holders.pod_mut(series).and_then(|pod| *pod);

        let is_revoked = pod.is_some_and(|pod| balance.workloads.is_revoked(pod));
        if is_revoked {
            balance.release(series);
        }
        is_revoked
    }

    /// Ends a hold if another source keeps the series admitted. Returns whether it did.
    pub(super) fn release_if_shared(&self, series: SeriesId) -> bool {
        self.balance.lock().holders.remove_if_shared(series)
    }

    /// Records that series are moving to another node.
    pub(super) fn record_move(&self, series: u64, now: u64) {
        self.balance.lock().in_transit.push((now + IN_TRANSIT_MS, series));
    }
}

/// The metrics by label value.
pub(super) struct AccountMetrics {
    series: GaugeVec,
    max_series: GaugeVec,
    excess: GaugeVec,
    dropped: IntCounterVec,
    items: self_metrics::ItemTotals,
}

impl AccountMetrics {
    /// Looks up the metrics, and removes the label values of earlier accounts.
    pub(super) fn new(metrics: &Metrics) -> Result<Self, self_metrics::Error> {
        let gauges = |name: &str, help: &str| metrics.gauges(name, help, &["value"]);
        let metrics = Self {
            items: metrics.account().clone(),
            series: gauges("collector_prometheus_limit_series", "Number of admitted series on this node.")?,
            max_series: gauges(
                "collector_prometheus_limit_max_series",
                "Configured series budget; 0 means no limit.",
            )?,
            excess: gauges(
                "collector_prometheus_limit_excess_series",
                "Approximate number of scraped series on this node that exceed the budget.",
            )?,
            dropped: metrics.counters(
                "collector_prometheus_limit_dropped_samples_total",
                "Total number of samples dropped because their series exceeded the budget.",
                &["value"],
            )?,
        };
        metrics.gauges().into_iter().for_each(|gauge| gauge.reset());
        metrics.dropped.reset();
        Ok(metrics)
    }

    fn gauges(&self) -> [&GaugeVec; 3] {
        [&self.series, &self.max_series, &self.excess]
    }

    /// Sets the gauges. Only the nodes that have series of a label value expose them.
    fn publish(&self, value: &str, balance: &mut Balance) {
        let is_active = balance.used > 0 || balance.excess > 0;
        for (gauge, amount) in self.gauges().into_iter().zip([balance.used, balance.budget, balance.excess]) {
            if is_active {
                gauge.with_label_values(&[value]).set(amount as f64);
            } else if balance.has_gauges {
                let _ = gauge.remove_label_values(&[value]);
            }
        }
        balance.has_gauges = is_active;
    }

    fn remove(&self, value: &str) {
        // Removing fails only if the metric does not have the label value.
        for gauge in self.gauges() {
            let _ = gauge.remove_label_values(&[value]);
        }
        let _ = self.dropped.remove_label_values(&[value]);
    }
}

/// The state of all accounts, for the health message.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(super) series: u64,
    pub(super) values: usize,
    /// The label values whose budget rejects series, in alphabetical order.
    pub(super) exceeded: Vec<Arc<str>>,
    pub(super) has_overflow: bool,
    /// Whether the sources must release borrowed series.
    pub(super) has_revoked_loans: bool,
    /// The time of the last grant, or 0 before the first one. `None` outside a cluster.
    pub(super) last_grant: Option<u64>,
}

/// The accounts of all label values.
pub(super) struct Accounts {
    table: Mutex<Table>,
    metrics: AccountMetrics,
}

#[derive(Default)]
struct Table {
    accounts: HashMap<Arc<str>, Arc<BudgetUsage>>,
    max_series: u64,
    overrides: BTreeMap<String, u64>,
    max_values: usize,
    is_shared: bool,
    /// The number of nodes in the last grant.
    nodes: u64,
    /// The round of the last report, until its grant arrives.
    round: Option<u64>,
    last_grant: u64,
    own_series: HashMap<Arc<str>, OwnSeries>,
    /// The number of pushed series of each label value that a peer has too, and reports.
    reported_by_peers: HashMap<String, u64>,
}

impl Table {
    /// Returns the number of admitted series that other nodes report in place of this one.
    fn unreported(&self, value: &str) -> u64 {
        let own = self.own_series.get(value).map_or(0, |own| own.unreported(self.nodes));
        own + self.reported_by_peers.get(value).copied().unwrap_or(0)
    }

    fn budget_of(&self, value: &str) -> u64 {
        self.overrides.get(value).copied().unwrap_or(self.max_series)
    }

    fn get_or_create(&mut self, value: &str) -> Arc<BudgetUsage> {
        if let Some(account) = self.accounts.get(value) {
            return account.clone();
        }
        let budget = self.budget_of(value);
        let allowance = self.is_shared.then_some(initial_allowance(budget, self.nodes));
        let balance = Mutex::new(Balance { budget, allowance, ..Balance::default() });
        let account = Arc::new(BudgetUsage { value: value.into(), balance });
        self.accounts.insert(account.value.clone(), account.clone());
        account
    }
}

/// Returns whether no series refers to an account of the table.
fn is_unused(account: &Arc<BudgetUsage>) -> bool {
    Arc::strong_count(account) == 1 && account.balance.lock().in_transit.is_empty()
}

impl Accounts {
    /// Creates the accounts. With `is_shared`, they admit series only from the allowances that rounds grant.
    pub(super) fn new(is_shared: bool, metrics: AccountMetrics) -> Self {
        Self { table: Mutex::new(Table { is_shared, ..Table::default() }), metrics }
    }

    /// Applies the budgets. Admitted series remain admitted.
    pub(super) fn configure(&self, arguments: &Arguments) {
        let mut table = self.table.lock();
        (table.max_series, table.max_values) = (arguments.max_series, arguments.max_label_values);
        table.overrides.clone_from(&arguments.overrides);
        for account in table.accounts.values() {
            account.balance.lock().budget = table.budget_of(&account.value);
        }
    }

    /// Returns the account of a label value.
    pub(super) fn get(&self, value: &str) -> Arc<BudgetUsage> {
        let mut table = self.table.lock();
        let has_own_account = table.accounts.contains_key(value)
            || table.overrides.contains_key(value)
            || (table.accounts.len() < table.max_values && value.len() <= MAX_VALUE_BYTES);
        table.get_or_create(if has_own_account { value } else { OVERFLOW })
    }

    /// Returns the number of nodes in the last grant, or 0 before the first one.
    pub(super) fn nodes(&self) -> u64 {
        self.table.lock().nodes
    }

    /// Sets the series of each label value that this node has admitted from its own budget.
    pub(super) fn set_own_series(&self, series: HashMap<Arc<str>, OwnSeries>) {
        self.table.lock().own_series = series;
    }

    /// Sets the number of pushed series of each label value that a peer reports.
    pub(super) fn set_reported_by_peers(&self, series: HashMap<String, u64>) {
        self.table.lock().reported_by_peers = series;
    }

    /// Records samples that exceed the budget of an account.
    pub(super) fn record_excess(&self, account: &BudgetUsage, samples: u64, is_dropped: bool, now: u64) {
        account.balance.lock().exceeded_until = now + EXCEEDED_MS;
        if is_dropped {
            self.metrics.dropped.with_label_values(&[&*account.value]).inc_by(samples);
            self.metrics.items.add(AccountEntry::lost(items::SAMPLES, LossCause::Limit), samples);
        }
    }

    /// Stores the number of rejected series, updates the baselines and gauges, and removes unused accounts.
    pub(super) fn refresh(&self, excess: &ExcessCounts, idle_timeout: u64, now: u64) -> Summary {
        let mut table = self.table.lock();
        let is_shared = table.is_shared;
        let mut summary = Summary { last_grant: is_shared.then_some(table.last_grant), ..Summary::default() };
        table.accounts.retain(|value, account| {
            let is_unused = is_unused(account);
            let mut balance = account.balance.lock();
            // Only the leader can determine that no node uses a shared budget.
            if is_unused && (!is_shared || balance.budget == 0) {
                self.metrics.remove(value);
                return false;
            }
            balance.holders.shrink();
            balance.in_transit.retain(|(expiry, _)| *expiry > now);
            balance.excess = excess.get(value).map_or(0, |by_workload| by_workload.values().sum());
            balance.workloads.set_excess(excess.get(value));
            summary.has_revoked_loans |= balance.settle(idle_timeout, now);
            self.metrics.publish(value, &mut balance);
            summary.series += balance.used;
            summary.values += usize::from(balance.has_gauges);
            summary.has_overflow |= balance.has_gauges && &**value == OVERFLOW;
            if balance.excess > 0 || balance.exceeded_until > now {
                summary.exceeded.push(value.clone());
            }
            true
        });
        summary.exceeded.sort_unstable();
        summary
    }

    /// Returns whether a budget that this node uses is exhausted. That includes series that are rejected on
    /// another node, because the rounds then leave no allowance here.
    pub(super) fn is_contested(&self) -> bool {
        self.table.lock().accounts.values().any(|account| {
            let balance = account.balance.lock();
            balance.used > 0 && (balance.available(Funding::Allowance) == 0 || balance.excess > 0)
        })
    }

    /// Returns this node's report for a round. Grants of other rounds are ignored from now on.
    pub(super) fn report(&self, round: u64) -> Report {
        let mut table = self.table.lock();
        table.round = Some(round);
        let mut report = Report { nodes: table.nodes, ..Report::default() };
        for (value, account) in &table.accounts {
            let mut balance = account.balance.lock();
            if balance.budget > 0 {
                let in_transit: u64 = balance.in_transit.iter().map(|(_, series)| series).sum();
                let usage = Usage {
                    used: balance.used.saturating_sub(table.unreported(value)) + in_transit,
                    allowance: balance.allowance.unwrap_or(0),
                    excess: balance.excess,
                };
                report.usage.insert(value.to_string(), usage);
                balance.reported = usage.used;
                if balance.used_elsewhere.is_some() {
                    report.workloads.insert(value.to_string(), balance.workloads.report());
                }
            }
        }
        report
    }

    /// Computes the grants of a round with this node's budgets.
    pub(super) fn allocate(&self, reports: &[Report]) -> Vec<Grant> {
        let (max_series, overrides) = {
            let table = self.table.lock();
            (table.max_series, table.overrides.clone())
        };
        ledger::allocate(reports, |value| overrides.get(value).copied().unwrap_or(max_series))
    }

    /// Applies a grant if it belongs to the round of the last report.
    pub(super) fn apply(&self, round: u64, grant: &Grant, now: u64) {
        let mut table = self.table.lock();
        if table.round != Some(round) {
            return;
        }
        for (value, change) in &grant.changes {
            let account = table.get_or_create(value);
            let mut balance = account.balance.lock();
            balance.allowance = balance.allowance.map(|allowance| allowance.saturating_add_signed(*change));
        }
        for (value, account) in &table.accounts {
            account.balance.lock().apply(grant.scarce.get(&**value));
        }

        for value in &grant.unused {
            let Some(account) = table.accounts.get(value.as_str()) else { continue };
            if is_unused(account) {
                table.accounts.remove(value.as_str());
                self.metrics.remove(value);
            } else {
                let mut balance = account.balance.lock();
                let initial = initial_allowance(balance.budget, grant.nodes);
                balance.allowance = Some(initial.saturating_sub(balance.used));
            }
        }
        (table.round, table.nodes, table.last_grant) = (None, grant.nodes, now);
    }
}
