//! The recipes of `docs/guides/backends.md`.

mod recipes;
