//! The glob dialects of Go programs.

mod gobwas;
mod paths;
mod wildcard;

pub use self::gobwas::gobwas_regex;
pub use self::paths::{Expansion, PathPattern, has_wildcards};
pub use self::wildcard::{Dialect, Wildcard};
