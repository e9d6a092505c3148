//! Visits the blocks of a configuration, and replaces each import with the rewritten content of its module.

use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail};
use syntax::ast::{Block, Body};
use syntax::{FromValue, OptionalSecret, Scope, Stability, StdlibOptions, Value, quoted};

use crate::arguments::{Caller, scope_of};
use crate::edit::{Edits, blocks};
use crate::fetch::Fetcher;
use crate::selection::Selection;

/// The maximum nesting of modules, as in the runtime. It also ends import cycles.
pub(crate) const MAX_IMPORT_DEPTH: usize = 32;
const REMEDY: &str = "save the module in a file, and import it with import.file and a constant path";

/// Edits the blocks of a configuration.
pub trait Visitor {
    /// Edits a component, a setting or a container. The walker then enters `declare`, `foreach` and imports.
    ///
    /// # Errors
    /// Fails if the block cannot be made safe. The walker adds its position.
    fn visit(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()>;
}

/// Where a block is.
#[derive(Clone)]
pub struct Location<'a> {
    /// The enclosing imports, `declare` and `foreach` blocks, outermost first.
    pub(crate) parents: Vec<&'a Block>,
    /// The text of the file.
    pub(crate) text: &'a str,
    /// The standard library, `module_path` and the known arguments.
    scope: Scope,
    /// The blocks that can instantiate a definition here.
    callers: Vec<Caller<'a>>,
    /// The value of `module_path`.
    directory: &'a str,
}

impl Location<'_> {
    /// Returns the ID of a block, preceded by those of the enclosing blocks.
    #[must_use]
    pub fn id_of(&self, block: &Block) -> String {
        self.parents.iter().map(|parent| parent.id() + "/").chain([block.id()]).collect()
    }

    /// Evaluates an attribute that depends on no component.
    #[must_use]
    pub fn constant<T: FromValue>(&self, block: &Block, name: &str) -> Option<T> {
        T::from_value(&syntax::eval(&block.body.attribute(name)?.value, &self.scope).ok()?).ok()
    }

    /// Returns a range of a block's text, with the value of `module_path`, so that it can be copied.
    #[must_use]
    pub fn source(&self, block: &Block, range: Range<usize>) -> String {
        let mut edits = Edits::default();
        edits.replace(0..range.start, "");
        edits.replace(range.end..self.text.len(), "");
        replace_module_path(&block.body, self.directory, &mut edits);
        edits.apply(self.text)
    }

    /// Returns the labels of the enclosing imports.
    pub(crate) fn namespaces(&self) -> Vec<String> {
        let imports = self.parents.iter().filter(|parent| is_import(parent));
        imports.map(|import| import.label().unwrap_or_default().to_owned()).collect()
    }
}

pub(crate) fn is_import(block: &Block) -> bool {
    block.full_name().starts_with("import.")
}

/// The files of a configuration or a module.
pub(crate) struct Module {
    /// The name and the text of each file.
    pub(crate) files: Vec<(String, String)>,
    /// The value of `module_path`.
    pub(crate) directory: String,
}

impl Module {
    pub(crate) fn of_text(name: &str, text: &str, directory: &str) -> Self {
        Self { files: vec![(name.to_owned(), text.to_owned())], directory: directory.to_owned() }
    }

    /// Reads a file, or all `*.alloy` files in a directory.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let failed = || format!("failed to read {}", path.display());
        let path = std::path::absolute(path).with_context(failed)?;

        let (directory, mut paths) = if path.is_dir() {
            let entries = std::fs::read_dir(&path).with_context(failed)?.flatten().map(|entry| entry.path());
            let is_config = |file: &PathBuf| file.is_file() && file.extension() == Some("alloy".as_ref());
            (path.as_path(), entries.filter(is_config).collect())
        } else {
            (path.parent().unwrap_or(&path), vec![path.clone()])
        };
        paths.sort();

        let mut files = Vec::new();
        for path in paths {
            let name = path.display().to_string();
            let bytes = std::fs::read(&path).with_context(|| format!("failed to read {name}"))?;
            let text =
                syntax::source_from_bytes(&name, &bytes).map_err(|error| anyhow!("{error}"))?.into_owned();
            files.push((name, text));
        }
        Ok(Self { files, directory: directory.to_string_lossy().into_owned() })
    }

    /// Returns the text of each file, without a byte order mark.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|(_, text)| text.trim_start_matches('\u{feff}'))
    }

    /// Parses each of the [`Module::texts`].
    pub(crate) fn parse(&self) -> Result<Vec<Body>> {
        let mut bodies = Vec::new();

        for ((name, _), text) in self.files.iter().zip(self.texts()) {
            let (file, diagnostics) = syntax::parse(name, text);
            if diagnostics.has_errors() {
                bail!("{diagnostics}");
            }
            bodies.push(file.body);
        }
        Ok(bodies)
    }

    /// Returns the standard library and `module_path`, with the environment of the fetcher's nodes.
    pub(crate) fn scope(&self, fetcher: Option<&Fetcher>) -> Scope {
        let library = syntax::stdlib::root(&StdlibOptions {
            stability: Stability::Experimental,
            version: String::new(),
        });

        let mut scope = library.child().with("module_path", Value::String(self.directory.as_str().into()));
        if let Some(fetcher) = fetcher {
            fetcher.add_environment(&mut scope);
        }
        scope
    }

    /// Replaces `module_path` in a file with its value. The rewritten file is in another directory, and
    /// imported files become strings.
    pub(crate) fn replace_module_path(&self, body: &Body, edits: &mut Edits) {
        replace_module_path(body, &self.directory, edits);
    }
}

