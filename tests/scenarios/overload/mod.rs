//! A collector that lacks memory.

mod mixed;
