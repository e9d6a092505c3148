//! Detects where a converted job behaves differently than in Prometheus. The output must match Alloy's
//! converter, so the report gives the line and a remedy instead.

use model::Labels;
use model::labels::METRIC_NAME;
use model::relabel::{Action, Config, DEFAULT_REGEX, NameScheme, Rule, is_valid_label_name};

use super::Report;
use super::yaml::{Node, Section};

const JOB: &str = "job";
const PARAM_PREFIX: &str = "__param_";
/// Labels that Prometheus gives a target before its rules, the job's key for each, and its default:
/// `PopulateDiscoveredLabels` in <https://github.com/prometheus/prometheus/blob/main/scrape/target.go>.
const PRESET_LABELS: [(&str, &str, &str); 5] = [
    (JOB, "job_name", ""),
    ("__scheme__", "scheme", "http"),
    ("__metrics_path__", "metrics_path", "/metrics"),
    ("__scrape_interval__", "scrape_interval", "1m"),
    ("__scrape_timeout__", "scrape_timeout", "10s"),
];
/// The series that Prometheus generates after `metric_relabel_configs`:
/// <https://prometheus.io/docs/concepts/jobs_instances/>
const GENERATED_SERIES: [&str; 5] = [
    "up",
    "scrape_duration_seconds",
    "scrape_samples_scraped",
    "scrape_samples_post_metric_relabeling",
    "scrape_series_added",
];
/// The limits that Prometheus checks after those rules.
const LIMITS: [&str; 4] =
    ["sample_limit", "label_limit", "label_name_length_limit", "label_value_length_limit"];

/// Reports the differences of a job that has already inherited the `global` settings.
pub fn warn(job: &Section, report: &mut Report) {
    let name = text(job, "job_name").unwrap_or_default();
    let mut differences = [
        unset_labels(job),
        params(job),
        generated_series(job),
        limits(job),
        bucket_bounds(job),
        utf8_metric_labels(job),
    ]
    .concat();
    differences.sort_by_key(|(line, _)| *line);
    for (line, difference) in differences {
        report.warn(&format!("line {line}: job {name:?}: {difference}"));
    }
}

/// Source lines, each with a description of the difference.
type Differences = Vec<(usize, String)>;

/// Finds target rules that depend on a label that `prometheus.scrape` sets only after them.
fn unset_labels(job: &Section) -> Differences {
    let (mut differences, mut unset) = (Differences::new(), presets(job));
    for (line, rule) in rules(job, "relabel_configs") {
        if removes(&rule, JOB) {
            let remedy = "remove it with a labeldrop in metric_relabel_configs";
            differences
                .push((line, format!("this rule removes job, which is set again after the rules: {remedy}")));
        }
        unset.retain(|(label, _)| !sets(rule.config(), label));
        // One remedy covers all later rules too.
        for (label, value) in unset.extract_if(.., |(label, _)| reads(&rule, label)) {
            let difference = format!(
                "this rule reads {label}, which Prometheus sets before the rules and prometheus.scrape \
                 after them, so the label is empty: start relabel_configs with {{source_labels: [{label}], \
                 regex: \"\", target_label: {label}, replacement: {value}}} and convert again"
            );
            differences.push((line, difference));
        }
    }
    differences
}

/// Returns the labels that Prometheus would have preset and the targets lack, each with its replacement.
fn presets(job: &Section) -> Vec<(String, String)> {
    let value = |key, default: &str| {
        let value = text(job, key).unwrap_or_else(|| default.to_owned());
        serde_json::Value::from(value.replace('$', "$$")).to_string()
    };
    let settings = PRESET_LABELS.map(|(label, key, default)| (label.to_owned(), value(key, default)));
    // The value of a parameter may be a secret.
    let params = section(job, "params").0.into_iter();
    let params = params.map(|(name, _)| (format!("{PARAM_PREFIX}{name}"), "ITS_FIRST_VALUE".to_owned()));
    let groups = static_labels(job);
    let is_static = !groups.is_empty() && job.0.iter().all(|(key, _)| !key.ends_with("_sd_configs"));
    let all_have = |label: &str| is_static && groups.iter().all(|labels| labels.has(label));
    settings.into_iter().chain(params).filter(|(label, _)| !all_have(label)).collect()
}

fn reads(rule: &Rule, label: &str) -> bool {
    let config = rule.config();
    let is_source = config.source_labels.iter().any(|source| source == label);
    match config.action {
        Action::LabelMap => {
            let labels = Labels::from_iter([(label, "x")]);
            apply_rule(rule, &labels) != Some(labels)
        }
        Action::KeepEqual | Action::DropEqual => is_source || config.target_label == label,
        _ => is_source,
    }
}

