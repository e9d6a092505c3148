//! The glob dialects of Go programs.

mod gobwas;
mod wildcard;

pub use self::gobwas::gobwas_regex;
pub use self::wildcard::{Dialect, Wildcard};
