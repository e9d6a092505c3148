//! `loki.secretfilter`: redacts secrets, such as API keys and tokens, in log lines.

mod rules;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::ops::Range;
use std::time::{Duration, Instant};

use aho_corasick::{AhoCorasick, BuildError as KeywordError};
use component::discovery::DurationSummary;
use component::{BuildError, Fanout, Parts, Setup, Staged, Transform};
use model::Labels;
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs};
use prometheus::{IntCounter, IntCounterVec};
use syntax::{Block, Stability};

use crate::LogsReceiver;
use component::DroppingStage;
use rules::Rule;
use self_metrics::{AccountEntry, LossCause, items};

/// Redacts secrets, such as API keys and tokens, in log lines.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Path to a rules file in gitleaks format. If empty, the built-in rules are used.
    pub gitleaks_config: String,
    /// Replacement for each secret. `$SECRET_NAME` expands to the rule's ID, and `$SECRET_HASH` to the
    /// secret's SHA-1 hash.
    pub redact_with: String,
    /// Percentage of each secret to remove if `redact_with` is empty, from 1 to 100. For example, 80 keeps
    /// the first fifth. Values out of range are treated as 80.
    #[syntax(default = 80)]
    pub redact_percent: i64,
    /// Log label whose value becomes the `origin` label of the redaction counter.
    pub origin_label: String,
    /// Fraction of lines to scan, from 0 to 1. The other lines are forwarded unchanged.
    #[syntax(default = 1.0)]
    pub rate: f64,
    /// Time limit for scanning one line. By default there is no limit.
    pub processing_timeout: Duration,
    /// Whether to drop lines that exceed `processing_timeout`. Otherwise they are forwarded and may still
    /// contain secrets.
    pub drop_on_timeout: bool,
    /// Whether to add the label `secretfilter="timed-out"` to lines that exceed `processing_timeout`.
    pub label_timed_out: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if (0.0..=1.0).contains(&self.rate) { Ok(()) } else { Err("rate must be between 0 and 1".to_owned()) }
    }
}

/// Exports of `loki.secretfilter`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to redact.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// The compiled rules for one set of arguments.
pub struct SecretFilter {
    arguments: Arguments,
    rules: Vec<Rule>,
    /// The keywords of all rules.
    keywords: AhoCorasick,
    /// The index of the rule for each keyword.
    keyword_rules: Vec<usize>,
    metrics: Metrics,
}

struct Metrics {
    redacted: IntCounter,
    by_category: IntCounterVec,
    duration: DurationSummary,
    bypassed: IntCounter,
    timed_out: IntCounter,
    dropped: IntCounter,
}

/// A secret of at least this many bytes is redacted everywhere it occurs in the line.
const MIN_GLOBAL_SECRET_LEN: usize = 8;

/// Up to this many secrets, a search for each is faster than building an automaton for all.
const MAX_SEPARATE_SEARCHES: usize = 16;

/// Adds the other occurrences of the secrets at `ranges`, and sorts all.
fn with_repetitions(line: &str, mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    // A short secret may also occur as an ordinary word.
    let long = ranges.iter().filter(|range| range.len() >= MIN_GLOBAL_SECRET_LEN);
    let mut secrets: Vec<&str> = long.map(|range| &line[range.clone()]).collect();
    secrets.sort_unstable();
    secrets.dedup();

    match (secrets.len() > MAX_SEPARATE_SEARCHES).then(|| AhoCorasick::new(&secrets)) {
        Some(Ok(automaton)) => {
            ranges.extend(automaton.find_overlapping_iter(line).map(|found| found.range()))
        }
        _ => {
            let found = secrets.iter().flat_map(|secret| line.match_indices(secret));
            ranges.extend(found.map(|(at, secret)| at..at + secret.len()));
        }
    }
    ranges.sort_unstable_by_key(|range| range.start);
    ranges
}

/// Sorted, non-overlapping ranges of secrets, each with the first rule that matched there.
#[derive(Default)]
struct SecretRanges<'a>(Vec<(Range<usize>, &'a Rule)>);

