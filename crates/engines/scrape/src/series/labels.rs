//! Builds the labels of a series from its exposed labels: adds the target's labels, resolves conflicts and
//! validates the result.

use exposition::LabelBuffer;
use model::{Labels, LabelsBuilder, MetricType, labels::METRIC_NAME, relabel};

use super::error::{SeriesError, truncate};
use crate::identity::redact_labels;
use crate::settings::{NameValidation, Rules};

/// The maximum number of labels per series, safely below the chunk limit of 32,767.
pub(super) const MAX_LABELS: usize = 30_000;

/// The prefix for a conflicting exposed label. It is repeated until the name is unique.
const EXPORTED: &str = "exported_";

/// The type and unit labels of a series, for `enable_type_and_unit_labels`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TypeAndUnit<'a> {
    /// The metric type, or empty if it is unknown.
    kind: &'static str,
    /// The unit, or empty if there is none.
    unit: &'a str,
}

const TYPE: &str = "__type__";
const UNIT: &str = "__unit__";

impl<'a> TypeAndUnit<'a> {
    pub(super) fn new(kind: MetricType, unit: &'a str) -> Self {
        Self { kind: if kind == MetricType::Unknown { "" } else { kind.name() }, unit }
    }

    fn labels(self) -> impl Iterator<Item = (&'static str, &'a str)> {
        [(TYPE, self.kind), (UNIT, self.unit)].into_iter().filter(|(_, value)| !value.is_empty())
    }
}

/// Merges `exposed`, the schema and the target's labels, in name order and without empty values. The schema
/// overrides exposed labels of the same names. `exposed` must be sorted.
pub(super) fn merge(
    exposed: &LabelBuffer,
    schema: TypeAndUnit<'_>,
    target: &Labels,
    honor_labels: bool,
    into: &mut LabelBuffer,
) {
    into.clear();
    let mut target_labels = target.iter().peekable();
    let mut has_conflict = false;

    for (name, value) in exposed.iter() {
        while let Some((name, value)) = target_labels.next_if(|(other, _)| *other < name) {
            into.push(name, value);
        }

        // With `honor_labels`, an empty exposed label also takes precedence, and suppresses the target's.
        match target_labels.next_if(|(other, _)| *other == name) {
            Some((_, target_value)) if !honor_labels => {
                into.push(name, target_value);
                has_conflict |= !value.is_empty();
            }
            _ if value.is_empty() || is_overridden(name, &schema) => {}
            _ => into.push(name, value),
        }
    }
    target_labels.for_each(|(name, value)| into.push(name, value));

    let sorted_len = into.len();
    schema.labels().for_each(|(name, value)| into.push(name, value));
    if has_conflict {
        export_conflicts(exposed, target, into);
    }
    if into.len() > sorted_len {
        // Names are unique by now.
        let _ = into.sort();
    }
}

/// Returns the labels that a scrape of `target` gives to an exposed series, before any rules.
#[must_use]
pub fn with_target_labels(exposed: &LabelsBuilder, target: &Labels, honor_labels: bool) -> LabelsBuilder {
    let (mut buffer, mut merged) = (LabelBuffer::default(), LabelBuffer::default());
    exposed.iter().for_each(|(name, value)| buffer.push(name, value));

    merge(&buffer, TypeAndUnit::default(), target, honor_labels, &mut merged);
    merged.iter().collect()
}

/// Returns whether the schema replaces an exposed label with this name.
fn is_overridden(name: &str, schema: &TypeAndUnit<'_>) -> bool {
    (name == TYPE && !schema.kind.is_empty()) || (name == UNIT && !schema.unit.is_empty())
}

/// Renames and adds the exposed labels that conflict with target labels. Shorter names go first, so that
/// `exported_` chains match those of Prometheus.
fn export_conflicts(exposed: &LabelBuffer, target: &Labels, into: &mut LabelBuffer) {
    let mut conflicts: Vec<(&str, &str)> =
        exposed.iter().filter(|(name, value)| !value.is_empty() && target.get(name).is_some()).collect();
    conflicts.sort_by_key(|(name, _)| name.len());
    for (name, value) in conflicts {
        let mut name = format!("{EXPORTED}{name}");
        while into.get(&name).is_some() {
            name.insert_str(0, EXPORTED);
        }
        into.push(&name, value);
    }
}

/// Relabels a series, with `edited` as a buffer. Returns false if the rules drop it.
pub(super) fn relabel(labels: &mut LabelBuffer, rules: &relabel::Rules, edited: &mut LabelsBuilder) -> bool {
    edited.assign(labels.iter());
    if !rules.apply(edited) {
        return false;
    }

    labels.clear();
    edited.iter().for_each(|(name, value)| labels.push(name, value));
    true
}

