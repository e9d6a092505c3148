//! Replaces the imports of a configuration with their content.
//!
//! The source of an import can depend on the arguments of its module or on a `foreach` item. This pass
//! therefore instantiates the configuration as the runtime would, and records what each instance imports
//! ([`parsed`]). A source that depends on a running component is replaced by a [`placeholder`].

mod instance;
mod parsed;
mod placeholder;

use std::collections::HashMap;
use std::rc::Rc;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use syntax::ast::Block;
use syntax::{FromValue as _, OptionalSecret, Scope, Value};

use crate::fetch::Fetcher;
use crate::modules::{MAX_IMPORT_DEPTH, Module, containers, is_import, position};
use instance::Instance;
use parsed::{ParsedModule, Source};

/// The maximum number of module instances, as in the runtime.
const MAX_INSTANCES: usize = 100_000;

/// A configuration whose imports are all `import.string` with literal content.
#[derive(Default)]
pub(crate) struct Inlined {
    /// The text of each file.
    pub(crate) files: Vec<String>,
    /// What was downloaded or left out.
    pub(crate) notes: Vec<String>,
    /// The IDs of the imports whose source is known only at run time, and `remotecfg`.
    pub(crate) unresolved: Vec<String>,
    /// Whether samples may be sent to a module that is left out.
    pub(crate) discards_samples: bool,
}

/// Inlines the modules of a configuration.
///
/// # Errors
/// Fails if a file cannot be read or parsed, or if a module that is in use cannot be downloaded.
pub(crate) fn inline(module: Module, fetcher: &Fetcher) -> Result<Inlined> {
    let root = ParsedModule::new(module, fetcher)?;
    let mut inliner = Inliner { fetcher, importing: Vec::new(), instances: 0, result: Inlined::default() };
    inliner.expand(&root.blocks(), Instance::of_module(&root, String::new(), 0), None)?;

    let mut result = inliner.result;
    result.files = root.render(fetcher, &mut result.discards_samples);
    Ok(result)
}

/// The custom components that the blocks of one instance can use.
struct Definitions {
    outer: Option<Rc<Definitions>>,
    /// The module whose text contains the definitions, and their [`Instance::path`].
    module: Rc<ParsedModule>,
    path: String,
    declares: HashMap<String, Block>,
    imports: HashMap<String, Imported>,
}

/// The result of an import in one instance.
enum Imported {
    Loaded(Rc<Definitions>),
    /// The source is known only at run time.
    LeftOut,
    /// The download failed. As on a node, that matters only if a block uses the module.
    Failed(String),
}

impl Definitions {
    /// Returns the `declare` of a custom component and the definitions around it. Returns `None` for other
    /// blocks, and for a module that is left out.
    fn find<'a>(self: &'a Rc<Self>, name: &str) -> Result<Option<(&'a Block, &'a Rc<Self>)>> {
        if let Some(declare) = self.declares.get(name) {
            return Ok(Some((declare, self)));
        }

        let import = name.split_once('.').and_then(|(label, rest)| Some((self.imports.get(label)?, rest)));
        match (import, &self.outer) {
            (Some((Imported::Loaded(module), rest)), _) => {
                Ok(module.declares.get(rest).map(|declare| (declare, module)))
            }
            (Some((Imported::Failed(error), _)), _) => {
                bail!("{error}; correct that, or save the module in a file and import it with import.file")
            }
            (None, Some(outer)) => outer.find(name),
            (Some((Imported::LeftOut, _)), _) | (None, None) => Ok(None),
        }
    }
}

struct Inliner<'a> {
    fetcher: &'a Fetcher,
    /// The modules whose own imports are being resolved, outermost first.
    importing: Vec<Rc<ParsedModule>>,
    instances: usize,
    result: Inlined,
}

