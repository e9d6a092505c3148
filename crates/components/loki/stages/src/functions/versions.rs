//! `semver` and `semverCompare`. They follow Masterminds/semver, whose constraints differ from Cargo's.

use std::cmp::Ordering;

use gotmpl::Value;

use super::Parameter::Typed;
use super::{Arguments, Dictionary, Function, Outcome, dictionary, display, exec_error, string};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["semver"], &[Typed], |a| to_value(&a.text(0))),
    (&["semverCompare"], &[Typed], |a| {
        let is_match = satisfies(&a.text(0), &version(&a.text(1))?);
        is_match.map(Value::Bool).ok_or_else(|| exec_error("improper constraint"))
    }),
];

/// The methods with an argument. The others are fields of the dictionary that represents a version.
pub(super) const METHODS: &[&str] =
    &["Compare", "LessThan", "LessThanEqual", "GreaterThan", "GreaterThanEqual", "Equal"];

/// The key that marks a dictionary as a version.
const MARKER: &str = "\0version";

/// Whether `x`, `X` and `*` may replace a number, as in a constraint.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wildcards {
    Allowed,
    Rejected,
}

struct Version {
    numbers: [u64; 3],
    /// How many of the numbers are specified, as opposed to missing or wildcards.
    precision: usize,
    prerelease: String,
    metadata: String,
}

impl Version {
    fn parse(input: &str, wildcards: Wildcards) -> Option<Self> {
        let input = input.strip_prefix('v').unwrap_or(input);
        let is_identifier = |part: &str| {
            !part.is_empty() && part.chars().all(|char| char.is_ascii_alphanumeric() || char == '-')
        };
        if !input.split(['.', '+']).all(|part| is_identifier(part) || part == "*") {
            return None;
        }
        let (input, metadata) = input.split_once('+').unwrap_or((input, ""));
        let (core, prerelease) = input.split_once('-').unwrap_or((input, ""));
        let (mut numbers, mut precision) = ([0_u64; 3], 0_usize);
        for part in core
            .split('.')
            .take_while(|part| wildcards == Wildcards::Rejected || !matches!(*part, "x" | "X" | "*"))
        {
            *numbers.get_mut(precision)? = part.parse().ok()?;
            precision += 1;
        }
        Some(Self { numbers, precision, prerelease: prerelease.to_owned(), metadata: metadata.to_owned() })
    }

    fn compare(&self, other: &Self) -> Ordering {
        // Numeric identifiers sort before the others, as `Ok` does before `Err`.
        let key = |version: &Self| {
            let identifiers: Vec<Result<u64, String>> = version
                .prerelease
                .split('.')
                .map(|part| part.parse::<u64>().map_err(|_| part.to_owned()))
                .collect();
            (version.numbers, version.prerelease.is_empty(), identifiers)
        };
        key(self).cmp(&key(other))
    }
}

fn version(input: &str) -> gotmpl::Result<Version> {
    Version::parse(input, Wildcards::Rejected).ok_or_else(|| exec_error("invalid semantic version"))
}

fn to_value(original: &str) -> Outcome {
    let Version { numbers: [major, minor, patch], prerelease, metadata, .. } = version(original)?;
    let suffix = original.find(['-', '+']).map_or("", |start| &original[start..]);
    let normalized = string(format!("{major}.{minor}.{patch}{suffix}"));
    dictionary([
        (MARKER, normalized.clone()),
        ("String", normalized),
        ("Original", string(original)),
        ("Major", Value::Uint(major)),
        ("Minor", Value::Uint(minor)),
        ("Patch", Value::Uint(patch)),
        ("Prerelease", string(prerelease)),
        ("Metadata", string(metadata)),
    ])
}

/// Returns the version that a dictionary represents, if any.
pub(super) fn version_text(fields: &Dictionary) -> Option<String> {
    fields.get(MARKER).map(display)
}

/// Calls a method. Argument 1 is the receiver.
pub(super) fn method(name: &str, a: &Arguments<'_>) -> Outcome {
    let order = version(&a.text(1))?.compare(&version(&a.text(2))?);
    Ok(match name {
        "Compare" => Value::Int(order as i64),
        "LessThan" => Value::Bool(order.is_lt()),
        "LessThanEqual" => Value::Bool(order.is_le()),
        "GreaterThan" => Value::Bool(order.is_gt()),
        "GreaterThanEqual" => Value::Bool(order.is_ge()),
        "Equal" => Value::Bool(order.is_eq()),
        _ => return Err(exec_error(format!("a version has no method {name}"))),
    })
}

/// Returns `None` if the constraint is invalid.
fn satisfies(constraint: &str, version: &Version) -> Option<bool> {
    let mut is_match = false;
    for group in constraint.split("||") {
        let mut bounds: Vec<(&str, Version)> = Vec::new();
        let mut words = group.split([' ', '\t', ',']).filter(|word| !word.is_empty());
        while let Some(word) = words.next() {
            let (mut operator, mut operand) =
                word.split_at(word.len() - word.trim_start_matches(['=', '!', '<', '>', '~', '^']).len());
            if word == "-" {
                bounds.last_mut()?.0 = ">=";
                (operator, operand) = ("<=", "");
            }
            bounds.push((
                operator,
                Version::parse(if operand.is_empty() { words.next()? } else { operand }, Wildcards::Allowed)?,
            ));
        }
        if bounds.is_empty() {
            return None;
        }
        // A prerelease matches only a group that mentions one.
        let mut is_group_match =
            version.prerelease.is_empty() || bounds.iter().any(|(_, bound)| !bound.prerelease.is_empty());
        for (operator, bound) in &bounds {
            is_group_match &= check(version, operator, bound)?;
        }
        is_match |= is_group_match;
    }
    Some(is_match)
}

fn check(version: &Version, operator: &str, bound: &Version) -> Option<bool> {
    let order = version.compare(bound);
    let prefix = |length: usize| version.numbers[..length].cmp(&bound.numbers[..length]);
    let is_exact = bound.precision == 3;
    let partial = if is_exact { order } else { prefix(bound.precision) };
    Some(match operator {
        "" | "=" => order.is_ge() && partial.is_eq(),
        "!=" | ">" if bound.precision == 0 => order.is_gt(),
        "!=" => partial.is_ne(),
        ">" => partial.is_gt(),
        "<" => order.is_lt(),
        ">=" | "=>" => order.is_ge(),
        "<=" | "=<" => partial.is_le(),
        "~" | "~>" if is_exact && bound.numbers == [0; 3] => order.is_ge(),
        "~" | "~>" => order.is_ge() && prefix(bound.precision.min(2)).is_eq(),
        "^" => {
            let significant = bound.numbers.iter().position(|number| *number > 0);
            order.is_ge() && prefix(significant.map_or(bound.precision, |index| index + 1)).is_eq()
        }
        _ => return None,
    })
}
