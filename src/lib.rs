//! The `collector` program, except for its `main` function.

mod app;
mod cli;
mod registry;
mod release;
mod shutdown;

// Tests that time pages have the program's allocator.
use allocator as _;
pub use cli::main;
