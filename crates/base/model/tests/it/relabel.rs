//! Table-driven relabeling tests: the effect of Prometheus rules on label sets, and the rules that Alloy
//! rejects.

use model::relabel::{Action, Config, NameScheme, Rules};
use model::{Labels, LabelsBuilder};

type Pairs<'a> = &'a [(&'a str, &'a str)];

/// A rule from `key = value` pairs; several source labels are separated by commas.
fn rule(fields: Pairs) -> Config {
    let mut config = Config::default();
    for (key, value) in fields {
        match *key {
            "source" => config.source_labels = value.split(',').map(str::to_owned).collect(),
            "separator" => config.separator = (*value).into(),
            "regex" => config.regex = (*value).into(),
            "modulus" => config.modulus = value.parse().unwrap(),
            "target" => config.target_label = (*value).into(),
            "replacement" => config.replacement = (*value).into(),
            "action" => config.action = value.parse().unwrap(),
            other => panic!("{other}"),
        }
    }
    config
}

fn relabel(labels: Pairs, rules: &[Pairs], names: NameScheme) -> Option<Labels> {
    let rules = Rules::with_names(rules.iter().map(|fields| rule(fields)).collect(), names).unwrap();
    let mut builder: LabelsBuilder = labels.iter().copied().collect();
    rules.apply(&mut builder).then(|| builder.build())
}

struct Case {
    description: &'static str,
    labels: Pairs<'static>,
    rules: &'static [Pairs<'static>],
    /// The expected changes to `labels`, where an empty value means removal. `None` if the set is dropped.
    changes: Option<Pairs<'static>>,
}

const ABC: Pairs = &[("a", "foo"), ("b", "bar"), ("c", "baz")];
const PORTS: Pairs = &[("__tmp_port", "1234"), ("__port1", "1234"), ("__port2", "5678")];
const THREE_PARTS: &str = "some-([^-]+)-([^,]+)";

