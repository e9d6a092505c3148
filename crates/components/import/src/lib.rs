//! The `import.*` components and `remotecfg`, which load configuration from remote sources.
//!
//! The runtime loads what these components export. See `crates/framework/runtime/src/import/mod.rs`, which
//! also implements `import.string` and `import.file`.

pub mod git;
pub mod http;
pub mod remotecfg;

use component::remote::RemoteComponent;
use component::{ModuleSource, ModuleSourceData};
use component::{Registration, Replicas};
use syntax::Block;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<RemoteComponent<git::Git>>(Replicas::Local),
    Registration::of::<RemoteComponent<http::Http>>(Replicas::Local),
    Registration::of::<remotecfg::RemoteConfig>(Replicas::Local),
];

/// The exports of these components.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The imported source text. It is used by the runtime; configurations use its custom components by name
    /// and do not reference this export.
    #[syntax(attr, required)]
    pub definitions: ModuleSource,
}

impl Exports {
    /// Builds the exports from files and the directory that `module_path` evaluates to.
    fn from_files(files: Vec<(String, String)>, directory: String) -> Self {
        Self {
            definitions: ModuleSource(
                ModuleSourceData { files, directory, ..ModuleSourceData::default() }.into(),
            ),
        }
    }
}
