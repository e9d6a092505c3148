//! The reference installation.

mod rollout;
