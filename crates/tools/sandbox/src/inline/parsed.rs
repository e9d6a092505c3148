//! The text of a module with what its blocks read in each instance, and the text that results from both.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use anyhow::Result;
use syntax::ast::{Block, Body};
use syntax::{Scope, quoted};

use super::placeholder::Placeholder;
use crate::edit::Edits;
use crate::fetch::Fetcher;
use crate::modules::{Module, containers, is_import};
use crate::selection::Selection;

/// A configuration or an imported module.
pub(super) struct ParsedModule {
    module: Module,
    bodies: Vec<Body>,
    scope: Scope,
    /// What each import and `local.file` reads. Those in unused definitions have no entry.
    sources: RefCell<HashMap<BlockPosition, Sources>>,
}

#[derive(PartialEq, Eq, Hash)]
struct BlockPosition {
    file: Arc<str>,
    offset: usize,
}

impl BlockPosition {
    fn of(block: &Block) -> Self {
        Self { file: block.file().clone(), offset: block.span().range().start }
    }
}

/// What a block reads in an instance.
pub(super) enum Source {
    Module(Rc<ParsedModule>),
    /// The path of a `local.file`.
    File(String),
    /// It cannot be determined before the test.
    Unknown,
}

impl PartialEq for Source {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Module(own), Self::Module(other)) => Rc::ptr_eq(own, other),
            (Self::File(own), Self::File(other)) => own == other,
            (Self::Unknown, Self::Unknown) => true,
            _ => false,
        }
    }
}

/// Lets a node recognize an instance by the arguments and variables that a block uses.
pub(super) struct InstanceKey {
    /// The expression, which is the same in all instances.
    pub(super) expression: String,
    /// Its value in this instance.
    pub(super) value: String,
}

/// What a block reads in all instances.
#[derive(Default)]
struct Sources {
    distinct: Vec<Source>,
    key_expression: String,
    /// The position of each known source in `distinct`, by the value of the key.
    positions: BTreeMap<String, usize>,
}

impl Sources {
    /// Returns the attribute that gives each instance the `text` of its source.
    fn selection(&self, mut text: impl FnMut(&Source) -> String) -> Selection {
        if self.distinct.len() < 2 || self.positions.is_empty() {
            let known = self.distinct.iter().find(|source| **source != Source::Unknown);
            return Selection::constant(text(known.unwrap_or(&Source::Unknown)));
        }

        // The numbers start at 1, because `coalesce` skips 0.
        let numbers =
            self.positions.iter().map(|(key, position)| format!("{} = {}", quoted(key), position + 1));
        let numbers = Vec::from_iter(numbers).join(", ");
        let default = self.distinct.iter().position(|source| *source == Source::Unknown).unwrap_or(0) + 1;

        Selection {
            values: self.distinct.iter().map(text).collect(),
            index: Some(format!("coalesce({{{numbers}}}[{}], {default}) - 1", self.key_expression)),
        }
    }
}

impl ParsedModule {
    pub(super) fn new(module: Module, fetcher: &Fetcher) -> Result<Rc<Self>> {
        let bodies = module.parse()?;
        let scope = module.scope(Some(fetcher));

        Ok(Rc::new(Self { module, bodies, scope, sources: RefCell::default() }))
    }

    /// Returns the top-level blocks of all files.
    pub(super) fn blocks(&self) -> Vec<&Block> {
        self.bodies.iter().flat_map(Body::blocks).collect()
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.scope
    }

    pub(super) fn directory(&self) -> &str {
        &self.module.directory
    }

    /// Whether the texts and the directory are equal. The name of a string depends on its importer.
    pub(super) fn has_content_of(&self, module: &Module) -> bool {
        self.module.directory == module.directory && self.module.texts().eq(module.texts())
    }

    /// Returns the copy of `module` that this import has loaded for another instance.
    pub(super) fn imported_before(&self, import: &Block, module: &Module) -> Option<Rc<Self>> {
        let sources = self.sources.borrow();

        sources.get(&BlockPosition::of(import))?.distinct.iter().find_map(|source| match source {
            Source::Module(known) if known.has_content_of(module) => Some(known.clone()),
            _ => None,
        })
    }

    /// Records what a block reads in the instance with this key.
    pub(super) fn record(&self, block: &Block, source: Source, key: Option<InstanceKey>) {
        let mut sources = self.sources.borrow_mut();
        let sources = sources.entry(BlockPosition::of(block)).or_default();

        let position = sources.distinct.iter().position(|known| *known == source);
        if let Some(key) = key.filter(|_| source != Source::Unknown) {
            sources.key_expression = key.expression;
            sources.positions.entry(key.value).or_insert(position.unwrap_or(sources.distinct.len()));
        }
        if position.is_none() {
            sources.distinct.push(source);
        }
    }

    /// Returns the text of each file, with the recorded sources as literals. Sets `discards_samples` if a
    /// placeholder that runs may receive samples.
    pub(super) fn render(&self, fetcher: &Fetcher, discards_samples: &mut bool) -> Vec<String> {
        let siblings = self.blocks();
        let mut files = Vec::new();

        for (text, body) in self.module.texts().zip(&self.bodies) {
            let mut renderer = Renderer { module: self, fetcher, edits: Edits::default(), discards_samples };
            renderer.body(body, &siblings);

            let mut edits = renderer.edits;
            self.module.replace_module_path(body, &mut edits);
            files.push(edits.apply(text) + "\n");
        }
        files
    }
}

/// Edits one file.
struct Renderer<'a> {
    module: &'a ParsedModule,
    fetcher: &'a Fetcher,
    edits: Edits,
    discards_samples: &'a mut bool,
}

impl Renderer<'_> {
    /// `siblings` are the blocks that can use the imports of `body`, including those of other files.
    fn body(&mut self, body: &Body, siblings: &[&Block]) {
        let recorded = self.module.sources.borrow();
        let unused = Sources::default();

        for block in body.blocks() {
            let sources = recorded.get(&BlockPosition::of(block)).unwrap_or(&unused);

            if is_import(block) {
                self.import(block, sources, siblings);
            } else if block.full_name() == "local.file" {
                let filename = sources.selection(|source| match source {
                    Source::File(path) => path.clone(),
                    _ => String::new(),
                });
                self.edits.set(block, "filename", &filename.render());
            }

            for Block { body, .. } in containers(block) {
                self.body(body, &Vec::from_iter(body.blocks()));
            }
        }
    }

    fn import(&mut self, import: &Block, sources: &Sources, siblings: &[&Block]) {
        let content = sources.selection(|source| match source {
            Source::Module(module) => module.render(self.fetcher, self.discards_samples).concat(),
            _ => {
                let placeholder = Placeholder::new(import, siblings, self.fetcher);
                *self.discards_samples |= !sources.distinct.is_empty() && placeholder.receives_samples();
                placeholder.render()
            }
        });

        self.edits.replace(import.span().range(), content.render_import(import));
    }
}
