//! Parses target groups in the format of Prometheus file and HTTP discovery: `[{"targets": ["host:port"],
//! "labels": {"name": "value"}}]`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use component::Target;
use model::Labels;
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, Visitor};

/// The groups as written. Go's decoders accept null for the list and for each group.
pub(crate) type RawGroups = Option<Vec<Option<Group>>>;

/// A target group. A null string is empty, and an empty label is treated as absent.
#[derive(Default)]
pub(crate) struct Group {
    targets: Vec<Option<String>>,
    labels: Labels,
    has_empty_name: bool,
}

impl Group {
    /// Checks the item of the list with the 1-based `number`.
    pub(crate) fn validate(group: Option<Self>, number: usize) -> Result<Self, String> {
        match group {
            None => {
                Err(format!("item {number} of the list is null; replace it with a target group or remove it"))
            }
            Some(group) if group.has_empty_name => Err("\"\" is not a valid label name".to_owned()),
            Some(group) => Ok(group),
        }
    }

    pub(crate) fn target_count(&self) -> usize {
        self.targets.len()
    }

    /// Returns the total length of the label values. Groups share the storage of the names.
    pub(crate) fn value_bytes(&self) -> usize {
        self.labels.iter().map(|(_, value)| value.len()).sum()
    }

    /// Appends the targets, which share the group's labels.
    pub(crate) fn append_targets(&self, (meta_name, meta_value): (&str, &str), targets: &mut Vec<Target>) {
        targets.extend(self.targets.iter().map(|address| {
            let mut labels = self.labels.to_builder();
            labels.set(meta_name, meta_value).set("__address__", address.as_deref().unwrap_or_default());
            Target(labels.build())
        }));
    }
}

/// The keys of a group. They are case-insensitive, as in Go's JSON decoder.
const KEYS: &[&str] = &["targets", "labels"];

impl<'de> Deserialize<'de> for Group {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(GroupVisitor)
    }
}

struct GroupVisitor;

impl<'de> Visitor<'de> for GroupVisitor {
    type Value = Group;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a group with targets and labels")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Group, A::Error> {
        let mut group = Group::default();
        while let Some(key) = map.next_key::<String>()? {
            match key.to_ascii_lowercase().as_str() {
                "targets" => group.targets = map.next_value::<Option<_>>()?.unwrap_or_default(),
                "labels" => {
                    let labels: BTreeMap<String, Option<String>> =
                        map.next_value::<Option<_>>()?.unwrap_or_default();
                    group.has_empty_name = labels.contains_key("");
                    group.labels =
                        labels.into_iter().map(|(name, value)| (name, value.unwrap_or_default())).collect();
                }
                _ => return Err(A::Error::unknown_field(&key, KEYS)),
            }
        }
        Ok(group)
    }
}

/// Parses JSON. Each target gets the label `meta` in addition to those of its group.
///
/// # Errors
/// Returns the location and cause of the error.
pub fn from_json(text: &[u8], meta: (&str, &str)) -> Result<Vec<Target>, String> {
    targets(serde_json::from_str(&decoded(text)?).map_err(|error| error.to_string())?, meta)
}

/// Parses the first YAML document. Each target gets the label `meta` in addition to those of its group.
///
/// # Errors
/// Returns the location and cause of the error.
pub fn from_yaml(text: &[u8], meta: (&str, &str)) -> Result<Vec<Target>, String> {
    targets(syntax::from_yaml(&decoded(text)?)?, meta)
}

fn decoded(text: &[u8]) -> Result<Cow<'_, str>, String> {
    syntax::decode_text(text).map_err(|error| error.to_string())
}

