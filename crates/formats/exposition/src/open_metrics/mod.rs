//! Lexes OpenMetrics lines as Prometheus does (`model/textparse/openmetricslex.l`, `openmetricsparse.go`).
//! The `parser` module drives the visitor.
//!
//! Unlike in the Prometheus text format, exactly one space separates the parts of a line, braces contain no
//! spaces, blank lines and free-form comments are not allowed, and the body ends with `# EOF`. Raw newlines
//! are allowed only in quoted names.
//!
//! The Prometheus lexer skips NULs inside HELP, TYPE and UNIT lines and label values, and directly after a
//! value's closing quote. NULs are invalid everywhere else.

pub(crate) mod comment;
pub(crate) mod series;
pub(crate) mod start_timestamps;
pub(crate) mod tail;
