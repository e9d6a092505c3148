//! Chooses replicas, resources and volumes with which a cluster sheds nothing after losing a node.

use serde::Serialize;

use super::model::{CostModel, Usage, Workload};
use super::{CLUSTER_NODES, GIB, MIB};

const MIN_MEMORY_MIB: u64 = 256;
/// The share of the limit that the busiest node may use. Shedding starts at 70%, which leaves a margin of
/// 15% for the prediction.
const MEMORY_UTILIZATION: f64 = 0.6;
/// The chart's autoscalers aim for this utilization.
const TARGET_UTILIZATION: f64 = 0.7;
/// The load of the busiest node, relative to the mean.
const IMBALANCE: f64 = 1.1;
/// Every node adds watches, so nodes grow before they become more than this.
const PREFERRED_REPLICAS: u64 = 10;
/// From this limit, the cluster grows instead, up to a size that has been tested.
const LARGE_MEMORY_MIB: u64 = 8192;
const MAX_REPLICAS: u64 = 75;
/// A node's own estimate of its capacity (docs/operate/sizing.md). A plan below it would raise load alerts.
const CAPACITY_BASE_BYTES: f64 = 100.0 * MIB;
const CAPACITY_SERIES_BYTES: f64 = 320.0;
/// The preset's request, below which the startup of a pod would trigger the autoscaler.
const MIN_MILLICORES: u64 = 100;
const MILLICORE_STEP: u64 = 50;
/// The highest request for which one process is said to suffice.
const SINGLE_MAX_MILLICORES: u64 = 1000;
const QUEUE_HEADROOM: f64 = 1.25;
/// The share of a volume that queues may use.
const VOLUME_BUDGET: f64 = 0.8;

/// What to deploy.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Plan {
    pub(super) replicas: u64,
    pub(super) max_replicas: u64,
    /// The request and the limit.
    pub(super) memory_mib: u64,
    pub(super) cpu_millicores: u64,
    pub(super) volume_gib: u64,
    /// The size of a node's queues at the end of the outage, with headroom.
    pub(super) queue_gib: u64,
    /// The mean usage of a node.
    pub(super) usual: Usage,
    /// The peak of the busiest node while another one is lost, or that of the only node.
    pub(super) busiest: Usage,
    /// Whether one process of the smallest size can do all the work.
    pub(super) one_process_suffices: bool,
}

impl Plan {
    /// `backlog_bytes` is what the whole cluster stores during the outage.
    pub(super) fn new(model: &CostModel, workload: &Workload, backlog_bytes: f64) -> Self {
        let single = Self::of(1, MIN_MEMORY_MIB, model, workload, backlog_bytes);
        let one_process_suffices = single.fits_alone(workload);

        // Discovered targets can multiply without a change to the configuration, so they get an autoscaler.
        if one_process_suffices && workload.is_static {
            return Self { max_replicas: 1, one_process_suffices, ..single };
        }

        let mut memory_mib = MIN_MEMORY_MIB;
        loop {
            let most = if memory_mib < LARGE_MEMORY_MIB { PREFERRED_REPLICAS } else { MAX_REPLICAS };
            let mut plans = (CLUSTER_NODES as u64..=most)
                .map(|replicas| Self::of(replicas, memory_mib, model, workload, backlog_bytes));
            if let Some(plan) = plans.find(|plan| plan.fits(model, workload)) {
                return Self { one_process_suffices, ..plan };
            }
            memory_mib *= 2;
        }
    }

    fn of(
        replicas: u64,
        memory_mib: u64,
        model: &CostModel,
        workload: &Workload,
        backlog_bytes: f64,
    ) -> Self {
        // A target cannot be split.
        let largest_share = (workload.largest_target / workload.scraped_series.max(1.0)).min(1.0);
        let share = if replicas == 1 { 1.0 } else { largest_share.max(IMBALANCE / (replicas - 1) as f64) };
        let mut busiest = model.node(share);
        busiest.memory_bytes += model.burst_bytes;

        let millicores = (1000.0 * busiest.cores / TARGET_UTILIZATION).ceil() as u64;
        let queue_gib = backlog_bytes * share * QUEUE_HEADROOM / GIB;
        Self {
            replicas,
            max_replicas: 2 * replicas,
            memory_mib,
            cpu_millicores: millicores.next_multiple_of(MILLICORE_STEP).max(MIN_MILLICORES),
            volume_gib: (queue_gib / VOLUME_BUDGET).ceil().max(1.0) as u64,
            queue_gib: queue_gib.ceil() as u64,
            usual: model.node(1.0 / replicas as f64),
            busiest,
            one_process_suffices: false,
        }
    }