#[rustfmt::skip]
const CASES: &[Case] = &[
    Case { description: "replace inserts a group twice", labels: ABC,
        rules: &[&[("source", "a"), ("regex", "f(.*)"), ("target", "d"), ("replacement", "ch${1}-ch${1}")]],
        changes: Some(&[("d", "choo-choo")]) },
    Case { description: "sources are joined, and a later rule sees what an earlier one wrote", labels: ABC,
        rules: &[&[("source", "a,b"), ("regex", "f(.*);(.*)r"), ("target", "a"), ("replacement", "b${1}${2}m")],
                 &[("source", "c,a"), ("regex", "(b).*b(.*)ba(.*)"), ("target", "d"), ("replacement", "$1$2$2$3")]],
        changes: Some(&[("a", "boobam"), ("d", "boooom")]) },
    Case { description: "a drop ends the chain", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("regex", ".*o.*"), ("action", "drop")], &[("source", "a"), ("target", "d"), ("replacement", "x")]],
        changes: None },
    Case { description: "drop drops what matches", labels: ABC, rules: &[&[("source", "a"), ("regex", ".*o.*"), ("action", "drop")]], changes: None },
    Case { description: "a group in the middle is captured", labels: &[("a", "abc")],
        rules: &[&[("source", "a"), ("regex", ".*(b).*"), ("target", "d")]], changes: Some(&[("d", "b")]) },
    Case { description: "drop keeps what does not match", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("regex", "no-match"), ("action", "drop")]], changes: Some(&[]) },
    Case { description: "the pattern must match the whole value", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("regex", "f|o"), ("action", "drop")]], changes: Some(&[]) },
    Case { description: "keep drops what does not match", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("regex", "no-match"), ("action", "keep")]], changes: None },
    Case { description: "keep keeps what matches", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("regex", "f.*"), ("action", "keep")]], changes: Some(&[]) },
    Case { description: "without a match nothing is replaced", labels: &[("a", "boo")],
        rules: &[&[("source", "a"), ("regex", "f"), ("target", "b"), ("replacement", "bar")]], changes: Some(&[]) },
    Case { description: "hashmod is the MD5 sum's last eight bytes", labels: ABC,
        rules: &[&[("source", "c"), ("target", "d"), ("action", "hashmod"), ("modulus", "1000")]], changes: Some(&[("d", "976")]) },
    Case { description: "hashmod hashes newlines too", labels: &[("a", "foo\nbar")],
        rules: &[&[("source", "a"), ("target", "b"), ("action", "hashmod"), ("modulus", "1000")]], changes: Some(&[("b", "734")]) },
    Case { description: "labelmap copies to new names", labels: &[("a", "foo"), ("b1", "bar"), ("b2", "baz")],
        rules: &[&[("regex", "(b.*)"), ("replacement", "bar_${1}"), ("action", "labelmap")]],
        changes: Some(&[("bar_b1", "bar"), ("bar_b2", "baz")]) },
    Case { description: "labelmap strips prefixes",
        labels: &[("a", "foo"), ("__meta_my_bar", "aaa"), ("__meta_my_baz", "bbb"), ("__meta_other", "ccc")],
        rules: &[&[("regex", "__meta_(my.*)"), ("replacement", "${1}"), ("action", "labelmap")]],
        changes: Some(&[("my_bar", "aaa"), ("my_baz", "bbb")]) },
    Case { description: "the target's name may come from a group", labels: &[("a", "some-name-value")],
        rules: &[&[("source", "a"), ("regex", THREE_PARTS), ("replacement", "${2}"), ("target", "${1}")]],
        changes: Some(&[("name", "value")]) },
    Case { description: "a nonexistent group yields an empty value, which removes the label", labels: &[("a", "some-name-value"), ("name", "old")],
        rules: &[&[("source", "a"), ("regex", THREE_PARTS), ("replacement", "${3}"), ("target", "${1}")]],
        changes: Some(&[("name", "")]) },
    Case { description: "an empty target name does nothing", labels: &[("a", "some-name-0")],
        rules: &[&[("source", "a"), ("regex", THREE_PARTS), ("replacement", "${1}"), ("target", "${3}")],
                 &[("source", "a"), ("regex", "some-([^-]+)(-[^,]+)"), ("replacement", "${1}"), ("target", "${3}")]],
        changes: Some(&[]) },
    Case { description: "tags in one label become labels", labels: &[("__meta_sd_tags", "path:/secret,job:some-job,label:foo=bar")],
        rules: &[&[("source", "__meta_sd_tags"), ("regex", "(?:.+,|^)path:(/[^,]+).*"), ("replacement", "${1}"), ("target", "__metrics_path__")],
                 &[("source", "__meta_sd_tags"), ("regex", "(?:.+,|^)job:([^,]+).*"), ("replacement", "${1}"), ("target", "job")],
                 &[("source", "__meta_sd_tags"), ("regex", "(?:.+,|^)label:([^=]+)=([^,]+).*"), ("replacement", "${2}"), ("target", "${1}")]],
        changes: Some(&[("__metrics_path__", "/secret"), ("job", "some-job"), ("foo", "bar")]) },
    Case { description: "a dropped label can be set again, and explicit anchors are allowed",
        labels: &[("__meta_port_name", "foo"), ("__meta_metrics_port", "9091")],
        rules: &[&[("regex", "^__meta_port_name$"), ("action", "labeldrop")],
                 &[("source", "__meta_metrics_port"), ("regex", "(.+)"), ("replacement", "metrics"), ("target", "__meta_port_name")],
                 &[("source", "__meta_port_name"), ("regex", "^metrics$"), ("action", "keep")]],
        changes: Some(&[("__meta_port_name", "metrics")]) },
    Case { description: "labelkeep keeps only matching names", labels: &[("a", "foo"), ("b1", "bar"), ("b2", "baz")],
        rules: &[&[("regex", "(b.*)"), ("action", "labelkeep")]], changes: Some(&[("a", "")]) },
    Case { description: "labeldrop removes matching names", labels: &[("a", "foo"), ("b1", "bar"), ("b2", "baz")],
        rules: &[&[("regex", "(b.*)"), ("action", "labeldrop")]], changes: Some(&[("b1", ""), ("b2", "")]) },
    Case { description: "upper and lower case", labels: &[("foo", "bAr123Foo")],
        rules: &[&[("source", "foo"), ("action", "uppercase"), ("target", "up")], &[("source", "foo"), ("action", "lowercase"), ("target", "low")]],
        changes: Some(&[("up", "BAR123FOO"), ("low", "bar123foo")]) },
    Case { description: "keepequal keeps equals", labels: PORTS,
        rules: &[&[("source", "__tmp_port"), ("action", "keepequal"), ("target", "__port1")]], changes: Some(&[]) },
    Case { description: "dropequal drops equals", labels: PORTS,
        rules: &[&[("source", "__tmp_port"), ("action", "dropequal"), ("target", "__port1")]], changes: None },
    Case { description: "dropequal keeps others", labels: PORTS,
        rules: &[&[("source", "__tmp_port"), ("action", "dropequal"), ("target", "__port2")]], changes: Some(&[]) },
    Case { description: "keepequal drops others", labels: PORTS,
        rules: &[&[("source", "__tmp_port"), ("action", "keepequal"), ("target", "__port2")]], changes: None },
    Case { description: "a dot matches newlines, and an unknown group is empty", labels: &[("a", "line1\nline2")],
        rules: &[&[("source", "a"), ("regex", "line1.*line2"), ("target", "d"), ("replacement", "match${1}")]], changes: Some(&[("d", "match")]) },
    Case { description: "sources may have UTF-8 names", labels: &[("utf-8.label", "line1\nline2")],
        rules: &[&[("source", "utf-8.label"), ("regex", "line1.*line2"), ("target", "d"), ("replacement", "match${1}")]],
        changes: Some(&[("d", "match")]) },
    Case { description: "targets may have UTF-8 names", labels: &[("a", "x")],
        rules: &[&[("source", "a"), ("target", "utf-8.label"), ("replacement", "match")]], changes: Some(&[("utf-8.label", "match")]) },
    Case { description: "groups may make UTF-8 target names", labels: &[("a", "utf-8.label")],
        rules: &[&[("source", "a"), ("target", "${1}"), ("replacement", "match")]], changes: Some(&[("utf-8.label", "match")]) },
    Case { description: "groups are found by number and by name, in target and value", labels: &[("a", "line1\nline2")],
        rules: &[&[("source", "a"), ("regex", "(line1).*(?<second>line2)"), ("target", "l1_${1}"), ("replacement", "v_${second}")],
                 &[("source", "a"), ("regex", "(line1).*(?P<second>line2)"), ("target", "l2_$1"), ("replacement", "v_$second")]],
        changes: Some(&[("l1_line1", "v_line2"), ("l2_line1", "v_line2")]) },
    Case { description: "a suffix matches", labels: &[("__name__", "http_requests_total")],
        rules: &[&[("source", "__name__"), ("regex", ".*_total$"), ("target", "__type__"), ("replacement", "counter")]],
        changes: Some(&[("__type__", "counter")]) },
    Case { description: "without sources a constant is set", labels: ABC, rules: &[&[("target", "cluster"), ("replacement", "dev")]],
        changes: Some(&[("cluster", "dev")]) },
    Case { description: "an empty replacement removes", labels: ABC, rules: &[&[("target", "b"), ("replacement", "")]], changes: Some(&[("b", "")]) },
    // Cases beyond those that Prometheus tests:
    Case { description: "missing sources count as empty", labels: &[("a", "x")],
        rules: &[&[("source", "nope,a,nope"), ("target", "j"), ("separator", "/")]], changes: Some(&[("j", "/x/")]) },
    Case { description: "an empty pattern matches a missing label", labels: ABC, rules: &[&[("source", "nope"), ("regex", ""), ("action", "drop")]],
        changes: None },
    Case { description: "an empty pattern does not match a present label", labels: ABC, rules: &[&[("source", "a"), ("regex", ""), ("action", "drop")]],
        changes: Some(&[]) },
    Case { description: "an address gets another port", labels: &[("__address__", "10.0.0.1:80"), ("port", "9100")],
        rules: &[&[("source", "__address__,port"), ("regex", r"([^:]+)(?::\d+)?;(\d+)"), ("target", "__address__"), ("replacement", "$1:$2")]],
        changes: Some(&[("__address__", "10.0.0.1:9100")]) },
    Case { description: "labelmap does not copy its copies", labels: &[("a", "1"), ("aa", "2")],
        rules: &[&[("regex", "(a+)"), ("replacement", "a$1"), ("action", "labelmap")]], changes: Some(&[("aa", "1"), ("aaa", "2")]) },
    Case { description: "if labelmap maps two labels to one name, the later in name order wins", labels: &[("a_x", "1"), ("b_x", "2")],
        rules: &[&[("regex", "._(x)"), ("action", "labelmap")]], changes: Some(&[("x", "2")]) },
    Case { description: "labelmap skips empty names", labels: &[("a", "1")],
        rules: &[&[("regex", "(a)"), ("replacement", "$2"), ("action", "labelmap")]], changes: Some(&[]) },
    Case { description: "keepequal compares the joined sources", labels: &[("a", "x"), ("b", "y"), ("ab", "x;y")],
        rules: &[&[("source", "a,b"), ("target", "ab"), ("action", "keepequal")]], changes: Some(&[]) },
    Case { description: "a missing label equals an empty one", labels: &[("a", "x")],
        rules: &[&[("source", "b"), ("target", "c"), ("action", "dropequal")]], changes: None },
    Case { description: "lowercase of a missing label removes the target", labels: &[("a", "x")],
        rules: &[&[("source", "b"), ("target", "a"), ("action", "lowercase")]], changes: Some(&[("a", "")]) },
    Case { description: "case is changed character by character", labels: &[("a", "Straße İ")],
        rules: &[&[("source", "a"), ("target", "up"), ("action", "uppercase")], &[("source", "a"), ("target", "low"), ("action", "lowercase")]],
        changes: Some(&[("up", "STRAßE İ"), ("low", "straße i")]) },
    Case { description: "a modulus of the full range works", labels: &[("a", "foo")],
        rules: &[&[("source", "a"), ("target", "h"), ("action", "hashmod"), ("modulus", "18446744073709551615")]],
        changes: Some(&[("h", "17145033699835028696")]) },
];