/// Whether the rule gives every target the label, even one that lacked it.
fn sets(config: &Config, label: &str) -> bool {
    let writes = [Action::Replace, Action::HashMod, Action::Lowercase, Action::Uppercase];
    let is_fallback = config.source_labels == [label] && config.regex.is_empty();
    let always_matches = [DEFAULT_REGEX, ".*"].contains(&&*config.regex)
        && config.source_labels.iter().all(|source| source != label);
    writes.contains(&config.action) && config.target_label == label && (is_fallback || always_matches)
}

fn removes(rule: &Rule, label: &str) -> bool {
    let config = rule.config();
    match config.action {
        Action::LabelDrop | Action::LabelKeep => apply_rule(rule, &Labels::from_iter([(label, "x")]))
            .is_some_and(|remaining| remaining.get(label).is_none()),
        Action::Replace => config.target_label == label && config.replacement.is_empty(),
        _ => false,
    }
}

/// Finds target labels that conflict with the job's `params`. Prometheus 2.42 overwrites them. In later
/// versions (see [`PRESET_LABELS`]) and here, the labels win.
fn params(job: &Section) -> Differences {
    let params = section(job, "params");
    let labels = static_labels(job).into_iter().flat_map(|labels| labels.0);
    let conflicts =
        labels.filter(|(label, _)| label.strip_prefix(PARAM_PREFIX).is_some_and(|name| params.has(name)));
    let difference = |label| {
        format!(
            "the label {label} overrides the job's params, whereas older Prometheus versions used the \
             job's value: remove the unintended one"
        )
    };
    conflicts.map(|(label, node)| (node.line, difference(label))).collect()
}

/// Finds metric rules that affect `up` and the other generated series, by running the rules on them.
fn generated_series(job: &Section) -> Differences {
    let target = target_labels(job);
    let with_name = |name| {
        let mut labels = target.to_builder();
        labels.set(METRIC_NAME, name);
        (name, labels.build())
    };
    let (mut differences, mut series) = (Differences::new(), GENERATED_SERIES.map(with_name).to_vec());
    for (line, rule) in rules(job, "metric_relabel_configs") {
        let mut affected = Vec::new();
        series.retain_mut(|(name, labels)| {
            let after = apply_rule(&rule, labels);
            if after.as_ref() != Some(&*labels) {
                affected.push(*name);
            }
            let Some(after) = after else { return false };
            *labels = after;
            true
        });
        let affected = match &*affected {
            [] => continue,
            all if all.len() == GENERATED_SERIES.len() => "up and scrape_*".to_owned(),
            names => names.join(", "),
        };
        let (verb, remedy) = effect(rule.config());
        differences
            .push((line, format!("this rule also {verb} {affected}, which Prometheus exempts: {remedy}")));
    }
    differences
}

/// Describes a rule's effect on a matching series, and how to avoid it.
fn effect(config: &Config) -> (&'static str, &'static str) {
    const RESTRICT_REMEDY: &str = "restrict it by __name__ to the intended metrics";
    match config.action {
        Action::Keep if config.source_labels == [METRIC_NAME] => ("drops", "add |up|scrape_.* to its regex"),
        Action::Keep | Action::KeepEqual => (
            "can drop",
            "unless the target labels match the rule, keep these series by __name__ in the same rule",
        ),
        Action::Drop | Action::DropEqual => ("drops", RESTRICT_REMEDY),
        Action::LabelMap | Action::LabelDrop | Action::LabelKeep => {
            ("changes the labels of", "adapt the queries and alerts that use them")
        }
        _ if config.target_label == METRIC_NAME => ("renames", RESTRICT_REMEDY),
        _ => ("changes the labels of", RESTRICT_REMEDY),
    }
}

/// Approximates the labels of a target's series from the configuration.
fn target_labels(job: &Section) -> Labels {
    let name = text(job, "job_name").unwrap_or_default();
    let mut labels = Labels::from_iter([(JOB, &*name), ("instance", "host:80")]).to_builder();
    let from_static = static_labels(job).into_iter().flat_map(|labels| labels.0);
    let from_static = from_static.filter_map(|(label, node)| Some((label, node.text()?)));
    let from_rules = rules(job, "relabel_configs").into_iter().map(|(_, rule)| rule.config().clone());
    for (label, value) in
        from_static.chain(from_rules.map(|config| (config.target_label, config.replacement)))
    {
        if !label.is_empty() && !label.starts_with("__") {
            labels.set(&label, &value);
        }
    }
    labels.build()
}