    /// Returns the memory that the busiest node may use.
    fn usable_bytes(&self) -> f64 {
        self.memory_mib as f64 * MIB * MEMORY_UTILIZATION
    }

    /// Returns the number of nodes whose capacity the workload fills.
    fn load(&self, workload: &Workload) -> f64 {
        workload.scraped_series * CAPACITY_SERIES_BYTES / (self.memory_mib as f64 * MIB - CAPACITY_BASE_BYTES)
    }

    fn fits_alone(&self, workload: &Workload) -> bool {
        self.busiest.memory_bytes <= self.usable_bytes()
            && self.cpu_millicores <= SINGLE_MAX_MILLICORES
            && self.load(workload) <= TARGET_UTILIZATION
    }

    fn fits(&self, model: &CostModel, workload: &Workload) -> bool {
        let usable = self.usable_bytes();
        let replicas = self.replicas as f64;

        // Further nodes are wasted if each spends most of its memory on what they cannot divide.
        let is_economical =
            self.replicas == CLUSTER_NODES as u64 || model.node(0.0).memory_bytes <= usable / 2.0;
        is_economical
            && self.busiest.memory_bytes <= usable
            && self.load(workload) <= (replicas * TARGET_UTILIZATION).min((replicas - 1.0) / IMBALANCE)
    }

    /// Returns values for the Helm chart.
    pub(super) fn helm_values(&self) -> String {
        let Self { replicas, max_replicas, memory_mib, cpu_millicores, volume_gib, .. } = self;
        let scaling = if *replicas == 1 {
            "replicas: 1
  autoscaling:
    horizontal:
      enabled: false"
                .to_owned()
        } else {
            format!(
                "autoscaling:
    horizontal:
      enabled: true
      minReplicas: {replicas}
      maxReplicas: {max_replicas}"
            )
        };

        format!(
            "preset: cluster
alloy:
  resources:
    requests:
      cpu: {cpu_millicores}m
      memory: {memory_mib}Mi
    limits:
      memory: {memory_mib}Mi
controller:
  {scaling}
  # Helm replaces your list with this one, so add your storageClassName here.
  # `helm upgrade` cannot add or change volume claims. For a running release, follow the steps in
  # docs/get-started/kubernetes.md#volumes.
  volumeClaimTemplates:
    - metadata:
        name: storage
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {volume_gib}Gi
"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(discovery_mib: f64, largest_target: f64) -> Plan {
        let usage = |mib: f64, cores| Usage { memory_bytes: mib * MIB, cores };
        let model = CostModel {
            base: usage(20.0, 0.0),
            discovery: usage(discovery_mib, 0.0),
            divided: usage(1000.0, 1.0),
            burst_bytes: 0.0,
        };
        Plan::new(
            &model,
            &Workload { scraped_series: 5e6, largest_target, ..Workload::default() },
            10.0 * GIB,
        )
    }

    #[test]
    fn remaining_nodes_cover_a_lost_one() {
        let Plan { replicas, memory_mib, cpu_millicores, volume_gib, .. } = plan(20.0, 1000.0);

        assert_eq!([replicas, memory_mib, cpu_millicores, volume_gib], [6, 512, 350, 4]);
    }

    #[test]
    fn undivided_costs_raise_the_limit_instead_of_the_replicas() {
        for plan in [plan(400.0, 1000.0), plan(20.0, 4e6)] {
            assert_eq!([plan.replicas, plan.memory_mib], [3, 2048]);
        }
    }
}
