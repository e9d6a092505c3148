//! The discovery of targets.

mod diagnosis;
mod kubernetes;
