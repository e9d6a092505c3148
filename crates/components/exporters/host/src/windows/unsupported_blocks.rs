//! The blocks of the collectors that are not implemented. They are decoded so that configurations load.

use std::time::Duration;

use syntax::Block;

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Dfsr {
    /// Has no effect.
    pub sources_enabled: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct EnabledList {
    /// Has no effect.
    pub enabled_list: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Iis {
    /// Has no effect.
    pub app_exclude: String,
    /// Has no effect.
    pub app_include: String,
    /// Has no effect.
    pub site_exclude: String,
    /// Has no effect.
    pub site_include: String,
    /// Has no effect.
    pub app_blacklist: String,
    /// Has no effect.
    pub app_whitelist: String,
    /// Has no effect.
    pub site_blacklist: String,
    /// Has no effect.
    pub site_whitelist: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Msmq {
    /// Has no effect.
    pub where_clause: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Mssql {
    /// Has no effect.
    pub enabled_classes: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct LegacyIncludeExclude {
    /// Has no effect.
    pub exclude: String,
    /// Has no effect.
    pub include: String,
    /// Has no effect.
    pub blacklist: String,
    /// Has no effect.
    pub whitelist: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct IncludeExclude {
    /// Has no effect.
    pub exclude: String,
    /// Has no effect.
    pub include: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Process {
    /// Has no effect.
    pub exclude: String,
    /// Has no effect.
    pub include: String,
    /// Has no effect.
    pub blacklist: String,
    /// Has no effect.
    pub whitelist: String,
    /// Has no effect.
    pub enable_iis_worker_process: bool,
    /// Has no effect.
    pub counter_version: u64,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct TextfileDirectories {
    /// Has no effect.
    pub text_file_directory: String,
    /// Has no effect.
    pub directories: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Update {
    /// Has no effect.
    pub online: bool,
    /// Has no effect.
    pub scrape_interval: Duration,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Filetime {
    /// Has no effect.
    pub file_patterns: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Performancecounter {
    /// Has no effect.
    pub objects: String,
}
