//! The web UI, the terminal commands and the mixin.

mod advice;
mod browser_playground;
mod dead_ends;
mod mixin;
mod support_bundle;
mod terminal;
