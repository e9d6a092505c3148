//! Files on a real disk: every line once, whatever happens to its file and to whoever reads it.

#![allow(clippy::unwrap_used)]

mod acknowledgement;
mod identity;
mod pace;
mod recovery;
mod rotation;
mod schedule;
mod support;
mod text;
