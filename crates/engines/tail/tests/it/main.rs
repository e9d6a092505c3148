//! Tests on a real disk that every line is delivered once, whatever happens to its file or its reader.

#![allow(clippy::unwrap_used)]

mod acknowledgement;
mod identity;
#[cfg(unix)]
mod names;
mod poll_interval;
mod randomized;
mod recovery;
mod retention;
mod rotation;
mod support;
mod text;
mod unseen;