#[test]
fn relabeling_matches_prometheus() {
    for case in CASES {
        let expected =
            case.changes.map(|changes| case.labels.iter().chain(changes).copied().collect::<Labels>());
        assert_eq!(relabel(case.labels, case.rules, NameScheme::Utf8), expected, "{}", case.description);
    }
}

#[test]
fn legacy_scheme_skips_non_legacy_target_names() {
    let rules: &[Pairs] = &[
        &[("target", "utf-8.label"), ("replacement", "x")],
        &[("source", "a"), ("target", "$1"), ("replacement", "y")],
        &[("target", "plain"), ("replacement", "z")],
    ];
    let expected: Labels = [("a", "not.legacy"), ("plain", "z")].into_iter().collect();
    assert_eq!(relabel(&[("a", "not.legacy")], rules, NameScheme::Legacy), Some(expected));
}

#[test]
fn invalid_rules_are_rejected_with_alloy_messages() {
    #[rustfmt::skip]
    let rejected: &[(Pairs, &str)] = &[
        (&[], "relabel configuration for replace action requires 'target_label' value"),
        (&[("action", "lowercase")], "relabel configuration for lowercase action requires 'target_label' value"),
        (&[("action", "hashmod"), ("modulus", "1")], "relabel configuration for hashmod action requires 'target_label' value"),
        (&[("action", "hashmod"), ("target", "a")], "relabel configuration for hashmod requires non-zero modulus"),
        (&[("source", "a"), ("target", "0${3}")], "\"0${3}\" is invalid 'target_label' for replace action"),
        (&[("source", "a"), ("target", "-${3}")], "\"-${3}\" is invalid 'target_label' for replace action"),
        (&[("source", "a"), ("target", "utf-8.label${1}")], "\"utf-8.label${1}\" is invalid 'target_label' for replace action"),
        (&[("action", "labelmap"), ("replacement", "-$1")], "\"-$1\" is invalid 'replacement' for labelmap action"),
        (&[("action", "labelmap"), ("replacement", "")], "\"\" is invalid 'replacement' for labelmap action"),
        (&[("action", "uppercase"), ("target", "a"), ("replacement", "x")], "'replacement' can not be set for uppercase action"),
        (&[("action", "keepequal"), ("target", "a"), ("replacement", "x")], "'replacement' can not be set for keepequal action"),
        (&[("action", "keepequal"), ("target", "a"), ("regex", "x")], "keepequal action requires only 'source_labels' and 'target_label', and no other fields"),
        (&[("action", "dropequal"), ("target", "a"), ("separator", ",")], "dropequal action requires only 'source_labels' and 'target_label', and no other fields"),
        (&[("action", "labeldrop"), ("source", "a")], "labeldrop action requires only 'regex', and no other fields"),
        (&[("action", "labelkeep"), ("target", "a")], "labelkeep action requires only 'regex', and no other fields"),
        (&[("action", "keep"), ("regex", "a(")], "error parsing regexp: missing closing ): `^(?s:a()$`"),
    ];
    for (fields, message) in rejected {
        let configs = vec![Config { target_label: "x".into(), ..Config::default() }, rule(fields)];
        let error = Rules::with_names(configs, NameScheme::Legacy).unwrap_err();
        assert_eq!(error.to_string(), format!("rule 2: {message}"));
    }
}

