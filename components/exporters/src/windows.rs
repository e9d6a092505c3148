//! `prometheus.exporter.windows`: a placeholder whose target has no metrics. As in Alloy, this lets Windows
//! and Linux machines share one configuration.

use std::time::Duration;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, Setup};
use syntax::Block;

/// Not implemented: the component loads, but its target has no metrics, even on Windows.
/// Run windows_exporter on Windows machines and scrape it with `prometheus.scrape`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Arguments {
    /// Has no effect.
    pub enabled_collectors: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub dfsr: Dfsr,
    /// Has no effect.
    #[syntax(block)]
    pub exchange: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub iis: Iis,
    /// Has no effect.
    #[syntax(block)]
    pub logical_disk: LogicalDisk,
    /// Has no effect.
    #[syntax(block)]
    pub msmq: Msmq,
    /// Has no effect.
    #[syntax(block)]
    pub mssql: Mssql,
    /// Has no effect.
    #[syntax(block)]
    pub network: LegacyIncludeExclude,
    /// Has no effect.
    #[syntax(block)]
    pub physical_disk: IncludeExclude,
    /// Has no effect.
    #[syntax(block)]
    pub printer: IncludeExclude,
    /// Has no effect.
    #[syntax(block)]
    pub process: Process,
    /// Has no effect.
    #[syntax(block)]
    pub scheduled_task: IncludeExclude,
    /// Has no effect.
    #[syntax(block)]
    pub service: Service,
    /// Has no effect.
    #[syntax(block)]
    pub smb: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub smb_client: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub smtp: LegacyIncludeExclude,
    /// Has no effect.
    #[syntax(block)]
    pub text_file: TextfileDirectories,
    /// Has no effect.
    #[syntax(block)]
    pub textfile: TextfileDirectories,
    /// Has no effect.
    #[syntax(block)]
    pub tcp: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub update: Update,
    /// Has no effect.
    #[syntax(block)]
    pub filetime: Filetime,
    /// Has no effect.
    #[syntax(block)]
    pub performancecounter: Performancecounter,
    /// Has no effect.
    #[syntax(block)]
    pub mscluster: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub netframework: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub dns: EnabledList,
    /// Has no effect.
    #[syntax(block)]
    pub net: Net,
    /// Has no effect.
    #[syntax(block)]
    pub time: EnabledList,
}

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
pub struct LogicalDisk {
    /// Has no effect.
    pub enabled_list: Vec<String>,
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
pub struct Service {
    /// Has no effect.
    pub exclude: String,
    /// Has no effect.
    pub include: String,
    /// Has no effect.
    pub use_api: String,
    /// Has no effect.
    pub where_clause: String,
    /// Has no effect.
    pub enable_v2_collector: String,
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

/// Has no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Net {
    /// Has no effect.
    pub enabled_list: Vec<String>,
    /// Has no effect.
    pub exclude: String,
    /// Has no effect.
    pub include: String,
}

/// The `prometheus.exporter.windows` component.
pub struct Windows;

impl Exporter for Windows {
    const NAME: &'static str = "prometheus.exporter.windows";
    const ALTERNATIVE: Option<&'static str> =
        Some("run windows_exporter on Windows hosts and scrape it with prometheus.scrape");
    type Arguments = Arguments;

    fn new(_: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self)
    }

    fn instance(&self, _: &Setup) -> String {
        component::exporter::hostname()
    }

    fn degradation(&self) -> Option<String> {
        Self::ALTERNATIVE.map(|alternative| {
            format!("this exporter is not implemented and its target has no metrics; {alternative}")
        })
    }

    async fn collect(&self, _: &Scrape, _: &mut Families) -> Result<(), String> {
        Ok(())
    }
}
