//! One target: how it is built from a discovered label set, as in Prometheus, and its status, slots and
//! handover state. The engine manages the set of targets.

pub(crate) mod continuation;
pub(crate) mod failure_reason;
pub(crate) mod handover;
pub(crate) mod journal;
pub(crate) mod slots;
mod status;
mod zone;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::Uri;
use model::relabel::{NameScheme, is_valid_label_name};
use model::{Batch, Labels, LabelsBuilder, LazyLabels, ScrapedTarget, duration};
use sharding::ClaimKey;
use syntax::Secret;
use xxhash_rust::xxh3::xxh3_64;

use crate::identity::label_names::{ADDRESS, INTERVAL, JOB, METRICS_PATH, PARAM, SCHEME, UNIX_SOCKET};
use crate::identity::{
    KeyHint, KeyParts, KeyScope, TargetId, TargetLocation, redact_value, redacted_url, url,
};
use crate::series::HistogramForms;
use crate::settings::{Config, NameValidation, Ownership};
use status::StatusCell;
pub use status::{Health, TargetStatus};

const TIMEOUT: &str = "__scrape_timeout__";
const SERIES_LIMIT: &str = "__series_limit__";
const SCRAPE_NATIVE: &str = "__scrape_native_histograms__";
const SCRAPE_CLASSIC: &str = "__always_scrape_classic_histograms__";
const CONVERT_CLASSIC: &str = "__convert_classic_histograms_to_nhcb__";
/// The prefix of internal labels, which are not added to series.
const RESERVED: &str = "__";
const INSTANCE: &str = "instance";

/// The maximum number of target labels. It is far above real use, and fits into every series.
pub(crate) const MAX_LABELS: usize = 1000;

/// The reason why a discovered label set is not a valid target.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// The address is missing.
    #[error("no address (label __address__)")]
    NoAddress,
    /// The address is a URL or a path.
    #[error("{0:?} is not a valid hostname (label __address__): expected host:port without a scheme or path")]
    Address(Box<str>),
    /// A label value is not a duration.
    #[error("{value:?} in label {label} is not a duration like 30s")]
    Duration {
        /// The label.
        label: &'static str,
        /// Its value.
        value: Box<str>,
    },
    /// A label that is neither true nor false.
    #[error("{value:?} in label {label} is not true or false")]
    Bool {
        /// The label.
        label: &'static str,
        /// Its value.
        value: Box<str>,
    },
    /// The series limit is not a number.
    #[error("{0:?} in label __series_limit__ is not a non-negative integer")]
    SeriesLimit(Box<str>),
    /// A duration is zero.
    #[error("{0} cannot be 0")]
    Zero(&'static str),
    /// The timeout is longer than the interval.
    #[error("scrape timeout cannot be greater than scrape interval ({timeout:?} > {interval:?})")]
    Timeout {
        /// The timeout.
        timeout: Duration,
        /// The interval.
        interval: Duration,
    },
    /// The target has too many labels.
    #[error("{0} labels exceed the maximum of 1000")]
    Labels(usize),
}

/// A target that can be scraped.
#[derive(Debug, Clone)]
pub struct Target {
    /// A stable hash of what is scraped; see [`crate::KeyLabels`]. It is the same on the nodes of its scope,
    /// and identifies the key's targets in the cluster.
    pub key: u64,
    /// The nodes that can scrape the target in place of this one.
    pub scope: KeyScope,
    /// The part of the key that comes from the scope.
    salt: u64,
    /// The ID of the component whose claim domain it has inherited, if that is not its own component.
    pub domain: Option<Arc<str>>,
    /// The ID within the job: a stable hash of the series labels. If targets have the same labels, a counter
    /// is mixed in for all but the first.
    pub(crate) id: TargetId,
    /// The labels of its series.
    pub labels: Labels,
    /// A warning about the labels that are omitted from its series because their names are invalid.
    pub label_warning: Option<Box<str>>,
    /// The labels as discovered. Deriving them takes microseconds, so no scrape should need them.
    pub discovered: LazyLabels,
    /// The position of the address in [`Self::request_url`].
    address: Range<u32>,
    has_unix_socket: bool,
    /// Caches [`Self::zone`].
    pub(crate) zone: OnceLock<Option<Arc<String>>>,
    /// The URL for display, with secrets redacted.
    pub url: Box<str>,
    /// The unredacted URL, if it may contain secrets.
    secret_url: Option<Secret>,
    /// Whether the URL can be requested. If not, every scrape fails, so that `up` reveals the target.
    pub(crate) has_valid_url: bool,
    /// The scrape interval.
    pub interval: Duration,
    /// The scrape timeout.
    pub timeout: Duration,
    /// The histogram forms to ingest.
    pub histograms: HistogramForms,
    /// The maximum number of series; 0 is no limit.
    pub series_limit: usize,
    /// Shared by the versions of a target.
    pub(crate) status: Arc<StatusCell>,
}