fn targets(groups: RawGroups, meta: (&str, &str)) -> Result<Vec<Target>, String> {
    let mut targets = Vec::new();
    for (index, group) in groups.unwrap_or_default().into_iter().enumerate() {
        Group::validate(group, index + 1)?.append_targets(meta, &mut targets);
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    const META: (&str, &str) = ("__meta_x", "y");

    fn rendered(targets: Result<Vec<Target>, String>) -> Vec<String> {
        targets.unwrap().iter().map(|target| target.0.to_string()).collect()
    }

    #[test]
    fn groups_become_ordered_targets_with_labels() {
        let expected = [
            r#"{__address__="a:1", __meta_x="y", env="prod"}"#,
            r#"{__address__="b:1", __meta_x="y", env="prod"}"#,
            r#"{__address__="c:1", __meta_x="y"}"#,
        ];
        let json = br#"[{"targets":["a:1","b:1"],"labels":{"env":"prod","__meta_x":"not mine"}},{"targets":["c:1"]}]"#;
        assert_eq!(rendered(from_json(json, META)), expected);
        let yaml = "- targets: [a:1, \"b:1\"]\n  labels:\n    env: prod\n- targets: ['c:1']\n";
        assert_eq!(rendered(from_yaml(yaml.as_bytes(), META)), expected);
    }

    #[test]
    fn target_address_overrides_address_label() {
        let json = br#"[{"targets":["a:1"],"labels":{"__address__":"label:1"}}]"#;
        assert_eq!(rendered(from_json(json, META)), [r#"{__address__="a:1", __meta_x="y"}"#]);
    }

    #[test]
    fn null_label_is_absent_and_null_address_is_empty() {
        let expected = [r#"{__address__="a:1", __meta_x="y", site="s"}"#, r#"{__meta_x="y", site="s"}"#];
        assert_eq!(
            rendered(from_json(br#"[{"targets":["a:1", null],"labels":{"site":"s","rack":null}}]"#, META)),
            expected
        );
        let yaml = "- targets: [a:1, ~]\n  labels:\n    site: s\n    rack:\n    row: null\n";
        assert_eq!(rendered(from_yaml(yaml.as_bytes(), META)), expected);
    }

    #[test]
    fn keys_are_case_insensitive_but_labels_are_not() {
        let expected = [r#"{Rack="1", __address__="a:1", __meta_x="y"}"#];
        assert_eq!(rendered(from_json(br#"[{"TARGETS":["a:1"],"Labels":{"Rack":"1"}}]"#, META)), expected);
        assert_eq!(rendered(from_yaml(b"- Targets: [a:1]\n  LABELS: {Rack: 1}\n", META)), expected);
    }

    #[test]
    fn only_first_yaml_document_is_used() {
        for yaml in [
            "- targets: [a:1]\n---\n- targets: [b:1]\n",
            "---\n- targets: [a:1]\n...\n",
            "%YAML 1.1\n---\n- targets: [a:1]\n---\n- [\n",
        ] {
            assert_eq!(
                rendered(from_yaml(yaml.as_bytes(), META)),
                [r#"{__address__="a:1", __meta_x="y"}"#],
                "{yaml:?}"
            );
        }
    }

    #[test]
    fn windows_encodings_and_line_endings_are_accepted() {
        let yaml = "- targets: ['a:1']\n  labels:\n    site: s\n";
        let json = "[{\"targets\": [\"a:1\"],\n\"labels\": {\"site\": \"s\"}}]\n";
        let expected = [r#"{__address__="a:1", __meta_x="y", site="s"}"#];
        let utf16 = |text: &str| {
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()
        };
        for line_end in ["\r\n", "\r"] {
            let yaml = yaml.replace('\n', line_end);
            let json = json.replace('\n', line_end);
            assert_eq!(rendered(from_yaml(format!("\u{feff}{yaml}").as_bytes(), META)), expected);
            assert_eq!(rendered(from_json(format!("\u{feff}{json}").as_bytes(), META)), expected);
            assert_eq!(rendered(from_yaml(&utf16(&yaml), META)), expected);
            assert_eq!(rendered(from_json(&utf16(&json), META)), expected);
        }
    }

    #[test]
    fn yaml_anchors_are_resolved() {
        let yaml =
            "- targets: [a:1]\n  labels: &l {r: x}\n- targets: [b:1]\n  labels:\n    <<: *l\n    s: y\n";
        assert_eq!(
            rendered(from_yaml(yaml.as_bytes(), META))[1],
            r#"{__address__="b:1", __meta_x="y", r="x", s="y"}"#
        );
    }

    #[test]
    fn errors_refer_to_file_position() {
        let error = |yaml: &str| from_yaml(yaml.as_bytes(), META).unwrap_err();
        assert_eq!(
            error("- targets: [a]\n  labels: {r: 1, r: 2}\n"),
            "line 2, column 18: duplicate key r; remove one of them"
        );
        assert!(error("- target: [a]\n").contains("target"), "{}", error("- target: [a]\n"));
        for yaml in [
            "- targets: a",
            "a: b",
            "- targets: [a]\n  labels: [r]",
            "- targets: [{{ x }}]",
            "- targets:\n\t- a",
        ] {
            let error = error(yaml);
            assert!(
                error.contains("line ") && !error.contains("Option") && !error.contains('\n'),
                "{yaml:?}: {error}"
            );
        }
    }

    #[test]
    fn null_and_empty_input_yield_no_targets() {
        for json in ["null", "[]", "[{}]", r#"[{"targets":null,"labels":null}]"#] {
            assert!(rendered(from_json(json.as_bytes(), META)).is_empty(), "{json}");
        }
        for yaml in ["", "\n", "[]", "null", "- targets: []"] {
            assert!(rendered(from_yaml(yaml.as_bytes(), META)).is_empty(), "{yaml:?}");
        }
    }

    #[test]
    fn yaml_scalars_keep_their_spelling() {
        let yaml = "- targets: [a:1]\n  labels: {shard: 1, ratio: 1.0, on: yes, flag: true, zero: 007}\n";
        assert_eq!(
            rendered(from_yaml(yaml.as_bytes(), META)),
            [
                r#"{__address__="a:1", __meta_x="y", flag="true", on="yes", ratio="1.0", shard="1", zero="007"}"#
            ]
        );
    }

    #[test]
    fn invalid_group_list_is_rejected() {
        for json in [
            "",
            "{}",
            "[null]",
            r#"[{"targets":"a"}]"#,
            r#"[{"target":["a"]}]"#,
            r#"[{"labels":{"a":1}}]"#,
            "[] x",
            r#"[{"labels":{"":"x"}}]"#,
        ] {
            assert!(from_json(json.as_bytes(), META).is_err(), "{json}");
        }
        for yaml in
            ["a: b", "- null", "- target: [a]", "- targets: a", "\t- x", "- targets: [a]\n  targets: [b]"]
        {
            assert!(from_yaml(yaml.as_bytes(), META).is_err(), "{yaml}");
        }
    }
}
