//! Profiles of other programs and of the collector.

mod profiling;
