//! The web UI, the terminal commands and the mixin.

mod browser;
mod browser_cluster;
mod browser_updates;
