//! The settings of a scrape job as evaluated values.

mod config;
mod protocol;
mod rules;

pub use config::{Config, ConfigError, DEFAULT_MAX_BODY_SIZE, Ownership, ScrapeLimits};
pub use protocol::{Escaping, Format, ScrapeProtocol, UnknownProtocol};
pub use rules::{NameValidation, Rules};
