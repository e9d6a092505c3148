//! The labels of targets that are local processes.

use model::{Labels, LabelsBuilder};

use crate::names::SERVICE;

/// The label that selects a process.
pub(crate) const PID: &str = "__process_pid__";

/// Returns the process ID of a target, if it has a valid one.
pub(crate) fn pid(target: &Labels) -> Option<u32> {
    target.get(PID)?.parse::<i32>().ok().filter(|pid| *pid > 0).map(i32::unsigned_abs)
}

/// Returns the public labels of a target, with a service name and the instrumentation scope. `profiler` is
/// the component's name without its family.
pub(crate) fn profile_labels(target: &Labels, profiler: &str) -> LabelsBuilder {
    let mut labels = target.to_builder();
    labels.retain(|name, _| !name.starts_with("__"));
    if target.get(SERVICE).is_none_or(str::is_empty) {
        labels.set(SERVICE, &service_name(target, profiler));
    }
    let scope = format!("com.grafana.alloy/pyroscope.{profiler}");
    if target.get("otel.scope.name").is_none_or(|name| name == scope) {
        labels.set("otel.scope.name", &scope);
        labels
            .set("otel.scope.version", target.get("otel.scope.version").unwrap_or(env!("CARGO_PKG_VERSION")));
    }
    labels
}

fn service_name(target: &Labels, profiler: &str) -> String {
    let get = |name: &str| target.get(name).filter(|value| !value.is_empty()).map(str::to_owned);
    let container = || {
        let namespace = get("__meta_kubernetes_namespace")?;
        Some(format!("{profiler}/{namespace}/{}", get("__meta_kubernetes_pod_container_name")?))
    };
    get("__meta_kubernetes_pod_annotation_pyroscope_io_service_name")
        .or_else(container)
        .or_else(|| get("__meta_docker_container_name"))
        .or_else(|| get("__meta_dockerswarm_container_label_service_name"))
        .or_else(|| get("__meta_dockerswarm_service_name"))
        .unwrap_or_else(|| "unspecified".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_name_is_inferred_and_private_labels_are_removed() {
        let pod = [("__meta_kubernetes_namespace", "shop"), ("__meta_kubernetes_pod_container_name", "web")];
        let cases: [(&[(&str, &str)], &str); 4] = [
            (&pod, "java/shop/web"),
            (&pod[..1], "unspecified"),
            (&[("__meta_docker_container_name", "/db")], "/db"),
            (&[("__meta_docker_container_name", "/db"), (SERVICE, "own")], "own"),
        ];
        for (target, expected) in cases {
            let labels = profile_labels(&target.iter().copied().collect(), "java");
            assert_eq!((labels.get(SERVICE), labels.len()), (Some(expected), 3));
        }
    }

    #[test]
    fn only_positive_process_ids_are_valid() {
        for (text, expected) in [("7", Some(7)), ("0", None), ("-1", None), ("4294967295", None), ("x", None)]
        {
            assert_eq!(pid(&[(PID, text)].into_iter().collect()), expected, "{text}");
        }
    }
}
