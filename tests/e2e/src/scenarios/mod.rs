//! The list of scenarios. The runner verifies all samples and lines after each one.

mod access;
mod autoscaling;
mod failures;
mod key;
mod lifecycle;
mod logs;
mod operator;
mod overload;
mod procedures;
mod reference;
mod traces;

use anyhow::Result;

use crate::cluster::{Cluster, output};
use crate::installation::Installation;
use crate::repository;

type Step = fn(&mut Installation) -> Result<()>;

/// Checks the delivered data, and returns a summary of it.
type Verification = fn(&mut Installation) -> Result<String>;

/// A named step that prepares a new installation. Consecutive scenarios with the same setup share one.
type Setup = (&'static str, Step);

pub struct Scenario {
    pub name: &'static str,
    pub description: &'static str,
    pub setup: Setup,
    pub run: Step,
    pub verify: Verification,
    pub requirement: Requirement,
    /// Whether it affects other installations, and therefore runs alone.
    pub is_disruptive: bool,
    /// Whether it runs only by name or with `--optional`, because it needs an optimized build or many pods.
    pub is_optional: bool,
}

pub enum Requirement {
    None,
    ControlPlane,
    TwoNodes,
    NoMetricsAdapter,
}

const LIFECYCLE: Setup = ("lifecycle", lifecycle::setup);
const FAILURES: Setup = ("failures", failures::setup);
const OPERATOR: Setup = ("operator", operator::setup);
const CUSTOM: Setup = ("custom", procedures::setup_custom);
const SECURITY: Setup = ("security", access::setup);
const REFERENCE: Setup = ("reference", reference::setup);

/// Lanes run in parallel, and the scenarios of a lane run in order.
pub const LANES: &[&[Scenario]] = &[
    &[
        scenario("install", LIFECYCLE, lifecycle::install, "First installation with a cached NXDOMAIN"),
        scenario("scale", LIFECYCLE, lifecycle::scale, "Scale from 3 to 5 to 2 pods"),
        scenario("rollout", LIFECYCLE, lifecycle::rollout, "Restart all pods, one at a time"),
        scenario("outage-scale", LIFECYCLE, lifecycle::outage_scale, "Scale while the receivers return 503"),
        scenario(
            "outage-rollout",
            LIFECYCLE,
            lifecycle::outage_rollout,
            "Scale out and roll out in one upgrade while the receivers return 503",
        ),
        scenario("drain", LIFECYCLE, lifecycle::drain, "Drain a node")
            .requires(Requirement::TwoNodes)
            .disruptive(),
        scenario("apiserver-restart", LIFECYCLE, lifecycle::restart_api_server, "Kill the API server")
            .requires(Requirement::ControlPlane)
            .disruptive(),
    ],
    &[
        scenario(
            "broken-discovery",
            LIFECYCLE,
            lifecycle::broken_discovery,
            "An upgrade that removes the RBAC rules stops at its first pod",
        ),
        scenario("hpa", ("hpa", autoscaling::setup), autoscaling::run, "The HPA scales on the load signal")
            .requires(Requirement::NoMetricsAdapter),
        scenario("operator", OPERATOR, operator::monitors, "The Prometheus Operator's CRDs and PodLogs"),
        scenario("rbac", OPERATOR, operator::rbac, "The rules from `collector rbac` cause no 403")
            .requires(Requirement::ControlPlane),
        scenario(
            "guide-operator",
            ("agent", operator::setup_guide),
            operator::guide,
            "Guide: replace the Operator's agent",
        ),
        scenario("log-daemonset", ("logs", logs::setup), logs::restart, "Restart the log DaemonSet"),
    ],
    // The first two both create the ClusterRole `collector` and scrape every annotated pod.
    &[
        scenario(
            "guide-chart",
            ("chart", procedures::setup_annotated),
            procedures::chart,
            "Guide: install the chart with its default configuration",
        ),
        scenario(
            "guide-manifests",
            ("manifests", procedures::setup_annotated),
            procedures::manifests,
            "Guide: apply the plain manifests",
        ),
        scenario(
            "guide-alloy-daemonset",
            ("alloy-daemonset", logs::setup),
            procedures::replace_daemonset,
            "Guide: replace an Alloy DaemonSet",
        ),
    ],
    &[
        scenario("guide-key", CUSTOM, procedures::key, "Guide: install with an existing cluster key"),
        scenario("guide-config", CUSTOM, procedures::config, "Guide: change the configuration"),
        scenario("guide-mistake", CUSTOM, procedures::mistake, "Guide: a mistake stops the upgrade"),
        scenario("guide-replicas", CUSTOM, procedures::replicas, "Guide: upgrade after `kubectl scale`"),
        scenario("guide-keda", CUSTOM, procedures::keda, "Guide: enable the load signal without KEDA")
            .requires(Requirement::NoMetricsAdapter),
        scenario("guide-volumes", CUSTOM, procedures::volumes, "Guide: add volumes to a running release"),
        scenario(
            "guide-alloy",
            ("alloy", procedures::setup_alloy),
            procedures::replace_statefulset,
            "Guide: replace an Alloy StatefulSet, and roll back",
        ),
    ],
    &[
        scenario("closed-port", SECURITY, access::closed, "Another pod reaches only the public routes"),
        scenario("key-rotation", SECURITY, key::rotate, "Guide: rotate the generated key, and roll back"),
        scenario("password", SECURITY, access::password, "Guide: set a password, then open the port"),
        scenario(
            "key-of-old-chart",
            ("old-chart", access::setup),
            key::adopt,
            "Upgrades keep a key that an earlier revision contains",
        ),
    ],
    &[
        scenario("lost-pods", FAILURES, failures::lose_pods, "All pods vanish, one after the other")
            .requires(Requirement::ControlPlane)
            .disruptive(),
        scenario("large-backlog", FAILURES, failures::scale_in_with_backlog, "Scale in with a large backlog")
            .disruptive(),
    ],
    &[
        scenario("overload-128", ("small", overload::setup::<128>), overload::run::<128>, "Overload 128Mi")
            .optional(),
        scenario("overload-512", ("large", overload::setup::<512>), overload::run::<512>, "Overload 512Mi")
            .optional(),
    ],
    &[scenario("reference", REFERENCE, reference::roll_out, "Roll out the reference installation")
        .verified_by(reference::verify)
        .optional()],
    &[scenario("traces", ("traces", traces::setup), traces::roll_out, "Roll out while split traces arrive")
        .verified_by(traces::verify)
        .optional()],
];

const fn scenario(name: &'static str, setup: Setup, run: Step, description: &'static str) -> Scenario {
    Scenario {
        name,
        description,
        setup,
        run,
        verify: verify_records,
        requirement: Requirement::None,
        is_disruptive: false,
        is_optional: false,
    }
}

fn verify_records(installation: &mut Installation) -> Result<String> {
    installation.verify()?;
    installation.summary()
}

impl Scenario {
    const fn verified_by(self, verify: Verification) -> Self {
        Self { verify, ..self }
    }

    const fn requires(self, requirement: Requirement) -> Self {
        Self { requirement, ..self }
    }

    const fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    const fn disruptive(self) -> Self {
        Self { is_disruptive: true, ..self }
    }
}

impl Requirement {
    /// The reason to skip a scenario on this cluster, if there is one.
    pub fn skip_reason(&self, cluster: &Cluster) -> Result<Option<&'static str>> {
        // The suite's own cluster meets every requirement, so nothing is ever skipped there.
        if cluster.is_managed() {
            return Ok(None);
        }
        Ok(match self {
            Self::None => None,
            Self::ControlPlane => Some("requires access to the control plane of the suite's own cluster"),
            Self::TwoNodes => {
                let taints = cluster.sh("kubectl get nodes --no-headers -o custom-columns=:spec.taints")?;
                let schedulable = taints.lines().filter(|taints| !taints.contains("NoSchedule")).count();
                (schedulable < 2).then_some("requires two schedulable nodes")
            }
            Self::NoMetricsAdapter => {
                let selector = format!("collector-e2e!={}", cluster.run);
                let services = cluster.sh(&format!("kubectl get apiservices -o name -l '{selector}'"))?;
                let has_adapter =
                    services.contains("external.metrics.k8s.io") || services.contains("keda.sh");
                has_adapter.then_some("the cluster already has KEDA or another external metrics adapter")
            }
        })
    }
}

/// Creates the chart's CRD and schemaless versions of the operator's CRDs, unless the cluster has them.
pub fn create_missing_crds(cluster: &Cluster) -> Result<()> {
    let mut command = cluster.shell(&format!("tests/e2e/scripts/crds.sh {}", cluster.run));
    output(command.current_dir(repository(""))).map(drop)
}