#[test]
fn name_templates_may_produce_utf8_names() {
    let rules: &[Pairs] = &[
        &[("action", "labelmap"), ("regex", "(a)"), ("replacement", "k8s.$1")],
        &[("source", "a"), ("target", "by.${1}")],
    ];

    let expected: Labels = [("a", "x"), ("by.x", "x"), ("k8s.a", "x")].into_iter().collect();
    assert_eq!(relabel(&[("a", "x")], rules, NameScheme::Utf8), Some(expected));
}

#[test]
fn rules_valid_in_alloy_are_accepted() {
    let valid: &[Pairs] = &[
        &[("action", "lowercase"), ("target", "${3}")],
        &[("source", "a"), ("regex", THREE_PARTS), ("target", "${3}")],
        &[("action", "labelmap"), ("regex", "__meta_(strimzi_io_.+)")],
        &[("action", "labelmap"), ("regex", "__meta_(.+)"), ("replacement", "${1}")],
        &[("action", "keep"), ("modulus", "7"), ("target", "unused")],
    ];
    for fields in valid {
        assert!(Rules::new(vec![rule(fields)]).is_ok(), "{fields:?}");
    }
}

#[test]
fn action_names_round_trip_and_unknown_are_rejected() {
    for name in [
        "replace",
        "keep",
        "drop",
        "keepequal",
        "dropequal",
        "hashmod",
        "labelmap",
        "labeldrop",
        "labelkeep",
        "lowercase",
        "uppercase",
    ] {
        assert_eq!(name.parse::<Action>().unwrap().to_string(), name);
    }
    assert_eq!("Keep".parse::<Action>().unwrap_err().to_string(), "unrecognized action type \"Keep\"");
    assert_eq!("".parse::<Action>().unwrap_err().to_string(), "relabel action cannot be empty");
}