fn replace_module_path(body: &Body, directory: &str, edits: &mut Edits) {
    for reference in syntax::references_in_body(body) {
        if let Some((_, span)) = reference.path.first().filter(|(name, _)| name == "module_path") {
            edits.replace(span.range(), quoted(directory));
        }
    }
}

/// Returns the location and the ID of a block, for an error.
pub(crate) fn position(block: &Block) -> String {
    format!("{}:{}: {}", block.file(), block.span().start, block.id())
}

/// Applies a [`Visitor`] to a configuration and its modules. Their sources must be constant and local.
pub struct Walker<'a> {
    visitor: &'a mut dyn Visitor,
    /// Provides the environment of a load test's nodes.
    fetcher: Option<&'a Fetcher>,
}

impl<'a> Walker<'a> {
    /// Creates a walker that reads only local files.
    pub fn new(visitor: &'a mut dyn Visitor) -> Self {
        Self { visitor, fetcher: None }
    }

    pub(crate) fn with_fetcher(visitor: &'a mut dyn Visitor, fetcher: &'a Fetcher) -> Self {
        Self { visitor, fetcher: Some(fetcher) }
    }

    /// Returns the rewritten text of a file, or of all `*.alloy` files in a directory.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed, or if the visitor rejects a block.
    pub fn path(&mut self, path: &Path) -> Result<String> {
        self.module(&Module::read(path)?)
    }

    pub(crate) fn module(&mut self, module: &Module) -> Result<String> {
        self.nested_module(module, &[], &[])
    }

    fn nested_module(
        &mut self,
        module: &Module,
        parents: &[&Block],
        importers: &[Caller<'_>],
    ) -> Result<String> {
        let bodies = module.parse()?;
        let scope = module.scope(self.fetcher);

        let siblings: Vec<&Block> = bodies.iter().flat_map(Body::blocks).collect();
        let mut callers = Caller::all(&siblings, &scope);
        callers.extend_from_slice(importers);

        let mut rewritten = String::new();
        for (text, body) in module.texts().zip(&bodies) {
            let mut edits = Edits::default();
            let location = Location {
                parents: parents.to_vec(),
                text,
                scope: scope.clone(),
                callers: callers.clone(),
                directory: &module.directory,
            };
            self.body(body, &location, &mut edits)?;

            module.replace_module_path(body, &mut edits);
            rewritten += &edits.apply(text);
            rewritten.push('\n');
        }
        Ok(rewritten)
    }

    fn body(&mut self, body: &Body, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        for block in body.blocks() {
            self.block(block, location, edits).with_context(|| position(block))?;
        }
        Ok(())
    }

    fn block(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        self.visitor.visit(block, location, edits)?;

        let mut inside = location.clone();
        inside.parents.push(block);

        if is_import(block) {
            let (modules, index) = imported(block, location)?;
            let importers = Vec::from_iter(location.callers.iter().filter_map(|caller| caller.enter(block)));

            let values = modules.iter().map(|module| self.nested_module(module, &inside.parents, &importers));
            let content = Selection { values: values.collect::<Result<_>>()?, index };
            edits.replace(block.span().range(), content.render_import(block));
        }

        if block.full_name() == "declare" && self.fetcher.is_some() {
            inside.scope = scope_of(block, &location.callers, &location.scope);
            // Only the blocks of a definition can use its imports and nested definitions.
            inside.callers = Caller::all(&Vec::from_iter(block.body.blocks()), &inside.scope);
        }

        for Block { body, .. } in containers(block) {
            self.body(body, &inside, edits)?;
        }
        Ok(())
    }
}

/// Returns the blocks that contain the components of a `declare` or `foreach`.
pub(crate) fn containers(block: &Block) -> Vec<&Block> {
    match block.full_name().as_str() {
        "declare" => vec![block],
        "foreach" => blocks(block, "template").collect(),
        _ => Vec::new(),
    }
}

/// Returns the modules that an import can load, and the index that selects one if there are several.
fn imported(import: &Block, location: &Location<'_>) -> Result<(Vec<Module>, Option<String>)> {
    if location.namespaces().len() == MAX_IMPORT_DEPTH {
        bail!("imports are nested more than {MAX_IMPORT_DEPTH} deep; remove the import cycle");
    }

    let unknown = |name: &str| {
        anyhow!(
            "{name} is known only at run time or differs between instances, so the module's writers cannot \
             be redirected; {REMEDY}"
        )
    };
    match import.full_name().as_str() {
        "import.string" => {
            let content = Selection::of(import, "content", location).ok_or_else(|| unknown("content"))?;
            let name = location.id_of(import);
            let modules = content.values.iter().map(|text| Module::of_text(&name, text, location.directory));
            Ok((modules.collect(), content.index))
        }
        "import.file" => {
            let name: OptionalSecret =
                location.constant(import, "filename").ok_or_else(|| unknown("filename"))?;
            Ok((vec![Module::read(Path::new(name.expose()))?], None))
        }
        _ => bail!("the writers of a remote module cannot be redirected; {REMEDY}"),
    }
}