impl Target {
    /// Returns the value of [`model::Slot::target`] in the batches of this target.
    #[must_use]
    pub fn slot_target(&self) -> u64 {
        self.id.0
    }

    /// Builds a target.
    ///
    /// # Errors
    /// Returns a [`TargetError`] that names the invalid label.
    pub fn new(discovered: &Labels, config: &Config) -> Result<Self, TargetError> {
        Self::from_source(discovered.clone().into(), &discovered.to_builder(), config)
    }

    /// Like [`Self::new`], but only refers to the labels. `discovered` has those of `source`.
    pub(crate) fn from_source(
        source: LazyLabels,
        discovered: &LabelsBuilder,
        config: &Config,
    ) -> Result<Self, TargetError> {
        let address = discovered.get(ADDRESS).ok_or(TargetError::NoAddress)?;
        if address.contains('/') {
            return Err(TargetError::Address(redact_value(address).into()));
        }

        let (interval, timeout) = interval_and_timeout(discovered, config)?;
        let histograms = histograms(discovered, config)?;
        let series_limit = match discovered.get(SERIES_LIMIT) {
            Some(value) => value.parse().map_err(|_| TargetError::SeriesLimit(value.into()))?,
            None => config.rules.series_limit,
        };

        let scheme = discovered.get(SCHEME).unwrap_or(&config.scheme);
        let path = discovered.get(METRICS_PATH).unwrap_or(&config.metrics_path);
        let params = params(discovered, config);
        let url = url(scheme, address, path, &params);
        let has_valid_url = is_valid_url(&url);
        let (url, secret_url) = match redacted_url(scheme, address, path, &params) {
            Some(redacted) => (redacted, Some(Secret::new(url))),
            None => (url, None),
        };

        let (labels, label_warning) = public_labels(discovered, config, address);
        if labels.len() > MAX_LABELS {
            return Err(TargetError::Labels(labels.len()));
        }

        let own_interval = discovered.get(INTERVAL).map(|_| interval);
        let parts = KeyParts {
            scheme,
            address,
            path,
            params: &params,
            interval: own_interval,
            labels: &labels,
            discovered,
        };
        let id = TargetId(labels.stable_hash());

        let has_unix_socket = discovered.get(UNIX_SOCKET).is_some();
        let probed = params.get("target").and_then(|values| values.first().copied());
        let location = TargetLocation { address, path, has_unix_socket, probed };
        let scope = config.key_scopes.as_ref().map(|scopes| scopes.of(&location)).unwrap_or_default();
        let salt = scope.salt(series_hash(&labels, id, config));
        let key = parts.key(&config.key_labels) ^ salt;

        // A copy has the exact size, whereas an allocator may not shrink a buffer.
        let url = url.as_str().into();
        let address_start = scheme.len() + "://".len();
        let status = Arc::default();
        Ok(Self {
            key,
            scope,
            salt,
            domain: None,
            id,
            labels,
            label_warning,
            discovered: source,
            address: address_start as u32..(address_start + address.len()) as u32,
            has_unix_socket,
            zone: OnceLock::new(),
            url,
            secret_url,
            has_valid_url,
            interval,
            timeout,
            histograms,
            series_limit,
            status,
        })
    }

    /// Returns whether `url` is the target's redacted or unredacted URL.
    #[must_use]
    pub fn has_url(&self, url: &str) -> bool {
        &*self.url == url || self.request_url() == url
    }

    /// Returns the URL to request.
    pub(crate) fn request_url(&self) -> &str {
        self.secret_url.as_ref().map_or(&*self.url, Secret::expose)
    }

