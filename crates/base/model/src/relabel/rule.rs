//! A compiled relabel rule and its application to a label set.

use std::sync::OnceLock;

use md5::{Digest, Md5};

use super::matcher::{self, GroupUse, Matcher};
use super::validate::{check, is_valid_label_name};
use super::{Action, Config, Error, NameScheme};
use crate::LabelsBuilder;
use crate::re2::Template;

/// The maximum number of labels that `labelmap` inserts one by one. An insertion takes linear time, so with
/// more copies the set is sorted once instead, at the cost of no longer sharing its base.
const MAX_INSERTED_COPIES: usize = 256;

/// A validated and compiled rule. Two rules are equal if their configurations are equal.
#[derive(Clone, Debug)]
pub struct Rule {
    config: Config,
    step: Step,
}

impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        self.config == other.config
    }
}

impl Eq for Rule {}

/// The compiled form of a rule's action.
#[derive(Clone, Debug)]
enum Step {
    Filter { pattern: Matcher, keep: bool },
    Compare { keep: bool },
    Replace(Box<Replace>),
    HashMod,
    LabelMap { pattern: Matcher, name: Template },
    FilterNames { pattern: Matcher, keep: bool },
    ChangeCase { map: fn(char) -> char },
}

#[derive(Clone, Debug)]
struct Replace {
    pattern: Matcher,
    target: Template,
    value: Template,
    names: NameScheme,
    /// The first invalid target name that the rule produced.
    rejected: OnceLock<Box<str>>,
}

/// Returns whether a rule with these templates reads capture groups.
fn group_use(templates: &[&Template]) -> GroupUse {
    if templates.iter().any(|template| template.needs_groups()) { GroupUse::Read } else { GroupUse::Ignored }
}

impl Rule {
    /// Validates and compiles a rule. `names` determines which target names `replace` may write.
    ///
    /// # Errors
    /// Returns Alloy's error for an invalid rule.
    pub fn new(config: Config, names: NameScheme) -> Result<Self, Error> {
        let regex = matcher::translate(&config.regex)?;
        check(&config, names)?;
        let step = match config.action {
            Action::Keep | Action::Drop => Step::Filter {
                pattern: Matcher::new(&regex, GroupUse::Ignored)?,
                keep: config.action == Action::Keep,
            },
            Action::LabelKeep | Action::LabelDrop => Step::FilterNames {
                pattern: Matcher::new(&regex, GroupUse::Ignored)?,
                keep: config.action == Action::LabelKeep,
            },
            Action::KeepEqual | Action::DropEqual => {
                Step::Compare { keep: config.action == Action::KeepEqual }
            }
            Action::HashMod => Step::HashMod,
            Action::Lowercase => Step::ChangeCase { map: to_lower },
            Action::Uppercase => Step::ChangeCase { map: to_upper },
            Action::LabelMap => {
                let name = Template::new(&config.replacement, &regex.group_names);
                Step::LabelMap { pattern: Matcher::new(&regex, group_use(&[&name]))?, name }
            }
            Action::Replace => {
                let target = Template::new(&config.target_label, &regex.group_names);
                let value = Template::new(&config.replacement, &regex.group_names);
                let pattern = Matcher::new(&regex, group_use(&[&target, &value]))?;
                Step::Replace(Box::new(Replace { pattern, target, value, names, rejected: OnceLock::new() }))
            }
        };
        Ok(Self { config, step })
    }

    /// The rule as it was configured.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the first label name that the rule skipped as invalid. Empty names are excluded, because an
    /// unmatched group means that there is nothing to write.
    #[must_use]
    pub fn rejected_name(&self) -> Option<&str> {
        if let Step::Replace(replace) = &self.step {
            replace.rejected.get().map(|name| &**name)
        } else {
            None
        }
    }

    /// Returns whether the rule can drop a set.
    pub(super) fn is_filter(&self) -> bool {
        matches!(self.step, Step::Filter { .. } | Step::Compare { .. })
    }

