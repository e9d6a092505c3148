//! The names of the labels that identify a target.

pub(crate) const ADDRESS: &str = "__address__";
pub(crate) const SCHEME: &str = "__scheme__";
pub(crate) const METRICS_PATH: &str = "__metrics_path__";
pub(crate) const PARAM: &str = "__param_";
pub(crate) const INTERVAL: &str = "__scrape_interval__";
pub(crate) const UNIX_SOCKET: &str = "__unix_socket__";
pub(crate) const JOB: &str = "job";
