//! Parses and formats times with Go's reference-time layouts, such as `Mon Jan _2 15:04:05 MST 2006`
//! (<https://pkg.go.dev/time#Layout>).

mod fields;
mod format;
mod layout;
mod parser;

pub use self::fields::{Fields, abbreviation_offset, local_offset};
pub use self::format::Time;
pub use self::layout::{Layout, Names};
pub use self::parser::FindName;
