//! The kinds of blocks that a module can contain, with their schemas.

use std::collections::BTreeMap;

use runtime::Families;
use syntax::{Schema, Stability};

/// A component, or a block that the runtime provides.
pub(crate) struct BlockType {
    pub name: &'static str,
    pub arguments: &'static Schema,
    pub exports: Option<&'static Schema>,
    pub stability: Stability,
}

impl BlockType {
    /// Returns whether blocks of this type need a label. Settings, such as `logging`, have none.
    pub fn has_label(&self) -> bool {
        self.name.contains('.') || ["argument", "export", "foreach"].contains(&self.name)
    }
}

/// All types of blocks by name.
pub(crate) struct Catalog(BTreeMap<&'static str, BlockType>);

impl Catalog {
    pub fn new(families: Families) -> Self {
        let components = families.iter().flat_map(|family| family.iter()).map(|registration| BlockType {
            name: registration.name,
            arguments: (registration.arguments)(),
            exports: (!registration.provides_module_source()).then(registration.exports),
            stability: registration.stability,
        });

        let builtins = runtime::builtin_blocks().into_iter().map(|(name, arguments)| {
            let stability = if name == "foreach" { Stability::Experimental } else { Stability::default() };
            BlockType { name, arguments, exports: None, stability }
        });

        Self(components.chain(builtins).map(|block_type| (block_type.name, block_type)).collect())
    }

    pub fn get(&self, name: &str) -> Option<&BlockType> {
        self.0.get(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = &BlockType> {
        self.0.values()
    }
}
