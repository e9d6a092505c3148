//! Lists of targets as Prometheus reads them from files and over HTTP, for `discovery.file`, `discovery.http`
//! and ScrapeConfigs.

mod groups;
mod http;
mod stream;

pub use groups::from_json;
pub use groups::from_yaml;
pub use http::HttpList;
pub use stream::{Document, JsonParser, MAX_DOCUMENT_BYTES};
