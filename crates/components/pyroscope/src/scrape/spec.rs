//! Builds the scrape definitions of a target: one URL per profile type.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Uri;
use model::{Labels, LabelsBuilder};
use xxhash_rust::xxh3::xxh3_64;

use super::Arguments;
use super::kinds::{ProfileType, sent_name};
use crate::names::{NAME, SERVICE};

/// Labels that determine a target's URL. The path labels apply to all of its profiles.
const ADDRESS: &str = "__address__";
const SCHEME: &str = "__scheme__";
const PARAM: &str = "__param_";
const PATH: &str = "__profile_path__";
const PATH_PREFIX: &str = "__profile_path_prefix__";
/// The query parameter for the profiling duration.
const SECONDS: &str = "seconds";
/// Labels that identify the scraping component. The name is Alloy's, so that existing queries match.
const SCOPE: [(&str, &str); 2] = [
    ("otel.scope.name", "com.grafana.alloy/pyroscope.scrape"),
    ("otel.scope.version", env!("CARGO_PKG_VERSION")),
];

/// One profile type of one target, which is scraped periodically.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ScrapeSpec {
    /// An ID that is the same on all nodes.
    pub id: u64,
    /// The hash of the target's labels, from which its key in the cluster derives.
    pub key: u64,
    pub url: Uri,
    /// The URL with secrets redacted.
    pub redacted_url: String,
    /// The labels of the scraped profiles.
    pub labels: Labels,
    pub kind: ProfileType,
    pub interval: Duration,
    /// The scrape timeout, including the profiling duration.
    pub timeout: Duration,
}

/// Returns the scrape definitions of a target.
///
/// # Errors
///
/// Fails if the target has no valid address or URL.
pub(super) fn specs_for_target(target: &Labels, arguments: &Arguments) -> Result<Vec<ScrapeSpec>, String> {
    let scheme = target.get(SCHEME).unwrap_or(&arguments.scheme);
    let address =
        target.get(ADDRESS).filter(|address| !address.is_empty()).ok_or("no address (label __address__)")?;
    if address.contains('/') {
        return Err(format!(
            "{:?} is not a valid hostname (label __address__)",
            scrape::redact_value(address)
        ));
    }
    let address = with_port(address, scheme);
    let labels = labels(target, &address, arguments);
    // Ignore `__meta_*` labels, which may differ between nodes.
    let key = target.stable_hash_of(|name| !name.starts_with("__meta_"));
    let kinds = arguments.profiling_config.kinds().into_iter();
    let spec = |kind: ProfileType| -> Result<ScrapeSpec, String> {
        let mut params = params(target, arguments);
        if kind.has_duration {
            params.entry(SECONDS).or_insert_with(|| vec![arguments.profiling_seconds().to_string()]);
        }
        let prefix = target.get(PATH_PREFIX).unwrap_or(&arguments.profiling_config.path_prefix);
        let path = join_path(prefix, target.get(PATH).unwrap_or(&kind.path));
        let borrowed =
            params.iter().map(|(name, values)| (*name, values.iter().map(String::as_str).collect()));
        let borrowed = borrowed.collect();
        let text = scrape::url(scheme, &address, &path, &borrowed);
        let redacted_url =
            scrape::redacted_url(scheme, &address, &path, &borrowed).unwrap_or_else(|| text.clone());
        let url: Uri = text.parse().map_err(|_| format!("{redacted_url:?} is not a valid URL"))?;
        let profiling_seconds =
            params.get(SECONDS).and_then(|values| values.first()?.parse().ok()).unwrap_or(0);
        let (mut labels, name) = (labels.clone(), sent_name(&kind.name));
        if labels.get(NAME).is_none() {
            labels.set(NAME, name);
        }
        if !kind.cumulative_types.is_empty() || name != kind.name {
            labels.set("__delta__", "false"); // The profile already holds deltas.
        }
        let labels = labels.build();
        // The ID must be stable across upgrades, and across nodes with different target metadata.
        let is_identifying = |name: &str| (name == NAME || !name.starts_with("__")) && name != SCOPE[1].0;
        // With a `seconds` parameter, the target has already computed the delta.
        let cumulative_types = if profiling_seconds > 0 { &[] } else { kind.cumulative_types };
        let kind = ProfileType { cumulative_types, ..kind };
        Ok(ScrapeSpec {
            id: labels.stable_hash_of(is_identifying) ^ xxh3_64(text.as_bytes()),
            key,
            url,
            redacted_url,
            labels,
            kind,
            interval: arguments.scrape_interval,
            timeout: arguments.scrape_timeout + Duration::from_secs(profiling_seconds),
        })
    };
    kinds.map(spec).collect()
}

/// Returns the labels that all profiles of a target share. Labels that start with `__` are available for
/// relabeling but are not sent.
fn labels(target: &Labels, address: &str, arguments: &Arguments) -> LabelsBuilder {
    let mut labels = target.to_builder();
    labels.retain(|_, value| !value.is_empty());
    let service = service(target);
    let defaults = [("instance", address), ("job", &arguments.job_name), (SERVICE, &service)];
    for (name, value) in defaults.into_iter().chain(SCOPE) {
        if labels.get(name).is_none() && !value.is_empty() {
            labels.set(name, value);
        }
    }
    labels
}