/// Finds limits that may have been met only after metric relabeling.
fn limits(job: &Section) -> Differences {
    let dropping = [Action::Keep, Action::Drop, Action::KeepEqual, Action::DropEqual];
    let rules = rules(job, "metric_relabel_configs");
    let drops = rules.iter().any(|(_, rule)| dropping.contains(&rule.config().action));
    let is_affected = |limit: &&str| if *limit == "sample_limit" { drops } else { !rules.is_empty() };
    let is_set = |limit: &&str| text(job, limit).is_some_and(|value| value != "0");
    let difference = |limit| {
        let text = format!(
            "{limit} applies before metric_relabel_configs, but after them in Prometheus: raise it to \
             what the targets expose, or their scrapes will fail"
        );
        Some((job.get(limit)?.line, text))
    };
    LIMITS.into_iter().filter(is_set).filter(is_affected).filter_map(difference).collect()
}

/// Finds rules that match `le` or `quantile` as an integer, which only Prometheus 2 leaves unnormalized:
/// <https://prometheus.io/docs/prometheus/latest/migration/>
fn bucket_bounds(job: &Section) -> Differences {
    let is_integer = |word: &&str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
    let difference = |(line, rule): (usize, Rule)| {
        let Config { source_labels, regex, .. } = rule.config();
        let label = source_labels.iter().find(|label| *label == "le" || *label == "quantile")?;
        let number = regex.split(['|', '(', ')', ';']).find(is_integer).filter(|_| !regex.contains(".0"))?;
        Some((line, format!("{label} {number} is {number}.0 here, as in Prometheus 3: update the regex")))
    };
    rules(job, "metric_relabel_configs").into_iter().filter_map(difference).collect()
}

/// Whether the job gives its targets a label that the legacy name scheme would omit.
pub fn has_utf8_target_labels(job: &Section) -> bool {
    let in_static = static_labels(job).iter().any(|labels| labels.0.iter().any(|(name, _)| needs_utf8(name)));
    in_static || rules(job, "relabel_configs").iter().any(|(_, rule)| needs_utf8(&rule.config().target_label))
}

/// Finds metric rules whose target label is invalid in `prometheus.relabel`, which uses the legacy scheme.
fn utf8_metric_labels(job: &Section) -> Differences {
    let mut differences = Differences::new();
    for (line, rule) in rules(job, "metric_relabel_configs") {
        let label = &rule.config().target_label;
        if needs_utf8(label) {
            let difference =
                format!("prometheus.relabel cannot set the label {label:?}: use letters, digits and _ only");
            differences.push((line, difference));
        }
    }
    differences
}

/// Whether a label name is valid only in the UTF-8 scheme. Templates and internal labels are not checked.
fn needs_utf8(name: &str) -> bool {
    let is_literal = !name.is_empty() && !name.contains('$') && !name.starts_with("__");
    is_literal && !is_valid_label_name(name, NameScheme::Legacy)
}

/// Applies a rule. Returns `None` if it drops the labels.
fn apply_rule(rule: &Rule, labels: &Labels) -> Option<Labels> {
    let mut labels = labels.to_builder();
    rule.apply(&mut labels).then(|| labels.build())
}

/// Returns the valid rules under a key, with their lines. Conversion reports the invalid ones.
fn rules(job: &Section, key: &str) -> Vec<(usize, Rule)> {
    let compiled = |rule: Section| {
        let default = Config::default();
        let config = Config {
            source_labels: items(&rule, "source_labels").into_iter().filter_map(Node::text).collect(),
            separator: text(&rule, "separator").unwrap_or(default.separator),
            regex: text(&rule, "regex").unwrap_or(default.regex),
            modulus: text(&rule, "modulus").map_or(Ok(0), |number| number.parse()).ok()?,
            target_label: text(&rule, "target_label").unwrap_or_default(),
            replacement: text(&rule, "replacement").unwrap_or(default.replacement),
            action: text(&rule, "action")
                .map_or(Ok(default.action), |name| name.to_lowercase().parse())
                .ok()?,
        };
        Rule::new(config, NameScheme::Utf8).ok()
    };
    items(job, key).into_iter().filter_map(|node| Some((node.line, compiled(node.section())?))).collect()
}

/// Returns the labels of each static target group.
fn static_labels(job: &Section) -> Vec<Section> {
    items(job, "static_configs").into_iter().map(|group| section(&group.section(), "labels")).collect()
}

fn text(parent: &Section, key: &str) -> Option<String> {
    parent.get(key)?.clone().text()
}

fn items(parent: &Section, key: &str) -> Vec<Node> {
    parent.get(key).cloned().map(Node::items).unwrap_or_default()
}

