//! The part of a pod's status that describes the runs of a container.

use kubernetes::object::{Meta, Object, Pod, Resource};
use serde::Deserialize;

/// A pod, with only the fields that a follower needs. It is fetched, and never watched.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub(super) struct PodRuns {
    metadata: Meta,
    status: PodStatus,
}

impl Object for PodRuns {
    const RESOURCE: Resource = Pod::RESOURCE;

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct PodStatus {
    phase: String,
    container_statuses: Vec<ContainerStatus>,
    init_container_statuses: Vec<ContainerStatus>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ContainerStatus {
    name: String,
    #[serde(rename = "containerID")]
    id: String,
    restart_count: u32,
    state: State,
    last_state: State,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct State {
    waiting: Option<Details>,
    terminated: Option<Details>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Details {
    exit_code: i32,
}

/// The state of a container's newest run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RunState {
    NotStarted,
    /// The container runs, or its state is unknown.
    #[default]
    Running,
    /// The container may run again, whatever its restart policy.
    Ended,
    /// An init container has succeeded. It runs again only if the pod's sandbox is recreated.
    Initialized,
    /// The pod has reached a terminal phase.
    Final,
    /// The pod was deleted or replaced.
    Gone,
}

impl RunState {
    /// Whether the run has written its last line.
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::NotStarted | Self::Running)
    }
}

/// A container's newest run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Run {
    /// The container ID, or empty if it is unknown.
    pub id: String,
    pub restart_count: Option<u32>,
    pub state: RunState,
}

impl PodRuns {
    /// Whether this is the pod with that UID. A kubelet knows a static pod by the UID in the annotation.
    pub fn has_uid(&self, uid: &str) -> bool {
        self.metadata.uid() == uid
            || self.metadata.annotations.get("kubernetes.io/config.mirror") == Some(uid)
    }

    /// Returns the run whose log the kubelet serves as the current one (`validateContainerLogStatus` in
    /// `pkg/kubelet/kubelet_pods.go`).
    pub fn run(&self, container: &str) -> Run {
        let PodStatus { phase, container_statuses, init_container_statuses } = &self.status;
        let is_named = |status: &&ContainerStatus| status.name == container;
        let init_status = init_container_statuses.iter().find(is_named);
        let status = container_statuses.iter().find(is_named).or(init_status);

        let state = match status {
            _ if matches!(phase.as_str(), "Succeeded" | "Failed") => RunState::Final,
            None if phase == "Pending" => RunState::NotStarted,
            None => RunState::Running,
            Some(ContainerStatus { state, last_state, .. }) => match (&state.terminated, &state.waiting) {
                (Some(Details { exit_code: 0 }), _) if init_status.is_some() => RunState::Initialized,
                (Some(_), _) => RunState::Ended,
                (None, Some(_)) if last_state.terminated.is_some() => RunState::Ended,
                (None, Some(_)) => RunState::NotStarted,
                (None, None) => RunState::Running,
            },
        };
        let id = status.map(|status| status.id.clone()).unwrap_or_default();
        Run { id, restart_count: status.map(|status| status.restart_count), state }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_terminal_phase_is_final() {
        let state = |phase: &str, list: &str, state: Value, last_state: Value| {
            let statuses = json!([{"name": "c", "state": state, "lastState": last_state}]);
            let pod = json!({"spec": {"restartPolicy": "Never"}, "status": {"phase": phase, list: statuses}});
            serde_json::from_str::<PodRuns>(&pod.to_string()).unwrap().run("c").state
        };
        let exited = |code: i32| json!({"terminated": {"exitCode": code}});
        let waiting = || json!({"waiting": {}});
        let (main, init) = ("containerStatuses", "initContainerStatuses");

        assert_eq!(state("Pending", "other", json!({}), json!({})), RunState::NotStarted);
        assert_eq!(state("Pending", main, waiting(), json!({})), RunState::NotStarted);
        assert_eq!(state("Pending", init, json!({"running": {}}), exited(1)), RunState::Running);
        assert_eq!(state("Running", main, waiting(), exited(1)), RunState::Ended);
        assert_eq!(state("Running", main, exited(0), json!({})), RunState::Ended);
        assert_eq!(state("Pending", init, exited(1), json!({})), RunState::Ended);
        assert_eq!(state("Running", init, exited(0), json!({})), RunState::Initialized);
        assert_eq!(state("Failed", main, exited(1), json!({})), RunState::Final);
    }
}
