//! The key of a target, which determines its node in a cluster.
//!
//! The key is a hash of what is scraped, not of the series labels. Labels that differ between nodes, such as
//! the host name, therefore do not change the key, unless its [scope](super::KeyScope) adds them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{Labels, LabelsBuilder};
use xxhash_rust::xxh3::xxh3_64;

use super::label_names::{ADDRESS, INTERVAL, JOB, METRICS_PATH, PARAM, SCHEME, UNIX_SOCKET};

/// The terminator of each name and value. This byte never occurs in UTF-8.
const TERMINATOR: u8 = 0xff;

/// The labels to add to, or remove from, the default inputs of a target's key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyLabels {
    /// Labels, after relabeling, that distinguish targets with the same URL and job. Missing labels are
    /// skipped.
    pub included: Vec<String>,
    /// The default labels to leave out: any of `__address__`, `__metrics_path__`, `__param_<name>`,
    /// `__scheme__` and `job`. Other names have no effect.
    pub excluded: Vec<String>,
}

/// Describes a target to [`crate::Slots::aliases`], which recognizes it by this after its key has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyHint {
    /// Hash of the series labels, without the replica label, and of the scope.
    pub series: u64,
    /// Hash of the URL path.
    pub path: u64,
}

/// The identity that a target has inherited from an earlier configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyAlias {
    /// Replaces [`Target::key`](crate::Target::key).
    pub key: u64,
    /// Becomes [`Target::domain`](crate::Target::domain).
    pub domain: Option<Arc<str>>,
}

/// The inputs of a key.
pub(crate) struct KeyParts<'a> {
    pub(crate) scheme: &'a str,
    pub(crate) address: &'a str,
    pub(crate) path: &'a str,
    /// The parameters by name, each with its values in order.
    pub(crate) params: &'a BTreeMap<&'a str, Vec<&'a str>>,
    /// The interval, if the target sets its own.
    pub(crate) interval: Option<Duration>,
    /// The labels of the target's series, which include `job`.
    pub(crate) labels: &'a Labels,
    pub(crate) discovered: &'a LabelsBuilder,
}

impl KeyParts<'_> {
    /// Computes the key: the 64-bit xxh3, with the default secret and seed 0, over these name-value pairs.
    /// Each name and value is followed by the byte `0xff`.
    ///
    /// 1. `__address__`: as in the URL.
    /// 2. `__metrics_path__`: as given, with a leading `/` added if it is not empty and has none.
    /// 3. `__param_` plus the parameter's name: its value. Neither is escaped. Names are in byte order, and
    ///    several values of one name are separate pairs in URL order.
    /// 4. `__scheme__`.
    /// 5. `__scrape_interval__`: decimal milliseconds, only if the target has that label. All targets of a
    ///    key therefore share an interval, and changing the job's interval moves no targets. It cannot be
    ///    excluded.
    /// 6. `job`: the label of the target's series.
    /// 7. `__unix_socket__`: only if the target has that label.
    /// 8. Each included label that the target has, in byte order of the names.
    ///
    /// Pairs 1 to 4, 6 and 7 are omitted entirely if their name is excluded. The key is the same on every
    /// node, version and architecture.
    pub(crate) fn key(&self, labels: &KeyLabels) -> u64 {
        let mut input = HashInput { bytes: Vec::with_capacity(160), excluded: &labels.excluded };

        input.add(&[ADDRESS], &[self.address]);
        let slash = if self.path.is_empty() || self.path.starts_with('/') { "" } else { "/" };
        input.add(&[METRICS_PATH], &[slash, self.path]);
        for (name, values) in self.params {
            for value in values {
                input.add(&[PARAM, name], &[value]);
            }
        }
        input.add(&[SCHEME], &[self.scheme]);

        if let Some(interval) = self.interval {
            input.push(&[INTERVAL], &[&interval.as_millis().to_string()]);
        }
        input.add(&[JOB], &[self.labels.get(JOB).unwrap_or_default()]);
        if let Some(socket) = self.discovered.get(UNIX_SOCKET) {
            input.add(&[UNIX_SOCKET], &[socket]);
        }

        self.add_included(&labels.included, &mut input);
        xxh3_64(&input.bytes)
    }

    fn add_included(&self, included: &[String], input: &mut HashInput<'_>) {
        if included.is_empty() {
            return;
        }
        let mut names: Vec<&str> = included.iter().map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        for name in names {
            if let Some(value) = self.labels.get(name).or_else(|| self.discovered.get(name)) {
                input.push(&[name], &[value]);
            }
        }
    }
}

/// The hash input. Buffering it is faster than using a streaming hasher.
struct HashInput<'a> {
    bytes: Vec<u8>,
    excluded: &'a [String],
}

