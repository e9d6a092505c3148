//! Sources of log lines.

mod ignored_files;