/// Validates the labels of a series, which must be in name order.
pub(super) fn check(labels: &LabelBuffer, rules: &Rules) -> Result<(), SeriesError> {
    let metric = labels.get(METRIC_NAME).ok_or(SeriesError::NoName)?;
    let valid = labels.iter().all(|(name, _)| is_valid_name(name, NameKind::Label, rules.name_validation))
        && is_valid_name(metric, NameKind::Metric, rules.name_validation);
    if !valid {
        return Err(SeriesError::InvalidName { series: describe(labels.iter()) });
    }

    check_limits(labels, metric, rules)?;
    if labels.len() > MAX_LABELS {
        return Err(SeriesError::TooManyLabels { series: describe(labels.iter()), labels: labels.len() });
    }
    Ok(())
}

fn check_limits(labels: &LabelBuffer, metric: &str, rules: &Rules) -> Result<(), SeriesError> {
    if exceeds(labels.len(), rules.label_limit) {
        return Err(SeriesError::LabelLimit {
            metric: truncate(metric),
            labels: labels.len(),
            limit: rules.label_limit,
        });
    }
    if rules.label_name_length_limit == 0 && rules.label_value_length_limit == 0 {
        return Ok(());
    }

    for (name, value) in labels.iter() {
        let limit = rules.label_name_length_limit;
        if exceeds(name.len(), limit) {
            return Err(SeriesError::LabelNameLength {
                metric: truncate(metric),
                name: truncate(name),
                length: name.len(),
                limit,
            });
        }

        let limit = rules.label_value_length_limit;
        if exceeds(value.len(), limit) {
            return Err(SeriesError::LabelValueLength {
                metric: truncate(metric),
                name: truncate(name),
                value: truncate(value),
                length: value.len(),
                limit,
            });
        }
    }
    Ok(())
}

/// A limit of 0 means none, as in the configuration.
fn exceeds(length: usize, limit: usize) -> bool {
    limit > 0 && length > limit
}

/// What a name identifies. The legacy scheme allows colons only in metric names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameKind {
    Metric,
    Label,
}

fn is_valid_name(name: &str, kind: NameKind, scheme: NameValidation) -> bool {
    if name.is_empty() {
        return false;
    }
    if scheme == NameValidation::Utf8 {
        return true;
    }

    name.bytes().enumerate().all(|(at, byte)| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'_' => true,
        b':' => kind == NameKind::Metric,
        b'0'..=b'9' => at > 0,
        _ => false,
    })
}