/// Infers a target's service name, as Alloy does (`inferServiceName` in its `pyroscope/scrape/target.go`).
fn service(target: &Labels) -> String {
    let get = |name| target.get(name).filter(|value| !value.is_empty());
    let annotated = get("__meta_kubernetes_pod_annotation_pyroscope_io_service_name").map(str::to_owned);
    let from_kubernetes = || {
        let namespace = get("__meta_kubernetes_namespace")?;
        Some(format!("{namespace}/{}", get("__meta_kubernetes_pod_container_name")?))
    };
    let from_docker = || {
        let labels = [
            "__meta_docker_container_name",
            "__meta_dockerswarm_container_label_service_name",
            "__meta_dockerswarm_service_name",
        ];
        labels.into_iter().find_map(get).map(str::to_owned)
    };
    annotated.or_else(from_kubernetes).or_else(from_docker).unwrap_or_else(|| "unspecified".to_owned())
}

/// Adds the scheme's default port to an address that has none.
fn with_port(address: &str, scheme: &str) -> String {
    let after_host = address.rsplit_once(']').map_or(address, |(_, rest)| rest);
    if after_host.contains(':') {
        return address.to_owned();
    }
    format!("{address}:{}", if scheme == "https" { 443 } else { 80 })
}

/// Returns the query parameters. The configured `params` take precedence over the target's labels.
fn params<'a>(target: &'a Labels, arguments: &'a Arguments) -> BTreeMap<&'a str, Vec<String>> {
    let mut params: BTreeMap<&str, Vec<String>> =
        arguments.params.iter().map(|(name, values)| (name.as_str(), values.clone())).collect();
    for (name, value) in target.iter().filter_map(|(name, value)| Some((name.strip_prefix(PARAM)?, value))) {
        params.entry(name).or_insert_with(|| vec![value.to_owned()]);
    }
    params
}

fn join_path(prefix: &str, path: &str) -> String {
    match prefix.trim_matches('/') {
        "" => path.to_owned(),
        prefix => format!("/{prefix}/{}", path.trim_start_matches('/')),
    }
}

#[cfg(test)]
mod tests {
    use syntax::Scope;

    use super::*;

    fn build_specs(target: &[(&str, &str)], extra: &str) -> Result<Vec<ScrapeSpec>, String> {
        let source = format!("targets = []\nforward_to = []\n{extra}");
        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        specs_for_target(&target.iter().copied().collect(), &arguments)
    }

    #[test]
    fn target_has_one_url_per_profile_type() {
        let target = [("__address__", "app"), ("__meta_docker_container_name", "web"), ("zone", "a")];
        let specs = build_specs(&target, "").unwrap();
        let urls: Vec<String> = specs.iter().map(|spec| spec.url.to_string()).collect();
        assert_eq!(urls[0], "http://app:80/debug/pprof/allocs");
        assert_eq!(urls[4], "http://app:80/debug/pprof/profile?seconds=14");
        assert_eq!(specs[4].timeout, Duration::from_secs(24));
        let expected = format!(
            r#"{{__delta__="false", __name__="memory", instance="app:80", otel.scope.name="com.grafana.alloy/pyroscope.scrape", otel.scope.version="{}", service_name="web", zone="a"}}"#,
            env!("CARGO_PKG_VERSION")
        );
        let sent = specs[0]
            .labels
            .iter()
            .filter(|(name, _)| !["__address__", "__meta_docker_container_name"].contains(name));
        assert_eq!(sent.collect::<Labels>().to_string(), expected);
        assert_eq!(
            specs[0].labels.get("__meta_docker_container_name"),
            Some("web"),
            "the label must be available to relabeling rules"
        );
    }

    #[test]
    fn only_delta_profiles_get_seconds_parameter() {
        let specs = build_specs(
            &[("__address__", "[::1]:6060"), ("__param_debug", "0"), ("__profile_path_prefix__", "/app/")],
            "params = { gc = [\"1\"] }\njob_name = \"go\"",
        )
        .unwrap();
        assert_eq!(specs[0].url, "http://[::1]:6060/app/debug/pprof/allocs?debug=0&gc=1");
        assert_eq!(specs[4].url, "http://[::1]:6060/app/debug/pprof/profile?debug=0&gc=1&seconds=14");
        assert_eq!(specs[0].labels.get("job"), Some("go"));
    }

    #[test]
    fn deltas_computed_by_target_are_not_recomputed() {
        let config = "profiling_config {\nprofile.memory {\ndelta = true\n}\nprofile.godeltaprof_mutex {\nenabled = true\n}\n}";
        let specs = build_specs(&[("__address__", "a")], config).unwrap();
        let [memory, mutex] = [&specs[0], &specs[5]];
        assert!(memory.kind.cumulative_types.is_empty() && mutex.url.path().ends_with("delta_mutex"));
        let labels =
            |spec: &ScrapeSpec| [NAME, "__delta__"].map(|name| spec.labels.get(name).unwrap().to_owned());
        assert_eq!([labels(memory), labels(mutex)], [["memory", "false"], ["mutex", "false"]]);
    }

    #[test]
    fn invalid_target_error_names_the_cause() {
        assert!(build_specs(&[], "").unwrap_err().contains("__address__"));
        assert!(build_specs(&[("__address__", "http://a")], "").unwrap_err().contains("http://a"));
    }
}