impl HashInput<'_> {
    /// Appends a pair, given as pieces of its name and value, unless it is excluded.
    fn add(&mut self, name: &[&str], value: &[&str]) {
        if self.excluded.is_empty() || !self.excluded.contains(&name.concat()) {
            self.push(name, value);
        }
    }

    fn push(&mut self, name: &[&str], value: &[&str]) {
        for parts in [name, value] {
            parts.iter().for_each(|part| self.bytes.extend_from_slice(part.as_bytes()));
            self.bytes.push(TERMINATOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Target};

    fn config() -> Config {
        Config { job_name: "jobs".to_owned(), ..Config::default() }
    }

    fn key_of(config: &Config, labels: &[(&str, &str)]) -> u64 {
        let address = [("__address__", "h:9100")];
        Target::new(&address.into_iter().chain(labels.iter().copied()).collect(), config).unwrap().key
    }

    fn key(labels: &[(&str, &str)]) -> u64 {
        key_of(&config(), labels)
    }

    fn with_lists(included: &[&str], excluded: &[&str]) -> Config {
        let [included, excluded] =
            [included, excluded].map(|list| list.iter().map(|name| (*name).to_owned()).collect());
        Config { key_labels: KeyLabels { included, excluded }, ..config() }
    }

    #[test]
    fn keys_match_pinned_values() {
        let bytes =
            b"__address__\xffh:9100\xff__metrics_path__\xff/metrics\xff__scheme__\xffhttp\xffjob\xffjobs\xff";
        assert_eq!(key(&[]), xxh3_64(bytes));
        assert_eq!(key(&[]), PINNED);
        let labels = [
            ("__param_b", "2"),
            ("__param_a", "x&y"),
            ("__scheme__", "https"),
            ("__scrape_interval__", "1m"),
            ("job", "j"),
            ("z", "1"),
        ];
        let bytes = b"__address__\xffh:9100\xff__metrics_path__\xff/metrics\xff__param_a\xffx&y\xff__param_b\xff2\xff__scheme__\xffhttps\
                      \xff__scrape_interval__\xff60000\xffjob\xffj\xffinstance\xffh:9100\xffz\xff1\xff";
        let config = with_lists(&["z", "instance", "absent", "z"], &[]);
        assert_eq!(key_of(&config, &labels), xxh3_64(bytes));
        assert_eq!(key_of(&config, &labels), PINNED_WITH_ALL);
    }

    // These values come from an independent xxh3 implementation, applied to the bytes above. All versions and
    // architectures must produce them.
    const PINNED: u64 = 16_342_355_674_446_065_352;
    const PINNED_WITH_ALL: u64 = 8_618_206_526_293_785_008;

    #[test]
    fn key_depends_on_url_and_job_only() {
        let base = key(&[]);
        for same in [
            ("__meta_pod", "p"),
            ("team", "a"),
            ("instance", "i"),
            ("__tmp", "x"),
            ("__metrics_path__", "metrics"),
        ] {
            assert_eq!(key(&[same]), base, "{same:?}");
        }
        let others = [
            ("__address__", "other"),
            ("__metrics_path__", "/m"),
            ("__param_x", "1"),
            ("__scheme__", "https"),
            ("job", "j"),
        ];
        for other in others.into_iter().chain([("__scrape_interval__", "60s")]) {
            assert_ne!(key(&[other]), base, "{other:?}");
        }
        assert_eq!(key(&[("__scrape_interval__", "1m")]), key(&[("__scrape_interval__", "60s")]));
    }

    #[test]
    fn job_settings_and_target_labels_give_same_key() {
        let params = [("x".to_owned(), vec!["1".to_owned(), "2".to_owned()])];
        let config = Config {
            metrics_path: "/m".into(),
            scheme: "https".into(),
            job_name: "j".into(),
            params: params.into(),
            ..Config::default()
        };
        let explicit =
            [("__metrics_path__", "/m"), ("__scheme__", "https"), ("job", "j"), ("__param_x", "1")];
        assert_ne!(key_of(&config, &[]), key(&explicit), "the parameter has a second value");
        assert_eq!(
            key_of(
                &Config { params: [("x".to_owned(), vec!["1".to_owned()])].into(), ..config.clone() },
                &[]
            ),
            key(&explicit)
        );
        let slower = Config { scrape_interval: Duration::from_secs(120), ..config.clone() };
        assert_eq!(key_of(&config, &[]), key_of(&slower, &[]), "the job's interval does not change the key");
    }

    #[test]
    fn included_and_excluded_labels_change_key() {
        let shards = with_lists(&["shard"], &[]);
        assert_ne!(key_of(&shards, &[("shard", "1")]), key_of(&shards, &[("shard", "2")]));
        assert_eq!(key_of(&shards, &[]), key(&[]), "a missing included label is skipped");
        assert_ne!(key_of(&with_lists(&["__meta_zone"], &[]), &[("__meta_zone", "a")]), key(&[]));
        let unsigned = with_lists(&[], &["__param_sig", "__address__"]);
        let sig = |sig| key_of(&unsigned, &[("__param_sig", sig), ("__param_x", "1")]);
        assert_eq!(sig("a"), sig("b"));
        assert_eq!(sig("a"), key_of(&unsigned, &[("__address__", "elsewhere"), ("__param_x", "1")]));
        assert_ne!(sig("a"), key_of(&unsigned, &[("__param_x", "2")]));
        let ineffective = with_lists(&[], &["__scrape_interval__", "no such label"]);
        assert_eq!(
            key_of(&ineffective, &[("__scrape_interval__", "5s"), ("__scrape_timeout__", "1s")]),
            key(&[("__scrape_interval__", "5s"), ("__scrape_timeout__", "1s")])
        );
    }

    #[test]
    fn key_inputs_are_delimited() {
        assert_ne!(key(&[("__param_a", "bc")]), key(&[("__param_ab", "c")]));
        assert_ne!(
            key(&[("__param_a", "1"), ("__param_b", "2")]),
            key(&[("__param_a", "2"), ("__param_b", "1")])
        );
    }
}