/// Returns an abbreviated and redacted series, for errors.
pub(super) fn describe<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Box<str> {
    let set: Labels = labels.take(8).collect();
    redact_labels(&set).to_string().chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_in_errors_are_redacted() {
        assert_eq!(&*describe([("instance", "a/?token=S")].into_iter()), "{instance=\"a/?token=x\"}");
    }

    fn merged(exposed: &[(&str, &str)], target: &[(&str, &str)], honor_labels: bool) -> String {
        merged_with(TypeAndUnit::default(), exposed, target, honor_labels)
    }

    fn merged_with(
        schema: TypeAndUnit<'_>,
        exposed: &[(&str, &str)],
        target: &[(&str, &str)],
        honor_labels: bool,
    ) -> String {
        let (mut from, mut into) = (LabelBuffer::default(), LabelBuffer::default());
        exposed.iter().for_each(|(name, value)| from.push(name, value));
        from.sort().unwrap();
        merge(&from, schema, &target.iter().copied().collect(), honor_labels, &mut into);
        into.iter().map(|(name, value)| format!("{name}={value} ")).collect()
    }

    #[test]
    fn target_labels_are_added() {
        let exposed = [("__name__", "m"), ("a", "1"), ("z", "")];
        for honor_labels in [false, true] {
            assert_eq!(merged(&exposed, &[("b", "2")], honor_labels), "__name__=m a=1 b=2 ");
        }
    }

    #[test]
    fn conflicts_are_renamed_unless_honor_labels() {
        let (exposed, target) = ([("__name__", "m"), ("a", "x")], [("a", "t")]);
        assert_eq!(merged(&exposed, &target, false), "__name__=m a=t exported_a=x ");
        assert_eq!(merged(&exposed, &target, true), "__name__=m a=x ");
    }

    #[test]
    fn empty_exposed_label_wins_only_with_honor_labels() {
        let (exposed, target) = ([("__name__", "m"), ("instance", "")], [("instance", "i")]);
        assert_eq!(merged(&exposed, &target, false), "__name__=m instance=i ");
        assert_eq!(merged(&exposed, &target, true), "__name__=m ");
    }

    #[test]
    fn type_and_unit_labels_override_exposed_labels() {
        let exposed = [("__name__", "m"), ("__type__", "x"), ("__unit__", "y"), ("a", "1")];
        for honor_labels in [false, true] {
            let merge_schema = |kind, unit| {
                merged_with(TypeAndUnit::new(kind, unit), &exposed, &[("job", "j")], honor_labels)
            };
            assert_eq!(
                merge_schema(MetricType::Counter, "bytes"),
                "__name__=m __type__=counter __unit__=bytes a=1 job=j "
            );
            assert_eq!(
                merge_schema(MetricType::GaugeHistogram, ""),
                "__name__=m __type__=gaugehistogram __unit__=y a=1 job=j "
            );
            assert_eq!(
                merge_schema(MetricType::Unknown, ""),
                "__name__=m __type__=x __unit__=y a=1 job=j ",
                "an unknown type adds no label"
            );
        }
    }

    #[test]
    fn exported_prefix_chains_match_prometheus() {
        // (exposed, target, merged): what Prometheus' own tests of conflicting prefixed labels expect.
        let cases: [(&[&str], &[&str], &str); 5] = [
            (&["foo"], &["foo"], "exported_foo=e:foo foo=t:foo "),
            (&["exported_foo"], &["foo"], "exported_foo=e:exported_foo foo=t:foo "),
            (
                &["exported_foo", "foo"],
                &["foo"],
                "exported_exported_foo=e:foo exported_foo=e:exported_foo foo=t:foo ",
            ),
            (
                &["foo"],
                &["foo", "exported_foo"],
                "exported_exported_foo=e:foo exported_foo=t:exported_foo foo=t:foo ",
            ),
            (
                &["exported_foo", "exported_exported_foo", "foo"],
                &["foo", "exported_foo"],
                "exported_exported_exported_exported_foo=e:exported_foo exported_exported_exported_foo=e:foo \
                 exported_exported_foo=e:exported_exported_foo exported_foo=t:exported_foo foo=t:foo ",
            ),
        ];
        for (exposed, target, expected) in cases {
            let labels = |names: &[&str], from: &str| -> Vec<(String, String)> {
                names.iter().map(|name| ((*name).to_owned(), format!("{from}:{name}"))).collect()
            };
            let (exposed, target) = (labels(exposed, "e"), labels(target, "t"));
            let exposed: Vec<_> = exposed.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            let target: Vec<_> = target.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
            assert_eq!(merged(&exposed, &target, false), expected);
        }
    }

    fn validate(labels: &[(&str, &str)], rules: &Rules) -> Result<(), SeriesError> {
        let mut buffer = LabelBuffer::default();
        labels.iter().for_each(|(name, value)| buffer.push(name, value));
        buffer.sort().unwrap();
        check(&buffer, rules)
    }

    #[test]
    fn names_are_validated_by_scheme() {
        let legacy = Rules::default();
        let utf8 = Rules { name_validation: NameValidation::Utf8, ..Rules::default() };
        type Pairs<'a> = &'a [(&'a str, &'a str)];
        let cases: [(Pairs<'_>, bool, bool); 7] = [
            (&[("__name__", "a:b_1"), ("l_1", "ü")], true, true),
            (&[("__name__", "a.b")], false, true),
            (&[("__name__", "  a")], false, true),
            (&[("__name__", "1a")], false, true),
            (&[("__name__", "a"), ("l:m", "x")], false, true),
            (&[("__name__", "a"), ("1", "x")], false, true),
            (&[("__name__", "a"), ("", "x")], false, false),
        ];
        for (labels, in_legacy, in_utf8) in cases {
            assert_eq!(validate(labels, &legacy).is_ok(), in_legacy, "{labels:?}");
            assert_eq!(validate(labels, &utf8).is_ok(), in_utf8, "{labels:?}");
        }
        assert_eq!(validate(&[("l", "x")], &utf8), Err(SeriesError::NoName));
    }

    #[test]
    fn label_limits_apply_to_merged_labels() {
        let labels = [("__name__", "metric"), ("name", "value")];
        let rules = |labels, name, value| Rules {
            label_limit: labels,
            label_name_length_limit: name,
            label_value_length_limit: value,
            ..Rules::default()
        };
        assert_eq!(validate(&labels, &rules(2, 8, 6)), Ok(()));
        let text = |rules| validate(&labels, &rules).unwrap_err().to_string();
        assert_eq!(
            text(rules(1, 0, 0)),
            "label_limit exceeded (metric: metric, number of labels: 2, limit: 1)"
        );
        assert_eq!(
            text(rules(0, 7, 0)),
            "label_name_length_limit exceeded (metric: metric, label name: __name__, length: 8, limit: 7)"
        );
        assert_eq!(
            text(rules(0, 0, 5)),
            "label_value_length_limit exceeded (metric: metric, label name: __name__, value: \"metric\", length: 6, limit: 5)"
        );
    }
}