impl Inliner<'_> {
    /// Resolves the imports among the blocks of an instance, and then those of the instances inside it.
    fn expand<'a>(
        &mut self,
        blocks: &[&'a Block],
        instance: Instance<'a>,
        outer: Option<Rc<Definitions>>,
    ) -> Result<Rc<Definitions>> {
        self.instances += 1;
        ensure!(self.instances <= MAX_INSTANCES, "the configuration has more than {MAX_INSTANCES} modules");
        ensure!(
            instance.depth <= MAX_IMPORT_DEPTH,
            "{}: modules are nested more than {MAX_IMPORT_DEPTH} deep; remove the cycle",
            instance.path.trim_end_matches('/')
        );

        let instance = instance.with_documents(blocks);
        let (mut declares, mut imports) = (HashMap::new(), HashMap::new());
        for &block in blocks {
            let label = block.label().unwrap_or_default().to_owned();
            match block.full_name().as_str() {
                "declare" => drop(declares.insert(label, block.clone())),
                "local.file" => instance.record_file(block),
                "remotecfg" => self.result.unresolved.push(block.id()),
                _ if is_import(block) => drop(imports.insert(label, self.import(block, &instance)?)),
                _ => {}
            }
        }

        let (module, path) = (instance.module.clone(), instance.path.clone());
        let definitions = Rc::new(Definitions { outer, module, path, declares, imports });
        for &block in blocks {
            self.instantiate(block, &instance, &definitions)?;
        }
        Ok(definitions)
    }

    /// Expands a block if it is a `foreach` or a custom component.
    fn instantiate<'a>(
        &mut self,
        block: &'a Block,
        caller: &Instance<'a>,
        definitions: &Rc<Definitions>,
    ) -> Result<()> {
        if block.full_name() == "foreach" {
            let templates = containers(block);
            let blocks = Vec::from_iter(templates.iter().flat_map(|template| template.body.blocks()));

            for item in caller.items(block) {
                self.expand(&blocks, item, Some(definitions.clone()))?;
            }
        } else if let Some((declare, around)) = definitions.find(&block.full_name())? {
            let path = format!("{}{}/", around.path, declare.id());
            let instance = Instance::of_module(&around.module, path, caller.depth + 1)
                .with_arguments(declare, block, caller);

            self.expand(&Vec::from_iter(declare.body.blocks()), instance, Some(around.clone()))?;
        }
        Ok(())
    }

    fn import(&mut self, import: &Block, instance: &Instance<'_>) -> Result<Imported> {
        let id = format!("{}{}", instance.path, import.id());
        let is_remote = !["import.file", "import.string"].contains(&import.full_name().as_str());

        let (imported, source) = match self.load(import, instance, &id).with_context(|| position(import)) {
            Ok(Some(definitions)) => {
                if is_remote {
                    self.note(format!("{id}: downloaded once"));
                }
                let source = Source::Module(definitions.module.clone());
                (Imported::Loaded(definitions), source)
            }
            Ok(None) => {
                self.note(format!(
                    "{id}: left out with its components, because its source is known only at run time"
                ));
                if !self.result.unresolved.contains(&id) {
                    self.result.unresolved.push(id);
                }
                (Imported::LeftOut, Source::Unknown)
            }
            Err(error) if is_remote => {
                self.note(format!("{id}: left out, because it is unused and cannot be loaded"));
                (Imported::Failed(format!("{error:#}")), Source::Unknown)
            }
            Err(error) => return Err(error),
        };

        instance.record(import, source);
        Ok(imported)
    }

    /// Returns the definitions of an import, or `None` if its source is known only at run time.
    fn load(&mut self, import: &Block, instance: &Instance<'_>, id: &str) -> Result<Option<Rc<Definitions>>> {
        let Some(scope) = instance.scope_for(import, self.fetcher)? else { return Ok(None) };

        let module = match import.full_name().as_str() {
            "import.string" => {
                Module::of_text(id, &text(import, "content", &scope)?, instance.module.directory())
            }
            "import.file" => Module::read(&self.fetcher.locate(&text(import, "filename", &scope)?))?,
            _ => self.fetcher.module(import, &scope)?,
        };
        ensure!(
            !self.importing.iter().any(|outer| outer.has_content_of(&module)),
            "the module imports itself; remove the import cycle"
        );

        // Instances with the same source share one copy, which then records the imports of all of them.
        let module = match instance.module.imported_before(import, &module) {
            Some(known) => known,
            None => ParsedModule::new(module, self.fetcher)?,
        };

        self.importing.push(module.clone());
        let inside = Instance::of_module(&module, format!("{id}/"), instance.depth + 1);
        let definitions = self.expand(&module.blocks(), inside, None);
        self.importing.pop();
        definitions.map(Some)
    }

    fn note(&mut self, note: String) {
        if !self.result.notes.contains(&note) {
            self.result.notes.push(note);
        }
    }
}

/// Evaluates a required attribute to a string.
fn text(block: &Block, name: &str, scope: &Scope) -> Result<String> {
    let attribute = block.body.attribute(name).with_context(|| format!("{name} is missing"))?;
    let value: Value = syntax::eval(&attribute.value, scope).map_err(|errors| anyhow!("{errors}"))?;

    let text = OptionalSecret::from_value(&value).ok().with_context(|| format!("{name} must be a string"))?;
    Ok(text.expose().to_owned())
}
