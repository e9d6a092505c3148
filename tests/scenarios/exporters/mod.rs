//! Embedded exporters, compared with the exporters that they replace.

mod host;
