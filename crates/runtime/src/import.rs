//! Imported text: what the blocks `import.string` and `import.file` read, and what components such as
//! `import.http` bring. It is parsed here; what it defines belongs to [`crate::plan`].

mod stored;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use component::{ErasedArguments, Offer, Offered};
use syntax::{Block, Diagnostic, Diagnostics, OptionalSecret, Schema, Scope, Sources, Value, ast};

pub(crate) use self::stored::{key, read as read_stored, write as write_stored};
use crate::setting::erased;
use crate::source::{Source, SourceError};

/// The imports that need no network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Import {
    /// `import.string`
    String,
    /// `import.file`
    File,
}

/// Imports definitions from a text.
#[derive(Clone, Debug, PartialEq, Block)]
struct ImportString {
    /// The text.
    #[syntax(required)]
    content: OptionalSecret,
}

/// Imports definitions from a file, or from the `*.alloy` files of a directory.
#[derive(Clone, Debug, PartialEq, Block)]
#[syntax(validate = "ImportFile::check")]
pub(crate) struct ImportFile {
    /// The file or directory.
    #[syntax(required)]
    filename: String,
    /// Which file change detector to use: `fsnotify` or `poll`.
    #[syntax(default = "fsnotify")]
    detector: String,
    /// How often to look for changes; with `fsnotify`, for those of which no event came.
    #[syntax(default = Duration::from_secs(60))]
    poll_frequency: Duration,
}

impl ImportFile {
    fn check(&self) -> Result<(), String> {
        if !["fsnotify", "poll"].contains(&&*self.detector) {
            return Err(format!("detector {:?} should be \"fsnotify\" or \"poll\"", self.detector));
        }
        if self.poll_frequency.is_zero() {
            return Err("poll_frequency must be greater than 0".to_owned());
        }
        Ok(())
    }
}

/// Text with definitions.
#[derive(Debug)]
pub(crate) struct Text {
    pub files: Vec<ast::File>,
    /// None: it lies where the import does.
    pub directory: Option<String>,
    /// What may be quoted in messages.
    pub texts: Sources,
    /// Where it can be read again, and how often to look.
    pub watched: Option<(PathBuf, Duration)>,
    pub hash: String,
}

/// Why there is no text.
pub(crate) struct Unreadable {
    pub findings: Diagnostics,
    /// What the findings are about.
    pub texts: Sources,
}

impl Import {
    /// The one whose text is an argument.
    pub const STRING: &str = "import.string";

    /// The block with this name.
    pub fn by_name(name: &str) -> Option<Self> {
        match name {
            Self::STRING => Some(Self::String),
            "import.file" => Some(Self::File),
            _ => None,
        }
    }

    /// What the block takes.
    pub fn schema(self) -> &'static Schema {
        match self {
            Self::String => ImportString::schema(),
            Self::File => ImportFile::schema(),
        }
    }

    /// Evaluates the block.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn decode(self, block: &ast::Block, scope: &Scope) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
        match self {
            Self::String => erased::<ImportString>(block, scope),
            Self::File => erased::<ImportFile>(block, scope),
        }
    }
}

/// Reads the text that `arguments` name. Blocks the thread.
///
/// # Errors
/// It can't be read or parsed.
pub(crate) fn read(
    arguments: &dyn ErasedArguments,
    id: &str,
    block: &ast::Block,
) -> Result<Arc<Text>, Unreadable> {
    let any = arguments.as_any_ref();
    if let Some(ImportString { content }) = any.downcast_ref() {
        let text = Text::parse(&Source::text(id, content.expose()), !content.is_secret())?;
        return Ok(Arc::new(Text { directory: None, ..text }));
    }
    let Some(ImportFile { filename, poll_frequency, .. }) = any.downcast_ref() else {
        return Err(Unreadable { findings: Diagnostics::new(), texts: Sources::new() });
    };
    let source = Source::read_imported(Path::new(filename)).map_err(|error| match error {
        SourceError::Encoding(findings) => Unreadable { findings, texts: Sources::new() },
        error => {
            let error = Diagnostic::error(block.file(), block.header_span(), error.to_string());
            Unreadable { findings: error.into(), texts: Sources::new() }
        }
    })?;
    let text = Text::parse(&source, true)?;
    Ok(Arc::new(Text { watched: Some((filename.into(), *poll_frequency)), ..text }))
}

/// A warning if the file is named by a variable that is not set, or lies in a folder that this machine does
/// not have. A wrong name in a folder that is there is an error.
pub(crate) fn elsewhere(arguments: &dyn ErasedArguments, block: &ast::Block) -> Option<Unreadable> {
    let ImportFile { filename, .. } = arguments.as_any_ref().downcast_ref()?;
    let path = Path::new(filename);
    let is_elsewhere = path.is_absolute() && path.parent().is_some_and(|folder| !folder.exists());
    (is_elsewhere || filename.is_empty()).then(|| {
        let message = format!("{filename:?} is not on this machine, so what it defines is not checked");
        let warning = Diagnostic::warning(block.file(), block.header_span(), message);
        Unreadable { findings: warning.into(), texts: Sources::new() }
    })
}

/// What a component offers, if that is what it exports.
pub(crate) fn offered(exports: &Value) -> Option<Arc<Offered>> {
    let offer = exports.to_object()?.iter().find_map(|(_, value)| value.downcast::<Offer>())?;
    Some(offer.0.clone())
}

/// The text that a component brings.
///
/// # Errors
/// It can't be parsed.
pub(crate) fn brought(offered: &Offered) -> Result<Arc<Text>, Unreadable> {
    let text = Text::parse(&Source::offered(offered), true)?;
    let directory = text.directory.filter(|_| !offered.directory.is_empty());
    Ok(Arc::new(Text { directory, ..text }))
}

impl Text {
    fn parse(source: &Source, is_shown: bool) -> Result<Self, Unreadable> {
        let texts = if is_shown { source.texts().clone() } else { Sources::new() };
        let (mut files, mut findings) = (Vec::new(), Diagnostics::new());
        for (name, text) in source.files() {
            let (file, found) = syntax::parse(name, text);
            files.push(file);
            findings.extend(found);
        }
        if findings.has_errors() {
            return Err(Unreadable { findings, texts });
        }
        let directory = Some(source.directory().display().to_string());
        Ok(Self { files, directory, texts, watched: None, hash: source.hash().to_owned() })
    }
}
