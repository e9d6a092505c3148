//! The `collector` program, except for its `main` function.

mod app;
mod cli;
mod http;
mod logging;
mod registry;
mod release;
mod scale;
mod shutdown;
mod spans;

// Tests that time pages have the program's allocator.
use allocator as _;
pub use cli::main;