    /// Returns the label `__address__`.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.request_url()[self.address.start as usize..self.address.end as usize]
    }

    /// Returns the path of the Unix socket to connect to instead of the URL's host.
    pub(crate) fn unix_socket(&self) -> Option<String> {
        let discovered = self.has_unix_socket.then(|| self.discovered.to_builder())?;
        discovered.get(UNIX_SOCKET).map(str::to_owned)
    }

    /// Attaches the discovered labels and the scheme to batches of this target.
    pub(crate) fn attach_to(&self, batches: &mut [Batch]) {
        let is_https = self.request_url().starts_with("https:");
        let target = Arc::new(ScrapedTarget { discovered: self.discovered.clone(), is_https });
        for batch in batches {
            batch.target = Some(target.clone());
        }
    }

    /// Replaces the status, for tests of code that displays targets.
    #[must_use]
    pub fn with_status(self, status: TargetStatus) -> Self {
        Self { status: Arc::new(StatusCell::new(status)), ..self }
    }

    /// Returns the scrape status.
    #[must_use]
    pub fn status(&self) -> TargetStatus {
        self.status.read(TargetStatus::clone)
    }

    /// Returns the scrape interval in milliseconds.
    #[must_use]
    pub fn interval_ms(&self) -> u64 {
        u64::try_from(self.interval.as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the key by which a node claims the target.
    #[must_use]
    pub const fn claim_key(&self) -> ClaimKey {
        ClaimKey(self.key)
    }

    /// Returns the routing key of the target's batches. The scope does not affect it, so samples stay in order
    /// with a backlog from before the destination, the release or the `clustering` block changed.
    #[must_use]
    pub const fn source(&self) -> u64 {
        self.key ^ self.salt
    }

    /// Returns whether this node scrapes the target without a claim, although the cluster assigns others of
    /// its job.
    #[must_use]
    pub const fn is_local(&self) -> bool {
        matches!(self.scope, KeyScope::Node)
    }

    /// Returns whether the cluster decides which node scrapes the target.
    pub(crate) fn is_assigned(&self, config: &Config) -> bool {
        config.ownership == Ownership::Assigned && !self.is_local()
    }

    /// Returns whether the targets are equal apart from their status.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.discovered == other.discovered && self.is_scraped_like(other)
    }

    /// Returns whether the targets are equal apart from their status and their metadata.
    pub(crate) fn is_scraped_like(&self, other: &Self) -> bool {
        let Self {
            key,
            scope,
            salt: _,
            domain,
            id,
            labels,
            label_warning,
            discovered: _,
            address: _,
            has_unix_socket: _,
            zone: _,
            url,
            secret_url,
            has_valid_url: _,
            interval,
            timeout,
            histograms,
            series_limit,
            status: _,
        } = self;
        (key, domain, id, interval, timeout, histograms)
            == (&other.key, &other.domain, &other.id, &other.interval, &other.timeout, &other.histograms)
            && (*series_limit, *scope) == (other.series_limit, other.scope)
            && self.unix_socket() == other.unix_socket()
            && (labels, label_warning, url, secret_url)
                == (&other.labels, &other.label_warning, &other.url, &other.secret_url)
    }
}

/// Returns the identity of a target that has no alias yet, without its scope.
pub(crate) fn key_hint(target: &Target, discovered: &LabelsBuilder, config: &Config) -> KeyHint {
    KeyHint {
        series: series_hash(&target.labels, target.id, config),
        path: xxh3_64(discovered.get(METRICS_PATH).unwrap_or(&config.metrics_path).as_bytes()),
    }
}

/// Hashes the labels of a target without the replica label. `id` is the hash of all of them.
fn series_hash(labels: &Labels, id: TargetId, config: &Config) -> u64 {
    config.replica.as_ref().map_or(id.0, |(replica, _)| labels.stable_hash_of(|name| name != replica))
}

/// Returns the [source](Target::source) of a target of which only the key and the labels are known.
pub(crate) fn source_of_unknown(key: ClaimKey, labels: &Labels, config: &Config) -> u64 {
    let scope = config.key_scopes.as_ref().map(|scopes| scopes.of_remote()).unwrap_or_default();
    key.0 ^ scope.salt(series_hash(labels, TargetId(labels.stable_hash()), config))
}

