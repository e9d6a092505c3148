//! Completion. The word at the cursor is replaced with a placeholder name, and the parser's tree for the
//! resulting text shows what can stand there.

mod names;
mod values;

use std::ops::Range;

use gen_lsp_types::{
    CompletionItem, CompletionItemKind, CompletionItemTextEdit, CompletionList, Documentation,
    InsertTextFormat, MarkupContent, TextEdit,
};
use syntax::Stability;
use syntax::ast::{File, Stmt};

use crate::catalog::Catalog;
use crate::cursor::Cursor;
use crate::neighbors::Neighbor;
use crate::text::Text;

/// The maximum number of items in a response.
const MAX_ITEMS: usize = 1000;

/// The spaces before the placeholder. The parser locates a missing `}` by indentation, and a line that is not
/// indented yet must not end its block.
const PLACEHOLDER_INDENT: usize = 80;

/// What determines the items, apart from the document.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    pub stability: Stability,
    /// Whether the client expands `$1` and `${1:text}`.
    pub supports_snippets: bool,
}

/// Something that can be inserted.
struct Candidate {
    label: String,
    kind: CompletionItemKind,
    /// The text to insert, if it is not the label.
    text: Option<String>,
    /// The rest of the statement, in snippet syntax. It is inserted if the client and the line allow that.
    snippet: Option<String>,
    detail: Option<String>,
    documentation: Option<MarkupContent>,
    rank: Rank,
}

/// The position of a candidate in the list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Likely,
    Normal,
    Unlikely,
}

impl Candidate {
    fn new(label: impl Into<String>, kind: CompletionItemKind) -> Self {
        let label = label.into();
        Self { label, kind, text: None, snippet: None, detail: None, documentation: None, rank: Rank::Normal }
    }
}

/// Returns what can be written at `offset`.
pub(crate) fn complete(
    text: &Text,
    offset: usize,
    catalog: &Catalog,
    neighbors: &[&Neighbor],
    settings: Settings,
) -> CompletionList {
    let source = text.as_str();
    let word = word_at(source, offset);
    let after = &source[word.end..];

    let patched = format!("{}{:PLACEHOLDER_INDENT$}x{after}", &source[..word.start], "");
    let (file, _) = syntax::parse("", &patched);
    let cursor = Cursor::new(catalog, &file.body, neighbors, word.start + PLACEHOLDER_INDENT);
    let mut candidates = candidates(&cursor, &file, settings.stability);

    // Clients filter by themselves, but must get the matching items if there are too many to send all.
    let is_incomplete = candidates.len() > MAX_ITEMS;
    if is_incomplete {
        candidates.retain(|candidate| candidate.label.contains(&source[word.start..offset]));
    }
    candidates.sort_by_key(|candidate| candidate.rank);
    candidates.truncate(MAX_ITEMS);

    let rest_of_line = after.lines().next().unwrap_or_default().trim();
    let uses_snippets = settings.supports_snippets && ["", "}"].contains(&rest_of_line);
    let range = text.range(word);
    let items = candidates.into_iter().map(|candidate| to_item(candidate, range, uses_snippets)).collect();
    CompletionList { is_incomplete, items, ..CompletionList::default() }
}

/// Returns the dotted name around an offset, which may be empty.
fn word_at(source: &str, offset: usize) -> Range<usize> {
    let is_in_word = |character: char| character.is_alphanumeric() || character == '_' || character == '.';

    let start = source[..offset].trim_end_matches(is_in_word).len();
    let end = source.len() - source[offset..].trim_start_matches(is_in_word).len();
    start..end
}

fn candidates(cursor: &Cursor<'_>, file: &File, stability: Stability) -> Vec<Candidate> {
    if file.comments.iter().any(|comment| comment.span.range().contains(&cursor.offset)) {
        return Vec::new();
    }

    match cursor.statement() {
        Some(statement) if cursor.touches(statement.name_span()) => names::candidates(cursor, stability),
        Some(Stmt::Attribute(attribute)) => values::candidates(cursor, attribute),
        // The cursor is in the label.
        Some(Stmt::Block(_)) => Vec::new(),
        // The parser omits a name that stands alone.
        None => names::candidates(cursor, stability),
    }
}

fn to_item(candidate: Candidate, range: gen_lsp_types::Range, uses_snippets: bool) -> CompletionItem {
    let Candidate { label, kind, text, snippet, detail, documentation, rank } = candidate;
    let mut text = text.unwrap_or_else(|| label.clone());

    let snippet = snippet.filter(|_| uses_snippets);
    text.push_str(snippet.as_deref().unwrap_or_default());
    let format = if snippet.is_some() { InsertTextFormat::Snippet } else { InsertTextFormat::PlainText };

    CompletionItem {
        sort_text: Some(format!("{}{label}", rank as u8)),
        filter_text: Some(label.clone()),
        label,
        kind: Some(kind),
        detail,
        documentation: documentation.map(Documentation::MarkupContent),
        insert_text_format: Some(format),
        text_edit: Some(CompletionItemTextEdit::TextEdit(TextEdit::new(range, text))),
        ..CompletionItem::default()
    }
}