impl<'a> SecretRanges<'a> {
    fn add(&mut self, rule: &'a Rule, range: Range<usize>) {
        let from = self.0.partition_point(|(existing, _)| existing.end <= range.start);
        let to = self.0.partition_point(|(existing, _)| existing.start < range.end);
        let (start, end, first_rule) = match &self.0[from..to] {
            [] => (range.start, range.end, rule),
            [(head, head_rule), .., (last, _)] => (head.start, last.end, *head_rule),
            [(only, only_rule)] => (only.start, only.end, *only_rule),
        };
        let merged = start.min(range.start)..end.max(range.end);
        self.0.splice(from..to, [(merged, first_rule)]);
    }
}

/// The result of filtering a line.
struct Filtered<'a> {
    line: Cow<'a, str>,
    is_timed_out: bool,
}

impl Transform for SecretFilter {
    const NAME: &'static str = "loki.secretfilter";
    const STABILITY: Stability = Stability::PublicPreview;
    const ACTIVITY: &'static str = "filtering";
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let rules =
            rules::load(&arguments.gitleaks_config).map_err(|error| error.context("gitleaks_config"))?;
        if !arguments.processing_timeout.is_zero() {
            // Compilation on first use would count toward the timeout of a line.
            for rule in &rules {
                rule.regex();
            }
        }
        let keywords = rules.iter().enumerate();
        let keywords =
            keywords.flat_map(|(rule, config)| config.keywords.iter().map(move |word| (rule, word)));
        let (keyword_rules, words): (Vec<usize>, Vec<&String>) = keywords.unzip();
        let keywords = AhoCorasick::builder().ascii_case_insensitive(true).build(words);
        let keywords = keywords.map_err(|error: KeywordError| BuildError::new(error.to_string()))?;
        Ok(Self {
            arguments: arguments.clone(),
            rules,
            keywords,
            keyword_rules,
            metrics: Metrics::new(setup.metrics()).map_err(BuildError::new)?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        let origin = |entry: &Entry<'_>| {
            let labels = lines.streams.get(entry.stream as usize);
            labels.and_then(|labels| labels.get(&self.arguments.origin_label)).unwrap_or_default()
        };
        let filtered: Vec<Filtered<'_>> =
            lines.entries.iter().map(|entry| self.filter(entry.line, origin(entry))).collect();
        let mut streams = lines.streams.to_vec();
        let mut entries = Vec::with_capacity(filtered.len());
        for (entry, filtered) in lines.entries.iter().zip(&filtered) {
            let mut entry = Entry { line: &filtered.line, ..*entry };
            if filtered.is_timed_out {
                if self.arguments.drop_on_timeout {
                    self.metrics.dropped.inc();
                    continue;
                }
                if self.arguments.label_timed_out {
                    entry.stream = timed_out_stream(&mut streams, lines.streams.len(), entry.stream);
                }
            }
            entries.push(entry);
        }
        if !entries.is_empty() {
            next.consume(Lines { entries: &entries, streams: &streams, ..lines });
        }
    }

    fn parts(&self) -> Parts<'_, Logs> {
        Parts { stages: Some(self), ..Parts::default() }
    }
}

impl Staged<Logs> for SecretFilter {
    fn trace(&self, lines: Lines<'_>, next: &Fanout<Logs>) -> Option<DroppingStage> {
        self.apply(lines, next);

        // This is the only reason for dropping a line. It is ignored for a line that has output.
        Some("drop_on_timeout, after processing_timeout expired".to_owned().into())
    }
}

/// Returns the index of the stream's copy with the timed-out label. It is never one of the first
/// `original_count` streams, because each of those may have its own receipt.
fn timed_out_stream(streams: &mut Vec<Labels>, original_count: usize, stream: u32) -> u32 {
    let Some(labels) = streams.get(stream as usize) else { return stream };
    let mut labels = labels.to_builder();
    labels.set("secretfilter", "timed-out");
    let labels = labels.build();
    let index = (original_count..streams.len()).find(|at| streams[*at] == labels).unwrap_or_else(|| {
        streams.push(labels);
        streams.len() - 1
    });
    index as u32
}

