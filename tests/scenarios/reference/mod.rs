//! The reference installation.

mod delivery;
