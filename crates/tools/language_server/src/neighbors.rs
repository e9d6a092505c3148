//! The other `*.alloy` files in the directory of a document. The collector can load a directory as one
//! configuration, so a document may refer to their components.
//!
//! Validation sees only stubs with the names that they define, so their values cannot appear in a message.

use std::collections::HashSet;
use std::fmt::Write as _;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use gen_lsp_types::Uri;
use syntax::ast::{Block, Body, ExprKind, File};

use crate::text::Text;

/// The maximum number of files that are read in one directory.
const MAX_FILES: usize = 256;
/// The maximum size of those files together, which is about 50,000 lines.
const MAX_TOTAL_BYTES: u64 = 2 << 20;

/// A file as it was last saved.
pub(crate) struct Neighbor {
    path: PathBuf,
    pub uri: Uri,
    pub text: Text,
    pub file: File,
    /// The IDs of its top-level blocks.
    ids: Vec<String>,
}

/// Returns the path of a document, if it is a local file.
pub(crate) fn local_path(uri: &Uri) -> Option<PathBuf> {
    // On Windows, a host would turn into a network path.
    let url =
        url::Url::parse(uri.as_ref()).ok().filter(|url| url.scheme() == "file" && url.host().is_none())?;
    url.to_file_path().ok()
}

/// Reads the configuration files of a directory, up to the limits. Unreadable files are skipped.
pub(crate) fn read_directory(directory: &Path) -> Vec<Neighbor> {
    let paths = runtime::list_files(directory).map(|listing| listing.files).unwrap_or_default();

    let mut remaining = MAX_TOTAL_BYTES;
    paths.into_iter().take(MAX_FILES).filter_map(|path| read_file(path, &mut remaining)).collect()
}

fn read_file(path: PathBuf, remaining: &mut u64) -> Option<Neighbor> {
    let file = fs::File::open(&path).ok()?;
    let length = file.metadata().ok()?.len();
    *remaining = remaining.checked_sub(length)?;

    let mut bytes = Vec::new();
    file.take(length).read_to_end(&mut bytes).ok()?;

    let text = Text::new(syntax::decode_text(&bytes).ok()?.into_owned());
    let (file, _) = syntax::parse("", text.as_str());

    let uri = url::Url::from_file_path(&path).ok()?.as_str().into();
    let ids = file.body.blocks().map(Block::id).collect();
    Some(Neighbor { path, uri, text, file, ids })
}

/// Returns the files that can form one configuration with the document at `path`. A file that defines one of
/// the document's blocks again is a configuration of its own.
pub(crate) fn compatible<'a>(files: &'a [Neighbor], path: &Path, document: &Body) -> Vec<&'a Neighbor> {
    let mut others: Vec<&Neighbor> = files.iter().filter(|file| file.path != path).collect();
    if !others.is_empty() {
        let own_ids: HashSet<String> = document.blocks().map(Block::id).collect();
        others.retain(|file| !file.ids.iter().any(|id| own_ids.contains(id)));
    }
    others
}

/// Returns a configuration that defines what `document` can use from its neighbors, without any values.
pub(crate) fn stubs(neighbors: &[&Neighbor], document: &Body) -> String {
    let mut text = String::new();
    if neighbors.is_empty() {
        return text;
    }

    let referenced = referenced_ids(document);
    let blocks = neighbors.iter().flat_map(|neighbor| neighbor.file.body.blocks());
    for block in blocks {
        let name = block.full_name();
        let is_used = name == "declare" || name.starts_with("import.") || referenced.contains(&block.id());
        let Some(label) = block.label().filter(|label| is_used && syntax::is_identifier(label)) else {
            continue;
        };

        let body = if name == "declare" { interface(block) } else { String::new() };
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{name} \"{label}\" {{\n{body}}}");
    }
    text
}

/// Returns every prefix of every reference, since any of them can be the ID of a block.
fn referenced_ids(document: &Body) -> HashSet<String> {
    let mut ids = HashSet::new();
    for reference in syntax::references_in_body(document) {
        let dotted = reference.dotted();
        ids.extend(dotted.match_indices('.').map(|(end, _)| dotted[..end].to_owned()));
        ids.insert(dotted);
    }
    ids
}

/// Returns the `argument` and `export` blocks of a `declare` block, without their values.
fn interface(declare: &Block) -> String {
    let mut text = String::new();
    for block in declare.body.blocks() {
        let Some(label) = block.label().filter(|label| syntax::is_identifier(label)) else { continue };
        text += &match block.full_name().as_str() {
            "argument" => format!("argument \"{label}\" {{ optional = {} }}\n", is_optional(block)),
            // A value that cannot be resolved fits every type.
            "export" => format!("export \"{label}\" {{ value = unknown }}\n"),
            _ => continue,
        };
    }
    text
}

/// Returns whether an `argument` block may be omitted, as far as that is known without evaluation.
pub(crate) fn is_optional(argument: &Block) -> bool {
    argument.body.attribute("optional").is_some_and(
        |optional| !matches!(&optional.value.kind, ExprKind::Literal(literal) if &*literal.text == "false"),
    )
}