#[test]
fn equal_configurations_are_equal_rules() {
    let rules =
        |regex| Rules::new(vec![rule(&[("source", "a"), ("action", "keep"), ("regex", regex)])]).unwrap();
    assert_eq!(rules("x"), rules("x"));
    assert_ne!(rules("x"), rules("y"));
    assert_eq!(rules("x").configs().next().unwrap().regex, "x");
}

#[test]
fn invalid_label_name_is_skipped_and_recorded() {
    let configs =
        || vec![rule(&[("source", "a"), ("target", "b")]), rule(&[("source", "a"), ("target", "n_$1")])];
    let legacy = Rules::with_names(configs(), NameScheme::Legacy).unwrap();
    for (value, rejected, written) in
        [("x", None, 3), ("x-y", Some((2, "n_x-y")), 2), ("x", Some((2, "n_x-y")), 3)]
    {
        let mut labels: LabelsBuilder = [("a", value)].into_iter().collect();
        assert!(legacy.apply(&mut labels));
        assert_eq!((legacy.rejected_name(), labels.len()), (rejected, written));
    }
    let empty_target =
        Rules::new(vec![rule(&[("source", "a"), ("regex", "(y)?.*"), ("target", "${1}")])]).unwrap();
    assert!(
        empty_target.apply(&mut [("a", "x")].into_iter().collect()) && empty_target.rejected_name().is_none(),
        "an empty target name is not recorded"
    );
}

#[test]
fn labelmap_gives_the_same_result_for_few_and_many_labels() {
    let rules = Rules::new(vec![rule(&[("action", "labelmap"), ("regex", "[yz]_(.+)")])]).unwrap();
    for count in [3, 10_000] {
        // Both copies collide with an existing label, and the later one in name order wins.
        let with_values = |values: [&'static str; 3]| -> LabelsBuilder {
            let names = |index: usize| ["", "y_", "z_"].map(|prefix| format!("{prefix}a{index}"));
            (0..count).flat_map(|index| names(index).into_iter().zip(values)).collect()
        };
        let mut labels = with_values(["old", "y", "z"]);
        assert!(rules.apply(&mut labels));
        assert!(labels == with_values(["z", "y", "z"]), "{count} labels");
    }
}
