//! Lists of targets as Prometheus reads them from files and over HTTP, for `discovery.file`, `discovery.http`
//! and ScrapeConfigs.

mod groups;
mod http;

pub use groups::from_json;
pub use groups::from_yaml;
pub use http::HttpList;
