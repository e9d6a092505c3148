//! Clusters that need the whole machine.

mod scale;
