//! `stage.pattern`: extracts values with a LogQL pattern
//! (<https://grafana.com/docs/loki/latest/query/log_queries/#pattern>).

use syntax::Block;

use super::formats::substring;
use super::row::Row;
use super::stage::Edit;

/// Extracts values with a LogQL pattern, such as `<ip> - <_> "<method> <path>"`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "PatternStage::check")]
pub struct PatternStage {
    /// Pattern of literal text and captures. `<name>` extracts a value and `<_>` skips one. Captures must be
    /// separated by literal text.
    #[syntax(required)]
    pub pattern: String,
    /// Name of the extracted value to parse. By default, the stage parses the line.
    pub source: Option<String>,
    /// Whether to also set the named captures as labels.
    pub labels_from_groups: bool,
}

impl PatternStage {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    pub(super) fn build(&self) -> Result<PatternExtractor, String> {
        if self.source.as_deref() == Some("") {
            return Err("source must not be empty".to_owned());
        }
        let (prefix, captures) = parse(&self.pattern)?;
        Ok(PatternExtractor {
            prefix,
            captures,
            source: self.source.clone(),
            sets_labels: self.labels_from_groups,
        })
    }
}

/// A capture's name, which is empty for `<_>`, and the literal that follows it.
type Capture = (String, String);

fn parse(pattern: &str) -> Result<(String, Vec<Capture>), String> {
    let mut prefix = String::new();
    let mut captures: Vec<Capture> = Vec::new();
    let mut rest = pattern;
    while let Some(first) = rest.chars().next() {
        if let Some((name, after)) = rest.strip_prefix('<').and_then(|rest| rest.split_once('>'))
            && crate::names::is_name(name)
        {
            if captures.last().is_some_and(|(_, text)| text.is_empty()) {
                return Err(format!(
                    "pattern {pattern:?}: literal text is required between <{name}> and the previous \
                     capture"
                ));
            }
            let name = if name == "_" { "" } else { name };
            if !name.is_empty() && captures.iter().any(|(existing, _)| existing == name) {
                return Err(format!("pattern {pattern:?}: <{name}> appears twice"));
            }
            captures.push((name.to_owned(), String::new()));
            rest = after;
            continue;
        }
        captures.last_mut().map_or(&mut prefix, |(_, text)| text).push(first);
        rest = &rest[first.len_utf8()..];
    }
    if captures.iter().all(|(name, _)| name.is_empty()) {
        return Err(format!("pattern {pattern:?} extracts nothing; add a capture such as <name>"));
    }
    Ok((prefix, captures))
}

pub(super) struct PatternExtractor {
    prefix: String,
    captures: Vec<Capture>,
    source: Option<String>,
    sets_labels: bool,
}

impl Edit for PatternExtractor {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let Some(input) = row.input(self.source.as_deref()) else { return true };
        if input.is_empty() || !input.starts_with(&self.prefix) {
            return true;
        }
        let mut offset = self.prefix.len();
        for (name, text) in &self.captures {
            // A capture extends to the end of the input if no literal follows it or the literal is not found.
            let literal_offset = if text.is_empty() { None } else { input[offset..].find(text) };
            let end = literal_offset.map_or(input.len(), |literal_offset| offset + literal_offset);
            if !name.is_empty() {
                let value = substring(&input, offset..end);
                if self.sets_labels {
                    row.labels.set(name, value.clone());
                }
                row.extract(name, value);
            }
            match literal_offset {
                Some(_) => offset = end + text.len(),
                None => break,
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::run;
    use proptest::prelude::*;

    #[test]
    fn captures_between_literals_are_extracted() {
        let stages = "stage.pattern {\npattern = \"<ip> - <_> \\\"<method> <path>\\\" <status>\"\nlabels_from_groups = true\n}";
        let out = run(stages, &["1.2.3.4 - x \"GET /a\" 200", "1.2.3.4 - x"]);
        assert_eq!(out.labels(0), r#"{app="a", ip="1.2.3.4", method="GET", path="/a", status="200"}"#);
        assert_eq!(out.labels(1), r#"{app="a", ip="1.2.3.4"}"#);
        for (pattern, part) in
            [("a", "nothing"), ("<_>", "nothing"), ("<a><b>", "between"), ("<a> <a>", "twice")]
        {
            assert!(parse(pattern).unwrap_err().contains(part), "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_patterns_do_not_panic(pattern in "[<>_a ü]{0,12}", line in "[a ü]{0,12}") {
            if let Ok((prefix, captures)) = parse(&pattern) {
                let extractor = PatternExtractor { prefix, captures, source: None, sets_labels: false };
                let (labels, receipt) = Default::default();
                extractor.edit(&mut Row::new(0, &line, &labels, &[], &receipt));
            }
        }
    }
}
