//! The Windows executable.

mod wine;
