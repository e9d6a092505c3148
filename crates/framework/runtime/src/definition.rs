//! The origin and running version of a custom component's definition.

use syntax::Value;

use crate::graph::{Graph, Node};
use crate::module::MODULE_PATH;
use crate::plan::Kind;
use crate::source::sha256;

/// The `declare` block that a custom component runs. After a rejected update, this is the previous version.
#[derive(Clone, Debug)]
pub struct Definition {
    /// File and line.
    pub location: String,
    /// The ID of the import component that fetched the definition from a server.
    pub import: Option<String>,
    /// `commit …` for a Git repository, or else `sha256 …` of the file's content.
    pub version: String,
}

impl Definition {
    pub(crate) fn for_node(graph: &Graph, node: &Node) -> Option<Self> {
        if !matches!(node.kind, Kind::Custom) {
            return None;
        }
        let module =
            graph.descendants(&node.id).map(|inner| &inner.module).find(|module| module.id() == &*node.id)?;
        let (_, declare) = module.instantiations().next()?;
        let import = module.origin.as_ref().and_then(|id| graph.get(id));
        // `import.git` stores each commit in a directory named after its hash.
        let commit = match module.scope().lookup(MODULE_PATH) {
            Some(Value::String(path))
                if import.is_some_and(|import| import.block.full_name() == "import.git") =>
            {
                path.rsplit('/')
                    .find(|name| name.len() >= 40 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
            }
            _ => None,
        };
        let version = match commit {
            Some(commit) => format!("commit {commit}"),
            None => format!("sha256 {}", sha256(graph.sources.get(declare.file())?)),
        };
        let location = format!("{}:{}", declare.file(), declare.header_span().start.line);
        Some(Self { location, import: import.map(|import| import.id.to_string()), version })
    }
}
