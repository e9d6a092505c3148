//! Memory limits and heavy inputs for the overload tests.

pub mod cgroup;
pub mod traffic;
