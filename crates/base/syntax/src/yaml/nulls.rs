//! Rewrites YAML keys that have no value. The deserializer rejects null for strings, numbers and booleans and
//! has no option to accept it, so the text is edited instead. Line numbers do not change.

use std::borrow::Cow;
use std::ops::Range;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

/// A sequence or mapping whose end has not been parsed yet.
enum Collection<'a> {
    Sequence,
    Mapping {
        is_string_map: bool,
        /// The key whose value comes next.
        key: Option<Key<'a>>,
    },
}

#[derive(Default)]
struct Key<'a> {
    name: Cow<'a, str>,
    /// `None` if the key is not a simple scalar.
    range: Option<Range<usize>>,
}

/// Returns `yaml` without the entries whose value is null. In the mappings named by `string_maps`, null is
/// replaced with `""` instead. Returns `None` if there is no such entry.
pub(super) fn resolve(yaml: &str, string_maps: &[&str]) -> Option<String> {
    let mut open = Vec::new();
    let (mut resolved, mut copied_until) = (String::new(), 0);
    for event in Parser::new_from_str(yaml) {
        // The caller reports syntax errors when it parses the result.
        let Ok((event, span)) = event else { break };
        let (node, is_null) = match &event {
            Event::DocumentEnd => break,
            Event::MappingEnd | Event::SequenceEnd => {
                open.pop();
                continue;
            }
            Event::Scalar(text, style, 0, None) => {
                let is_null = *style == ScalarStyle::Plain && NULLS.contains(&&**text);
                (Key { name: text.clone(), range: span.byte_range() }, is_null)
            }
            Event::Scalar(..) | Event::Alias(_) | Event::MappingStart(..) | Event::SequenceStart(..) => {
                (Key::default(), false)
            }
            _ => continue,
        };
        let mut starts_string_map = false;
        if let Some(Collection::Mapping { is_string_map, key }) = open.last_mut() {
            match key.take() {
                None => *key = Some(node),
                Some(Key { range: Some(key), .. }) if is_null => {
                    let edit =
                        edit(yaml, key, *is_string_map).filter(|(range, _)| range.start >= copied_until);
                    if let Some((range, replacement)) = edit {
                        resolved.push_str(&yaml[copied_until..range.start]);
                        resolved.push_str(&replacement);
                        copied_until = range.end;
                    }
                }
                Some(key) => starts_string_map = string_maps.contains(&&*key.name),
            }
        }
        match event {
            Event::MappingStart(..) => {
                open.push(Collection::Mapping { is_string_map: starts_string_map, key: None });
            }
            Event::SequenceStart(..) => open.push(Collection::Sequence),
            _ => {}
        }
    }
    (copied_until > 0).then(|| resolved + &yaml[copied_until..])
}

/// The spellings of null. The parser reports a missing value as `~`.
const NULLS: [&str; 4] = ["~", "null", "Null", "NULL"];

/// The range to replace and its replacement, for an entry with a null value. Returns `None` if no colon
/// follows the key.
fn edit(yaml: &str, key: Range<usize>, is_string_map: bool) -> Option<(Range<usize>, String)> {
    let offset = |rest: &str| yaml.len() - rest.len();
    let blank = |range: Range<usize>| -> String {
        yaml[range]
            .chars()
            .map(|character| if matches!(character, '\r' | '\n') { character } else { ' ' })
            .collect()
    };
    let after_colon = yaml.get(key.end..)?.trim_start_matches([' ', '\t']).strip_prefix(':')?;
    // The next key can begin like a null, as `nullable` does.
    let ends_scalar = |rest: &&str| {
        rest.trim_start_matches([' ', '\t']).chars().next().is_none_or(|next| "\r\n,}#".contains(next))
    };
    let after_null = |null: &&str| after_colon.trim_start().strip_prefix(null).filter(ends_scalar);
    let after_value = NULLS.iter().find_map(after_null).unwrap_or(after_colon);
    if is_string_map {
        let value = offset(after_colon)..offset(after_value);
        return Some((value.clone(), format!(" \"\"{}", blank(value))));
    }
    // In a flow mapping, the comma is removed with its entry.
    let end = offset(after_value.trim_start().strip_prefix(',').unwrap_or(after_value));
    Some((key.start..end, blank(key.start..end)))
}
