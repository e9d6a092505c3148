//! The open documents and their neighbors, and the features that work on them.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

use gen_lsp_types::{
    CodeAction, CompletionList, Hover, Location, Position, PublishDiagnosticsParams, Range, TextEdit, Uri,
};

use crate::catalog::Catalog;
use crate::cursor::Cursor;
use crate::diagnostics::{self, Parsed};
use crate::neighbors::{self, Neighbor};
use crate::text::Text;
use crate::{Options, completion, formatting, navigation};

/// The maximum size of a document, which is about 50,000 lines. Larger configurations are generated.
const MAX_DOCUMENT_BYTES: usize = 2 << 20;
/// The maximum number of open documents.
const MAX_DOCUMENTS: usize = 128;

/// Why a document is not tracked.
pub(crate) enum UntrackedReason {
    TooLarge,
    TooMany,
}

impl UntrackedReason {
    pub fn message(&self) -> String {
        match self {
            Self::TooLarge => {
                format!(
                    "files larger than {} MiB are not checked; use `collector validate`",
                    MAX_DOCUMENT_BYTES >> 20
                )
            }
            Self::TooMany => format!("at most {MAX_DOCUMENTS} files are checked; close another one"),
        }
    }
}

struct Document {
    uri: Uri,
    path: Option<PathBuf>,
    version: i32,
    text: Text,
    /// The parsed text and its findings, computed when they are first needed.
    parsed: OnceCell<Parsed>,
    findings: OnceCell<Vec<syntax::Diagnostic>>,
    /// Whether the client has the current findings.
    is_published: bool,
}

impl Document {
    fn parsed(&self) -> &Parsed {
        self.parsed.get_or_init(|| Parsed::new(&self.text))
    }

    fn directory(&self) -> Option<&Path> {
        self.path.as_deref()?.parent()
    }
}

pub(crate) struct Workspace {
    options: Options,
    catalog: Catalog,
    /// The open documents by URI.
    documents: HashMap<String, Document>,
    /// The saved files in the directories of the open documents.
    directories: HashMap<PathBuf, Vec<Neighbor>>,
}

impl Workspace {
    pub fn new(options: Options) -> Self {
        let catalog = Catalog::new(options.families);
        Self { options, catalog, documents: HashMap::new(), directories: HashMap::new() }
    }

    /// Opens a document or replaces its text.
    ///
    /// # Errors
    /// Fails if a limit is exceeded. The document is then closed.
    pub fn set_text(&mut self, uri: &Uri, version: i32, text: String) -> Result<(), UntrackedReason> {
        if text.len() > MAX_DOCUMENT_BYTES {
            self.close(uri);
            return Err(UntrackedReason::TooLarge);
        }

        let is_new = !self.documents.contains_key(uri.as_ref());
        if is_new && self.documents.len() >= MAX_DOCUMENTS {
            return Err(UntrackedReason::TooMany);
        }

        let document = Document {
            uri: uri.clone(),
            path: neighbors::local_path(uri),
            version,
            text: Text::new(text),
            parsed: OnceCell::new(),
            findings: OnceCell::new(),
            is_published: false,
        };
        self.documents.insert(uri.as_ref().to_owned(), document);

        if is_new {
            self.reread_directory(uri);
        }
        Ok(())
    }

    /// Reads the files next to a document again, and invalidates the findings that can depend on them.
    pub fn reread_directory(&mut self, uri: &Uri) {
        let Some(directory) = self.documents.get(uri.as_ref()).and_then(Document::directory) else { return };
        let directory = directory.to_owned();

        for document in self.documents.values_mut() {
            if document.directory() == Some(directory.as_path()) {
                document.findings.take();
                document.is_published = false;
            }
        }

        let files = neighbors::read_directory(&directory);
        self.directories.insert(directory, files);
    }

    pub fn close(&mut self, uri: &Uri) {
        self.documents.remove(uri.as_ref());

        let documents = &self.documents;
        self.directories.retain(|directory, _| {
            documents.values().any(|document| document.directory() == Some(directory.as_path()))
        });
    }

    /// Closes all documents. Each is opened again by its next change.
    pub fn clear(&mut self) {
        self.documents.clear();
        self.directories.clear();
    }

    /// Returns the diagnostics of one document whose findings the client does not have yet.
    pub fn next_diagnostics(&mut self) -> Option<PublishDiagnosticsParams> {
        let document = self.documents.values_mut().find(|document| !document.is_published)?;
        document.is_published = true;
        let uri = document.uri.clone();

        let document = self.documents.get(uri.as_ref())?;
        let findings = self.findings(document).iter();
        let diagnostics = findings.map(|finding| diagnostics::to_protocol(finding, &document.text)).collect();
        Some(PublishDiagnosticsParams::new(uri, Some(document.version), diagnostics))
    }

    pub fn quick_fixes(&self, uri: &Uri, range: Range) -> Option<Vec<CodeAction>> {
        let document = self.documents.get(uri.as_ref())?;
        Some(diagnostics::quick_fixes(self.findings(document), &document.text, uri, range))
    }

    pub fn complete(&self, uri: &Uri, position: Position, supports_snippets: bool) -> Option<CompletionList> {
        let document = self.documents.get(uri.as_ref())?;
        let settings = completion::Settings { stability: self.options.stability, supports_snippets };

        let offset = document.text.offset(position);
        Some(completion::complete(&document.text, offset, &self.catalog, &self.neighbors(document), settings))
    }

    pub fn hover(&self, uri: &Uri, position: Position) -> Option<Hover> {
        self.with_cursor(uri, position, navigation::hover)
    }

    pub fn definition(&self, uri: &Uri, position: Position) -> Option<Location> {
        self.with_cursor(uri, position, |cursor, text| navigation::definition(cursor, text, uri))
    }

    pub fn format(&self, uri: &Uri) -> Option<Vec<TextEdit>> {
        formatting::format(&self.documents.get(uri.as_ref())?.text)
    }

    fn with_cursor<T>(
        &self,
        uri: &Uri,
        position: Position,
        feature: impl FnOnce(&Cursor<'_>, &Text) -> Option<T>,
    ) -> Option<T> {
        let document = self.documents.get(uri.as_ref())?;
        let neighbors = self.neighbors(document);

        let offset = document.text.offset(position);
        let cursor = Cursor::new(&self.catalog, &document.parsed().file.body, &neighbors, offset);
        feature(&cursor, &document.text)
    }

    fn findings<'a>(&self, document: &'a Document) -> &'a [syntax::Diagnostic] {
        document.findings.get_or_init(|| {
            diagnostics::validate(&document.text, document.parsed(), &self.neighbors(document), self.options)
        })
    }

    fn neighbors(&self, document: &Document) -> Vec<&Neighbor> {
        let files = document.directory().and_then(|directory| self.directories.get(directory));
        match (files, &document.path) {
            (Some(files), Some(path)) => neighbors::compatible(files, path, &document.parsed().file.body),
            _ => Vec::new(),
        }
    }
}