/// Returns whether the URL is an HTTP or HTTPS URL with a host and, if it has a port, a valid one.
fn is_valid_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    if !matches!(uri.scheme_str(), Some("http" | "https")) || uri.host().is_none() {
        return false;
    }

    // With an invalid port, the request would go to the scheme's default port.
    uri.port_u16().is_some() || !uri.authority().is_some_and(|authority| has_port_part(authority.as_str()))
}

/// Returns whether the authority has a port part, valid or not.
fn has_port_part(authority: &str) -> bool {
    authority.rsplit_once(':').is_some_and(|(_, port)| !port.is_empty() && !port.ends_with(']'))
}

fn interval_and_timeout(
    discovered: &LabelsBuilder,
    config: &Config,
) -> Result<(Duration, Duration), TargetError> {
    let interval = duration_label(discovered, INTERVAL, "scrape interval")?.unwrap_or(config.scrape_interval);
    let timeout = duration_label(discovered, TIMEOUT, "scrape timeout")?.unwrap_or(config.scrape_timeout);

    if timeout > interval {
        return Err(TargetError::Timeout { timeout, interval });
    }
    Ok((interval, timeout))
}

/// Parses a label that holds a positive duration. `name` describes it in the error.
fn duration_label(
    discovered: &LabelsBuilder,
    label: &'static str,
    name: &'static str,
) -> Result<Option<Duration>, TargetError> {
    let Some(value) = discovered.get(label) else { return Ok(None) };

    match duration::parse(value) {
        None => Err(TargetError::Duration { label, value: value.into() }),
        Some(Duration::ZERO) => Err(TargetError::Zero(name)),
        Some(duration) => Ok(Some(duration)),
    }
}

fn histograms(discovered: &LabelsBuilder, config: &Config) -> Result<HistogramForms, TargetError> {
    let HistogramForms { native, keep_classic, convert_classic } = config.rules.histograms;

    Ok(HistogramForms {
        native: bool_label(discovered, SCRAPE_NATIVE)?.unwrap_or(native),
        keep_classic: bool_label(discovered, SCRAPE_CLASSIC)?.unwrap_or(keep_classic),
        convert_classic: bool_label(discovered, CONVERT_CLASSIC)?.unwrap_or(convert_classic),
    })
}

/// Parses a label that holds one of the values that Go's `strconv.ParseBool` accepts.
fn bool_label(discovered: &LabelsBuilder, label: &'static str) -> Result<Option<bool>, TargetError> {
    match discovered.get(label) {
        None => Ok(None),
        Some("1" | "t" | "T" | "true" | "TRUE" | "True") => Ok(Some(true)),
        Some("0" | "f" | "F" | "false" | "FALSE" | "False") => Ok(Some(false)),
        Some(value) => Err(TargetError::Bool { label, value: value.into() }),
    }
}

fn params<'a>(discovered: &'a LabelsBuilder, config: &'a Config) -> BTreeMap<&'a str, Vec<&'a str>> {
    let configured = config.params.iter().filter(|(_, values)| !values.is_empty());
    let mut params: BTreeMap<&str, Vec<&str>> = configured
        .map(|(name, values)| (name.as_str(), values.iter().map(String::as_str).collect()))
        .collect();

    for (name, value) in discovered.iter_where(|name| name.starts_with(PARAM)) {
        let name = &name[PARAM.len()..];
        match params.get_mut(name) {
            Some(values) => values[0] = value,
            None => drop(params.insert(name, vec![value])),
        }
    }
    params
}

