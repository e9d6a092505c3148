//! Profiles of other programs and of the collector.

mod go_program;
