//! Storage fault injection. The invariant: every accepted row is delivered, still on disk, or counted and
//! logged as lost with its cause.

pub(crate) mod faults;
mod harness;
mod log;
mod parking;
mod queue;