    /// Applies the rule. Returns false if it drops the set.
    #[must_use]
    pub fn apply(&self, labels: &mut LabelsBuilder) -> bool {
        let config = &self.config;
        match &self.step {
            Step::Filter { pattern, keep } => {
                return self.with_source(labels, |source| pattern.is_match(source)) == *keep;
            }
            Step::Compare { keep } => {
                let other = labels.get(&config.target_label).unwrap_or_default();
                return self.with_source(labels, |source| source == other) == *keep;
            }
            Step::FilterNames { pattern, keep } => labels.retain(|name, _| pattern.is_match(name) == *keep),
            Step::Replace(replace) => {
                if let Some((target, value)) = self.with_source(labels, |source| replace.evaluate(source)) {
                    labels.set(&target, &value);
                }
            }
            Step::LabelMap { pattern, name } => map_names(labels, pattern, name),
            Step::HashMod => {
                let hash = self.with_source(labels, hash) % config.modulus.max(1); // never 0, see `check`
                labels.set(&config.target_label, &hash.to_string());
            }
            Step::ChangeCase { map } => {
                let value: String = self.with_source(labels, |source| source.chars().map(map).collect());
                labels.set(&config.target_label, &value);
            }
        }
        true
    }

    /// Calls `f` with the joined values of the source labels. This allocates only if there are several
    /// labels.
    fn with_source<R>(&self, labels: &LabelsBuilder, f: impl FnOnce(&str) -> R) -> R {
        let value = |name: &String| labels.get(name).unwrap_or_default();
        match &self.config.source_labels[..] {
            [] => f(""),
            [one] => f(value(one)),
            [first, others @ ..] => {
                let mut joined = value(first).to_owned();
                for name in others {
                    joined.push_str(&self.config.separator);
                    joined.push_str(value(name));
                }
                f(&joined)
            }
        }
    }
}

impl Replace {
    /// Returns the label to write, or `None` if the source does not match or the target name is invalid.
    fn evaluate(&self, source: &str) -> Option<(String, String)> {
        let groups = self.pattern.groups(source)?;
        let (mut target, mut value) = (String::new(), String::new());
        self.target.expand(&mut target, |group| groups.get(group));
        if !is_valid_label_name(&target, self.names) {
            if !target.is_empty() {
                self.rejected.get_or_init(|| target.into());
            }
            return None;
        }
        self.value.expand(&mut value, |group| groups.get(group));
        Some((target, value))
    }
}

/// Copies labels to the names that `template` expands to.
///
/// All names are computed before the first copy, so copies are not mapped again. If two labels map to one
/// name, the later one in name order wins. Empty names are skipped.
fn map_names(labels: &mut LabelsBuilder, pattern: &Matcher, template: &Template) {
    let copies: Vec<(String, String)> = labels
        .iter()
        .filter_map(|(name, value)| Some((replace_match(name, pattern, template)?, value.to_owned())))
        .filter(|(name, _)| !name.is_empty())
        .collect();
    if copies.len() > MAX_INSERTED_COPIES {
        let copies = copies.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        // Of duplicate names, the last one wins.
        *labels = labels.iter().chain(copies).collect();
        return;
    }
    for (name, value) in copies {
        labels.set(&name, &value);
    }
}

/// Returns `text` with the match replaced. The match is the whole text unless the pattern has unbalanced
/// parentheses that pair with those of the anchoring group (`a)|(?:b`). The unmatched text is then kept, as
/// in Go.
fn replace_match(text: &str, pattern: &Matcher, template: &Template) -> Option<String> {
    let groups = pattern.groups(text)?;
    let found = groups.range();
    let mut out = text[..found.start].to_owned();
    template.expand(&mut out, |group| groups.get(group));
    out.push_str(&text[found.end..]);
    Some(out)
}

/// Returns the last eight bytes of the MD5 sum as a big-endian integer, as Prometheus does.
fn hash(source: &str) -> u64 {
    let sum: [u8; 16] = Md5::digest(source.as_bytes()).into();
    sum[8..].iter().fold(0, |value, byte| value << 8 | u64::from(*byte))
}

/// Lowercases like Go's `strings.ToLower`, which uses only single-character mappings.
fn to_lower(c: char) -> char {
    match c {
        '\u{130}' => 'i',
        c => single_char_or(c.to_lowercase(), c),
    }
}

/// Uppercases like Go's `strings.ToUpper`. Greek letters with iota subscript have a single-character mapping,
/// where Rust returns two characters.
fn to_upper(c: char) -> char {
    let shift = match c {
        '\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}' => 8,
        '\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}' => 9,
        _ => return single_char_or(c.to_uppercase(), c),
    };
    char::from_u32(u32::from(c) + shift).unwrap_or(c)
}

fn single_char_or(mut mapped: impl ExactSizeIterator<Item = char>, c: char) -> char {
    if mapped.len() == 1 { mapped.next().unwrap_or(c) } else { c }
}
