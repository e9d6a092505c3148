//! The arguments of `prometheus.exporter.windows`.

use syntax::Block;

use super::selection;
use super::unsupported_blocks::{
    Dfsr, EnabledList, Filetime, Iis, IncludeExclude, LegacyIncludeExclude, Msmq, Mssql, Performancecounter,
    Process, TextfileDirectories, Update,
};

const MATCH_ALL: &str = "^.+$";
const MATCH_NONE: &str = "^$";

/// Exposes the metrics of a Windows host with the main collectors of windows_exporter, as a preview.
/// It has been tested under Wine, but not on Windows itself.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "selection::component_warnings")]
pub struct Arguments {
    /// Collectors to run. The default ones and `memory` are implemented.
    #[syntax(default = selection::DEFAULTS.map(str::to_owned).to_vec())]
    pub enabled_collectors: Vec<String>,
    /// Settings of the `logical_disk` collector.
    #[syntax(block)]
    pub logical_disk: LogicalDisk,
    /// Settings of the `net` collector.
    #[syntax(block)]
    pub net: Net,
    /// Settings of the `service` collector.
    #[syntax(block)]
    pub service: Service,
    /// Has no effect, as in Alloy. Use the `net` block.
    #[syntax(block, ignored)]
    pub network: LegacyIncludeExclude,
    /// Has no effect, as in Alloy.
    #[syntax(block, ignored)]
    pub msmq: Msmq,
    /// The `dfsr` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub dfsr: Dfsr,
    /// The `exchange` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub exchange: EnabledList,
    /// The `iis` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub iis: Iis,
    /// The `mssql` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub mssql: Mssql,
    /// The `physical_disk` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub physical_disk: IncludeExclude,
    /// The `printer` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub printer: IncludeExclude,
    /// The `process` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub process: Process,
    /// The `scheduled_task` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub scheduled_task: IncludeExclude,
    /// The `smb` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub smb: EnabledList,
    /// The `smbclient` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub smb_client: EnabledList,
    /// The `smtp` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub smtp: LegacyIncludeExclude,
    /// The `textfile` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub text_file: TextfileDirectories,
    /// The `textfile` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub textfile: TextfileDirectories,
    /// The `tcp` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub tcp: EnabledList,
    /// The `update` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub update: Update,
    /// The `filetime` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub filetime: Filetime,
    /// The `performancecounter` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub performancecounter: Performancecounter,
    /// The `mscluster` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub mscluster: EnabledList,
    /// The `netframework` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub netframework: EnabledList,
    /// The `dns` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub dns: EnabledList,
    /// The `time` collector is not implemented. Run windows_exporter for it.
    #[syntax(block, unsupported)]
    pub time: EnabledList,
}

/// Settings of the `logical_disk` collector.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "selection::logical_disk_warnings")]
pub struct LogicalDisk {
    /// Groups of metrics to collect. `metrics` is space and I/O, and `bitlocker_status` is not implemented.
    #[syntax(default = vec![selection::METRICS.to_owned()])]
    pub enabled_list: Vec<String>,
    /// Regular expression that the whole name of a volume, such as `C:`, must match.
    #[syntax(default = MATCH_ALL.to_owned())]
    pub include: String,
    /// Regular expression for the whole names of the volumes to omit.
    #[syntax(default = MATCH_NONE.to_owned())]
    pub exclude: String,
    /// Has no effect, as in Alloy. Use `include`.
    #[syntax(ignored)]
    pub whitelist: String,
    /// Has no effect, as in Alloy. Use `exclude`.
    #[syntax(ignored)]
    pub blacklist: String,
}

/// Settings of the `net` collector.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "selection::net_warnings")]
pub struct Net {
    /// Groups of metrics to collect: `metrics` for traffic, and `nic_info` for status and addresses.
    #[syntax(default = selection::NET_GROUPS.map(str::to_owned).to_vec())]
    pub enabled_list: Vec<String>,
    /// Regular expression that the whole `nic` label of an adapter must match.
    #[syntax(default = MATCH_ALL.to_owned())]
    pub include: String,
    /// Regular expression for the whole `nic` labels of the adapters to omit.
    #[syntax(default = MATCH_NONE.to_owned())]
    pub exclude: String,
}

/// Settings of the `service` collector.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "selection::service_warnings")]
pub struct Service {
    /// Regular expression that the whole name of a service must match. The display name is not used.
    #[syntax(default = MATCH_ALL.to_owned())]
    pub include: String,
    /// Regular expression for the whole names of the services to omit.
    #[syntax(default = MATCH_NONE.to_owned())]
    pub exclude: String,
    /// Has no effect, as in Alloy.
    #[syntax(ignored)]
    pub use_api: String,
    /// Has no effect, as in Alloy. Use `include` and `exclude`.
    #[syntax(ignored)]
    pub where_clause: String,
    /// Has no effect, as in Alloy.
    #[syntax(ignored)]
    pub enable_v2_collector: String,
}
