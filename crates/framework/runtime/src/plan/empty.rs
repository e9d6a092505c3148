//! Warns about configurations without components. They load but collect nothing, which is rarely intended.

use syntax::ast::{Comment, File};
use syntax::{Diagnostic, Span};

use crate::setting;

/// Returns a warning if no block in the files can be a component.
pub(super) fn warning(files: &[File]) -> Option<Diagnostic> {
    let first = files.first()?;
    if files
        .iter()
        .flat_map(|file| file.body.blocks())
        .any(|block| !setting::collects_nothing(&block.full_name()))
    {
        return None;
    }
    let warning = |span| {
        Diagnostic::warning(&first.name, span, "the configuration has no components, so nothing is collected")
    };
    let commented_out = files
        .iter()
        .find_map(|file| Some((file, file.comments.iter().find(|comment| contains_blocks(comment))?)));
    Some(match commented_out {
        Some((file, comment)) => {
            let help = "this whole line is a comment; if the file lost its line breaks, restore them";
            Diagnostic { file: file.name.clone(), ..warning(comment.span) }.with_help(Some(help))
        }
        None => warning(Span::default()),
    })
}

/// Whether a line comment appears to contain blocks, as when a file has lost its line breaks.
fn contains_blocks(comment: &Comment) -> bool {
    let text = &comment.text;
    !text.starts_with("/*") && text.contains('{') && text.contains('}') && text.contains('=')
}
