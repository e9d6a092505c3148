//! Tests with real editors.

mod neovim;