/// Returns the labels for the target's series, and a warning about invalid labels that were omitted. A rule
/// that gives a target an invalid label must not cause the loss of its samples.
fn public_labels(discovered: &LabelsBuilder, config: &Config, address: &str) -> (Labels, Option<Box<str>>) {
    let mut labels: LabelsBuilder = discovered.iter_where(|name| !name.starts_with(RESERVED)).collect();
    let names = if config.rules.name_validation == NameValidation::Utf8 {
        NameScheme::Utf8
    } else {
        NameScheme::Legacy
    };

    let mut invalid = Vec::new();
    labels.retain(|name, _| {
        let valid = is_valid_label_name(name, names);
        if !valid {
            invalid.push(format!("{name:?}"));
        }
        valid
    });
    let label_warning = (!invalid.is_empty()).then(|| {
        let names = invalid.join(", ");
        format!(
            "omitted target label {names}: not a valid name with metric_name_validation_scheme = \"legacy\""
        )
        .into()
    });

    for (name, value) in [(JOB, config.job_name.as_str()), (INSTANCE, address)] {
        let is_final = name == JOB && config.job_labels_are_final;
        if labels.get(name).is_none() && !is_final {
            labels.set(name, value);
        }
    }
    if let Some((name, value)) = &config.replica {
        labels.set(name, value);
    }
    (labels.build(), label_warning)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Rules;

    fn config() -> Config {
        Config { job_name: "jobs".to_owned(), ..Config::default() }
    }

    fn target(labels: &[(&str, &str)]) -> Result<Target, TargetError> {
        Target::new(&labels.iter().copied().collect(), &config())
    }

    #[test]
    fn bare_address_uses_job_defaults() {
        let target =
            target(&[("__address__", "h:9100"), ("__meta_x", "y"), ("__tmp", "z"), ("team", "a")]).unwrap();
        assert_eq!(target.labels.to_string(), r#"{instance="h:9100", job="jobs", team="a"}"#);
        assert_eq!(&*target.url, "http://h:9100/metrics");
        assert_eq!(target.address(), "h:9100");
        assert_eq!((target.interval, target.timeout), (Duration::from_secs(60), Duration::from_secs(10)));
        assert_eq!(target.status(), TargetStatus::default());
    }

    #[test]
    fn target_labels_override_job_defaults() {
        let target = target(&[
            ("__address__", "h"),
            ("__scheme__", "https"),
            ("__metrics_path__", "/probe"),
            ("__param_target", "a.b"),
            ("__scrape_interval__", "15s"),
            ("__scrape_timeout__", "1s500ms"),
            ("job", "own"),
            ("instance", "me"),
        ])
        .unwrap();
        assert_eq!(target.labels.to_string(), r#"{instance="me", job="own"}"#);
        assert_eq!(&*target.url, "https://h/probe?target=a.b", "no port is added, as in Prometheus 3");
        assert_eq!((target.interval, target.timeout), (Duration::from_secs(15), Duration::from_millis(1500)));
        assert_eq!(target.interval_ms(), 15_000);
    }

    #[test]
    fn password_in_parameter_is_sent_but_redacted() {
        let probed = target(&[("__address__", "h"), ("__param_target", "http://me:hunter2@db")]).unwrap();
        assert_eq!(&*probed.url, "http://h/metrics?target=http%3A%2F%2Fme%3Axxxxxxx%40db");
        assert_eq!(probed.request_url(), "http://h/metrics?target=http%3A%2F%2Fme%3Ahunter2%40db");
        let rejected = target(&[("__address__", "http://me:hunter2@db")]).unwrap_err().to_string();
        assert!(rejected.contains("me:xxxxxxx@db"), "{rejected}");
    }

    #[test]
    fn token_in_parameter_is_sent_but_redacted() {
        let labels = [("__address__", "h"), ("__param_token", "t1"), ("__param_target", "a/?api_key=k1&b=2")];
        let probed = target(&labels).unwrap();
        assert_eq!(&*probed.url, "http://h/metrics?target=a%2F%3Fapi_key%3Dxx%26b%3D2&token=xx");
        assert_eq!(probed.request_url(), "http://h/metrics?target=a%2F%3Fapi_key%3Dk1%26b%3D2&token=t1");
        assert!(probed.has_url(probed.request_url()) && probed.has_url(&probed.url) && !probed.has_url("h"));
        let redacted = crate::redact_labels(&labels.into_iter().collect()).to_string();
        assert_eq!(redacted, r#"{__address__="h", __param_target="a/?api_key=xx&b=2", __param_token="xx"}"#);
        let plain = target(&[("__address__", "h"), ("__param_config", "a"), ("__param_auth", "b")]).unwrap();
        assert_eq!(
            &*plain.url, "http://h/metrics?auth=b&config=a",
            "these parameters name exporter settings and are not secrets"
        );
    }

    #[test]
    fn invalid_label_is_omitted_with_warning() {
        let labels = [("__address__", "h"), ("n_x-y", "1"), ("ok", "2")];
        let legacy = target(&labels).unwrap();
        assert_eq!(legacy.labels.to_string(), r#"{instance="h", job="jobs", ok="2"}"#);
        assert!(legacy.label_warning.unwrap().contains("label \"n_x-y\": not a valid name"));
        let config =
            Config { rules: Rules { name_validation: NameValidation::Utf8, ..Rules::default() }, ..config() };
        let kept = Target::new(&labels.into_iter().collect(), &config).unwrap();
        assert_eq!((kept.labels.get("n_x-y"), kept.label_warning), (Some("1"), None));
    }

    #[test]
    fn target_labels_override_histogram_forms() {
        let forms =
            |native, keep_classic, convert_classic| HistogramForms { native, keep_classic, convert_classic };
        let config =
            Config { rules: Rules { histograms: forms(true, false, false), ..Rules::default() }, ..config() };
        let parse_label = |labels: &[(&str, &str)]| {
            let labels: Labels = [("__address__", "h")].into_iter().chain(labels.iter().copied()).collect();
            Target::new(&labels, &config).unwrap().histograms
        };
        assert_eq!(parse_label(&[]), forms(true, false, false));
        assert_eq!(
            parse_label(&[
                ("__scrape_native_histograms__", "false"),
                ("__convert_classic_histograms_to_nhcb__", "1")
            ]),
            forms(false, false, true)
        );
        assert_eq!(parse_label(&[("__always_scrape_classic_histograms__", "T")]), forms(true, true, false));
    }

    #[test]
    fn label_overrides_series_limit() {
        let config = Config { rules: Rules { series_limit: 5, ..Rules::default() }, ..config() };
        let limit = |label: (&str, &str)| {
            let labels: Labels = [("__address__", "h"), label].into_iter().collect();
            Target::new(&labels, &config).map(|target| target.series_limit)
        };
        assert_eq!(limit(("team", "a")), Ok(5));
        assert_eq!(limit(("__series_limit__", "0")), Ok(0));
        assert_eq!(limit(("__series_limit__", "1k")), Err(TargetError::SeriesLimit("1k".into())));
    }

    #[test]
    fn param_label_replaces_first_value() {
        let params = [("module", vec!["a", "b"]), ("other", vec!["c"]), ("none", vec![])];
        let params =
            params.map(|(name, values)| (name.to_owned(), values.into_iter().map(str::to_owned).collect()));
        let config = Config { params: params.into(), ..config() };
        let labels: Labels =
            [("__address__", "h"), ("__param_module", "x"), ("__param_z", "y")].into_iter().collect();
        assert_eq!(
            &*Target::new(&labels, &config).unwrap().url,
            "http://h/metrics?module=x&module=b&other=c&z=y"
        );
    }

    #[test]
    fn invalid_urls_are_detected() {
        let is_valid = |address, scheme| {
            target(&[("__address__", address), ("__scheme__", scheme)]).unwrap().has_valid_url
        };
        assert!(is_valid("h:9100", "https"));
        for (address, scheme) in [("h:91000", "http"), ("h:99x", "http"), ("h h", "http"), ("h", "ftp")] {
            assert!(!is_valid(address, scheme), "{scheme}://{address}");
        }
    }

    #[test]
    fn invalid_target_errors_name_the_label() {
        let cases: [(&[(&str, &str)], &str); 9] = [
            (&[], "no address (label __address__)"),
            (&[("__address__", "")], "no address (label __address__)"),
            (
                &[("__address__", "http://h:80")],
                "\"http://h:80\" is not a valid hostname (label __address__)",
            ),
            (
                &[("__address__", "h"), ("__scrape_interval__", "1")],
                "\"1\" in label __scrape_interval__ is not a duration like 30s",
            ),
            (&[("__address__", "h"), ("__scrape_interval__", "0s")], "scrape interval cannot be 0"),
            (
                &[("__address__", "h"), ("__scrape_timeout__", "x")],
                "\"x\" in label __scrape_timeout__ is not a duration",
            ),
            (&[("__address__", "h"), ("__scrape_timeout__", "0")], "scrape timeout cannot be 0"),
            (
                &[("__address__", "h"), ("__scrape_timeout__", "2m")],
                "scrape timeout cannot be greater than scrape interval (120s > 60s)",
            ),
            (
                &[("__address__", "h"), ("__scrape_native_histograms__", "yes")],
                "\"yes\" in label __scrape_native_histograms__ is not true or false",
            ),
        ];
        for (labels, text) in cases {
            let error = target(labels).expect_err(text).to_string();
            assert!(error.starts_with(text), "{error}");
        }
    }
}