impl SecretFilter {
    fn filter<'a>(&self, line: &'a str, origin: &str) -> Filtered<'a> {
        let unchanged = Filtered { line: Cow::Borrowed(line), is_timed_out: false };
        if self.arguments.rate < 1.0 && !rand::random_bool(self.arguments.rate) {
            self.metrics.bypassed.inc();
            return unchanged;
        }
        let start = Instant::now();
        let limit = Some(self.arguments.processing_timeout).filter(|limit| !limit.is_zero());
        let mut is_candidate: Vec<bool> = self.rules.iter().map(|rule| rule.keywords.is_empty()).collect();
        for keyword in self.keywords.find_overlapping_iter(line) {
            is_candidate[self.keyword_rules[keyword.pattern().as_usize()]] = true;
        }
        let mut secrets = SecretRanges::default();
        let mut is_timed_out = false;
        for (rule, _) in self.rules.iter().zip(is_candidate).filter(|(_, is_candidate)| *is_candidate) {
            is_timed_out = limit.is_some_and(|limit| start.elapsed() > limit);
            if is_timed_out {
                self.metrics.timed_out.inc();
                break;
            }
            for range in with_repetitions(line, rule.find(line)) {
                secrets.add(rule, range);
            }
        }
        self.metrics.duration.observe(start.elapsed());
        if secrets.0.is_empty() {
            return Filtered { is_timed_out, ..unchanged };
        }
        let mut redacted_line = String::with_capacity(line.len());
        let mut from = 0;
        for (range, rule) in secrets.0 {
            redacted_line.push_str(&line[from..range.start]);
            redacted_line.push_str(&self.replacement(&rule.id, &line[range.clone()]));
            from = range.end;
            self.metrics.redacted.inc();
            self.metrics.by_category.with_label_values(&[&*rule.id, origin]).inc();
        }
        redacted_line.push_str(&line[from..]);
        Filtered { line: Cow::Owned(redacted_line), is_timed_out }
    }

    fn replacement(&self, name: &str, secret: &str) -> String {
        let Arguments { redact_with, redact_percent, .. } = &self.arguments;
        if !redact_with.is_empty() {
            let hash = || {
                let hash = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
                data_encoding::HEXLOWER.encode(hash.as_ref())
            };
            let replacement = redact_with.replace("$SECRET_NAME", name);
            return if replacement.contains("$SECRET_HASH") {
                replacement.replace("$SECRET_HASH", &hash())
            } else {
                replacement
            };
        }
        match redact_percent {
            100 => "REDACTED".to_owned(),
            percent => {
                let redacted_percent = if (1..100).contains(percent) { *percent as usize } else { 80 };
                let visible_len = (secret.len() * (100 - redacted_percent)) as f64 / 100.0;
                format!(
                    "{}...",
                    &secret[..secret.floor_char_boundary(visible_len.round_ties_even() as usize)]
                )
            }
        }
    }
}

impl Metrics {
    fn new(metrics: &self_metrics::Metrics) -> Result<Self, prometheus::Error> {
        Ok(Self {
            redacted: metrics.counter(
                "loki_secretfilter_secrets_redacted_total",
                "Total number of secrets that have been redacted.",
            )?,
            by_category: metrics.counters(
                "loki_secretfilter_secrets_redacted_by_category_total",
                "Number of secrets redacted, partitioned by rule name and origin label value.",
                &["rule", "origin"],
            )?,
            duration: metrics.custom(
                "loki_secretfilter_processing_duration_seconds",
                "Summary of the time taken to process and redact logs in seconds.",
                DurationSummary::new,
            )?,
            bypassed: metrics.counter(
                "loki_secretfilter_entries_bypassed_total",
                "Total number of entries forwarded without processing due to sampling.",
            )?,
            timed_out: metrics.counter(
                "loki_secretfilter_lines_timed_out_total",
                "Total number of log lines that exceeded the processing timeout.",
            )?,
            dropped: metrics.loss_counter(
                "loki_secretfilter_lines_dropped_total",
                "Total number of log lines dropped due to processing timeout.",
                AccountEntry::lost(items::LOG_ENTRIES, LossCause::Processing),
            )?,
        })
    }
}
