//! Secret detection rules in gitleaks format (README of version 8.30, "Configuration"). Settings for paths
//! and commits do not apply to log lines.

use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;

use component::ClassifiedError;
use regex::Regex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use stages::compile;
use toml::{Table, Value};

const BUILTIN: &str = include_str!("builtin.toml");
const PREFIXED_TOKENS: &str = include_str!("prefixed_tokens.txt");
const NAMED_VALUES: &str = include_str!("named_values.txt");
/// The maximum depth of `extend` chains, as in gitleaks.
const MAX_DEPTH: usize = 2;

#[derive(Default, Deserialize)]
#[serde(default)]
struct GitleaksConfig {
    extend: Extend,
    rules: Vec<RuleConfig>,
    allowlist: Option<AllowlistConfig>,
    allowlists: Vec<AllowlistConfig>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Extend {
    path: String,
    #[serde(rename = "usedefault")]
    use_default: bool,
    #[serde(rename = "disabledrules")]
    disabled: Vec<String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct RuleConfig {
    id: String,
    regex: String,
    path: String,
    #[serde(rename = "secretgroup")]
    group: usize,
    entropy: f64,
    keywords: Vec<String>,
    /// The rule only supports other rules and reports nothing itself.
    #[serde(rename = "skipreport")]
    is_silent: bool,
    /// A test checks the patterns of built-in rules, so loading does not compile them.
    #[serde(skip)]
    is_builtin: bool,
    allowlist: Option<AllowlistConfig>,
    allowlists: Vec<AllowlistConfig>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct AllowlistConfig {
    condition: String,
    #[serde(rename = "regextarget")]
    target: String,
    regexes: Vec<String>,
    stopwords: Vec<String>,
    paths: Vec<String>,
    commits: Vec<String>,
    #[serde(rename = "targetrules")]
    rules: Vec<String>,
}

/// A rule that detects one kind of secret.
pub(super) struct Rule {
    pub id: Box<str>,
    /// Lowercase keywords. The rule is skipped for lines that contain none of them.
    pub keywords: Vec<String>,
    pattern: String,
    /// Compiled on first use for built-in rules, most of which never see one of their keywords.
    regex: OnceLock<Option<Regex>>,
    group: usize,
    entropy: f64,
    allowlists: Vec<Allowlist>,
}

/// An allowlist of matches that are not secrets.
#[derive(Clone)]
struct Allowlist {
    /// Whether all criteria must match, rather than any.
    requires_all: bool,
    target: Target,
    regexes: Vec<Regex>,
    stopwords: Vec<String>,
}

#[derive(Clone, Copy)]
enum Target {
    Secret,
    Match,
    Line,
}

/// Loads the rules from a file, or the built-in rules if `path` is empty.
///
/// # Errors
/// The file is unreadable or invalid.
pub(super) fn load(path: &str) -> Result<Vec<Rule>, ClassifiedError> {
    let file = if path.is_empty() { builtin()? } else { read(Path::new(path), 0)? };
    let global_allowlists: Vec<&AllowlistConfig> = file.allowlist.iter().chain(&file.allowlists).collect();
    let mut rules = Vec::new();
    for rule in &file.rules {
        let with_context = |error: String| format!("rule {:?}: {error}", rule.id);
        // A log line is treated as having an empty path.
        let path_matches = rule.path.is_empty() || compile(&rule.path).map_err(with_context)?.is_match("");
        if rule.regex.is_empty() || rule.is_silent || !path_matches {
            continue;
        }
        rules.push(rule.build(&global_allowlists).map_err(with_context)?);
    }
    Ok(rules)
}

/// Returns the built-in rules. The first match names a secret, so specific rules precede broad ones.
fn builtin() -> Result<GitleaksConfig, String> {
    let mut config: GitleaksConfig = parse(BUILTIN)?;
    let mut named_values = parse_table(NAMED_VALUES)?;
    for rule in &mut named_values {
        let names: Vec<String> = rule.keywords.iter().map(|name| name.replace('.', r"\.")).collect();
        let (names, value) = (names.join("|"), &rule.regex);
        let assignment = r#"[\w. \t-]{0,20}["'\s]{0,3}[=:>,?|]{1,4}["'`\s=]{0,5}"#;
        let end = r#"(?:["'`\s;,&\\]|$)"#;
        rule.regex = format!("(?i)(?:{names}){assignment}({value}){end}");
    }
    let broad_start = config.rules.iter().position(|rule| rule.id == "jwt").unwrap_or_default();
    let broad = config.rules.split_off(broad_start);
    // The text of a private key, which is the first rule, can contain anything that looks like a token.
    let mut services = config.rules.into_iter();
    let mut rules: Vec<RuleConfig> = services.next().into_iter().collect();
    rules.extend(parse_table(PREFIXED_TOKENS)?);
    rules.extend(services.chain(named_values).chain(broad));
    for rule in &mut rules {
        rule.is_builtin = true;
    }
    config.rules = rules;
    Ok(config)
}

/// Parses rows with an ID, comma-separated keywords, the minimum entropy and a pattern.
fn parse_table(table: &str) -> Result<Vec<RuleConfig>, String> {
    let mut rules = Vec::new();
    for row in table.lines().filter(|row| !row.starts_with('#')) {
        let invalid = || format!("invalid built-in rule {row:?}");
        let columns: Vec<&str> = row.split_whitespace().collect();
        let &[id, keywords, entropy, pattern] = columns.as_slice() else { return Err(invalid()) };
        rules.push(RuleConfig {
            id: id.to_owned(),
            regex: pattern.to_owned(),
            entropy: entropy.parse().map_err(|_| invalid())?,
            keywords: keywords.split(',').map(str::to_owned).collect(),
            ..RuleConfig::default()
        });
    }
    Ok(rules)
}

fn read(path: &Path, depth: usize) -> Result<GitleaksConfig, ClassifiedError> {
    let with_context = |error: String| format!("{}: {error}", path.display());
    let text = syntax::read_text(path).map_err(|error| net::classified(error).context(path.display()))?;
    let mut file: GitleaksConfig = parse(&text).map_err(with_context)?;
    let base = match &file.extend {
        _ if depth >= MAX_DEPTH => None,
        extend if extend.use_default => Some(builtin()?),
        extend if !extend.path.is_empty() => {
            Some(read(&path.parent().unwrap_or(path).join(&extend.path), depth + 1)?)
        }
        _ => None,
    };
    if let Some(mut base) = base {
        base.rules.retain(|rule| !file.extend.disabled.contains(&rule.id));
        file.allowlists.extend(base.allowlist.into_iter().chain(base.allowlists));
        for rule in base.rules {
            match file.rules.iter_mut().find(|existing| existing.id == rule.id) {
                Some(existing) => existing.merge_base(rule),
                None => file.rules.push(rule),
            }
        }
    }
    Ok(file)
}

/// Parses TOML with case-insensitive keys, as gitleaks does.
fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    fn lowercase_keys(value: Value) -> Value {
        match value {
            Value::Table(table) => Value::Table(
                table.into_iter().map(|(key, value)| (key.to_lowercase(), lowercase_keys(value))).collect(),
            ),
            Value::Array(values) => Value::Array(values.into_iter().map(lowercase_keys).collect()),
            other => other,
        }
    }
    let table: Table = text.parse().map_err(|error: toml::de::Error| error.to_string())?;
    lowercase_keys(Value::Table(table)).try_into().map_err(|error| error.to_string())
}

impl RuleConfig {
    /// Fills unset fields from the base rule with the same ID, and appends its keywords and allowlists.
    fn merge_base(&mut self, base: Self) {
        let fill_if_empty = |existing: &mut String, base: String| {
            if existing.is_empty() {
                *existing = base;
            }
        };
        fill_if_empty(&mut self.regex, base.regex);
        fill_if_empty(&mut self.path, base.path);
        if self.group == 0 {
            self.group = base.group;
        }
        if self.entropy == 0.0 {
            self.entropy = base.entropy;
        }
        self.keywords.extend(base.keywords);
        self.allowlists.extend(base.allowlist.into_iter().chain(base.allowlists));
    }

    fn build(&self, global_allowlists: &[&AllowlistConfig]) -> Result<Rule, String> {
        let own_allowlists = self.allowlist.iter().chain(&self.allowlists);
        let applicable_globals = global_allowlists.iter().copied();
        let applicable_globals = applicable_globals
            .filter(|allowlist| allowlist.rules.is_empty() || allowlist.rules.contains(&self.id));
        Ok(Rule {
            id: self.id.as_str().into(),
            keywords: self.keywords.iter().map(|keyword| keyword.to_lowercase()).collect(),
            pattern: self.regex.clone(),
            regex: if self.is_builtin {
                OnceLock::new()
            } else {
                OnceLock::from(Some(compile(&self.regex)?))
            },
            group: self.group,
            entropy: self.entropy,
            allowlists: own_allowlists
                .chain(applicable_globals)
                .filter(|allowlist| allowlist.can_match_lines())
                .map(AllowlistConfig::build)
                .collect::<Result<_, _>>()?,
        })
    }
}

impl AllowlistConfig {
    /// Whether the allowlist can match a log line, which has neither a path nor a commit.
    fn can_match_lines(&self) -> bool {
        let requires_all = matches!(&*self.condition.to_lowercase(), "and" | "&&");
        !requires_all || (self.paths.is_empty() && self.commits.is_empty())
    }

    fn build(&self) -> Result<Allowlist, String> {
        let requires_all = match &*self.condition.to_lowercase() {
            "" | "or" | "||" => false,
            "and" | "&&" => true,
            other => return Err(format!("unknown condition {other:?}; expected OR or AND")),
        };
        let target = match &*self.target.to_lowercase() {
            "" | "secret" => Target::Secret,
            "match" => Target::Match,
            "line" => Target::Line,
            other => return Err(format!("unknown regexTarget {other:?}; expected secret, match or line")),
        };
        let regexes = self.regexes.iter().map(|regex| compile(regex)).collect::<Result<_, _>>()?;
        let stopwords = self.stopwords.iter().map(|word| word.to_lowercase()).collect();
        Ok(Allowlist { requires_all, target, regexes, stopwords })
    }
}

impl Rule {
    /// Returns the compiled pattern, and compiles it if necessary.
    pub fn regex(&self) -> Option<&Regex> {
        self.regex.get_or_init(|| compile(&self.pattern).ok()).as_ref()
    }

    /// Returns the byte ranges of the secrets in a line.
    pub fn find(&self, line: &str) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        let Some(regex) = self.regex() else { return ranges };
        for captures in regex.captures_iter(line) {
            let Some(full_match) = captures.get(0) else { continue };
            let secret = match self.group {
                0 => captures.iter().skip(1).flatten().find(|group| !group.is_empty()).unwrap_or(full_match),
                group => captures.get(group).unwrap_or(full_match),
            };
            let (range, secret) = (secret.range(), secret.as_str());
            let is_allowed = |allowlists: &Allowlist| allowlists.allows(secret, full_match.as_str(), line);
            if !secret.is_empty()
                && (self.entropy == 0.0 || entropy(secret) > self.entropy)
                && !self.allowlists.iter().any(is_allowed)
            {
                ranges.push(range);
            }
        }
        ranges
    }
}

impl Allowlist {
    fn allows(&self, secret: &str, full_match: &str, line: &str) -> bool {
        let text = match self.target {
            Target::Secret => secret,
            Target::Match => full_match,
            Target::Line => line,
        };
        let by_regex = self.regexes.iter().any(|regex| regex.is_match(text));
        let secret = secret.to_lowercase();
        let by_stopword = self.stopwords.iter().any(|word| secret.contains(word));
        if self.requires_all && !self.regexes.is_empty() && !self.stopwords.is_empty() {
            return by_regex && by_stopword;
        }
        by_regex || by_stopword
    }
}

/// Shannon entropy in bits per byte.
fn entropy(text: &str) -> f64 {
    let mut counts = [0_u32; 256];
    text.bytes().for_each(|byte| counts[usize::from(byte)] += 1);
    let length = text.len() as f64;
    let probability = |count: &u32| f64::from(*count) / length;
    counts
        .iter()
        .filter(|count| **count > 0)
        .map(|count| -probability(count) * probability(count).log2())
        .sum()
}