fn section(parent: &Section, key: &str) -> Section {
    parent.get(key).cloned().map(Node::section).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::yaml;
    use super::*;

    /// Returns the warnings for a job `k` with these keys from its second line on.
    fn warnings(keys: &str) -> Vec<String> {
        let mut report = Report::new(crate::catalog::test_families());
        warn(&yaml::read(&format!("job_name: k\n{keys}")).unwrap().section(), &mut report);
        assert!(!report.has_errors);
        report.lines
    }

    fn assert_warning(keys: &str, expected: Option<&str>) {
        let actual = warnings(keys);
        assert_eq!(actual.len(), usize::from(expected.is_some()), "{keys}\n{actual:?}");
        let matches = |line: &String| {
            line.starts_with("(Warning) line 2: job \"k\": ")
                && expected.is_some_and(|expected| line.contains(expected))
        };
        assert!(actual.iter().all(matches), "{keys}\n{actual:?}");
    }

    #[test]
    fn warns_about_rules_that_read_preset_labels() {
        let keep = "{source_labels: [job], regex: k, action: Keep}";
        let remedy = "{source_labels: [job], regex: \"\", target_label: job, replacement: \"k\"}";
        for (rules, expected) in [
            (&*format!("{keep}, {keep}"), Some(remedy)),
            (&*format!("{remedy}, {keep}"), None),
            (&*format!("{{target_label: job, replacement: j}}, {keep}"), None),
            (&*format!("{{source_labels: [a], regex: .+, target_label: job}}, {keep}"), Some("reads job")),
            ("{source_labels: [__scheme__], target_label: s}", Some("replacement: \"https\"")),
            ("{source_labels: [a], target_label: __metrics_path__, action: keepequal}", Some("\"/metrics\"")),
            ("{action: labelmap, regex: __param_(.+)}", Some("reads __param_module")),
            ("{action: labelmap, regex: __meta_(.+)}", None),
            ("{source_labels: [__param_target], target_label: instance}", None),
            ("{action: labeldrop, regex: job}", Some("removes job")),
        ] {
            let job = format!("relabel_configs: [{rules}]\nscheme: https\nparams: {{module: [secret]}}");
            assert_warning(&job, expected);
            assert!(!warnings(&job).concat().contains("secret"));
        }
        assert_warning(&format!("relabel_configs: [{keep}]\nstatic_configs: [{{labels: {{job: k}}}}]"), None);
    }

    #[test]
    fn warns_about_metric_rules_that_affect_up() {
        for (rule, expected) in [
            ("source_labels: [__name__], regex: a, action: keep", Some("drops up and scrape_*")),
            ("source_labels: [__name__], regex: 'a|up|scrape_.*', action: keep", None),
            ("source_labels: [__name__], regex: '.*_seconds', action: drop", Some("drops scrape_duration")),
            ("source_labels: [__name__], regex: 'go_.*', action: drop", None),
            ("source_labels: [__name__], target_label: __name__, replacement: p_$1", Some("renames up")),
            ("target_label: team, replacement: t", Some("changes the labels of up")),
            ("action: labeldrop, regex: rack", Some("changes the labels of up")),
            ("action: labeldrop, regex: id", None),
            ("source_labels: [__name__, le], regex: 'a;(0.5|10)', action: drop", Some("le 10 is 10.0")),
            ("source_labels: [le], regex: '0.5|10.0', action: drop", None),
            ("source_labels: [rack], regex: a, action: keep", None),
        ] {
            let job =
                format!("metric_relabel_configs: [{{{rule}}}]\nstatic_configs: [{{labels: {{rack: a}}}}]");
            assert_warning(&job, expected);
        }
    }

    #[test]
    fn warns_about_limits_and_param_label_conflicts() {
        let drops = "metric_relabel_configs: [{source_labels: [a], regex: b, action: drop}]";
        let label_drop = "metric_relabel_configs: [{regex: b, action: labeldrop}]";
        let labeled = "static_configs: [{labels: {__param_module: a}}]";
        for (first, second, expected) in [
            ("sample_limit: 5", drops, Some("sample_limit applies before")),
            ("sample_limit: 0", drops, None),
            ("sample_limit: 5", label_drop, None),
            ("label_limit: 5", label_drop, Some("label_limit applies before")),
            ("label_limit: 5", "", None),
            (labeled, "params: {module: [b]}", Some("__param_module overrides")),
            (labeled, "params: {other: [b]}", None),
        ] {
            assert_warning(&format!("{first}\n{second}"), expected);
        }
    }
}
