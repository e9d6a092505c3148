//! What `prometheus.exporter.unix` takes: Alloy's arguments. Those of collectors that are not here yet have
//! no effect.

use std::time::Duration;

use syntax::Block;

/// Exposes metrics of the machine: CPU, memory, disks, network.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Has no effect: the collector's own metrics are those of `prometheus.exporter.self`.
    pub include_exporter_metrics: bool,
    /// Where `/proc` is: in a container, that of the machine is mounted somewhere.
    #[syntax(default = "/proc".to_owned())]
    pub procfs_path: String,
    /// Where `/sys` is.
    #[syntax(default = "/sys".to_owned())]
    pub sysfs_path: String,
    /// Where `/` is.
    #[syntax(default = "/".to_owned())]
    pub rootfs_path: String,
    /// Where udev keeps what it knows of disks.
    #[syntax(default = "/run/udev/data".to_owned())]
    pub udev_data_path: String,
    /// Collectors that run beside the usual ones. This counts more than `disable_collectors`.
    pub enable_collectors: Vec<String>,
    /// Collectors that don't run.
    pub disable_collectors: Vec<String>,
    /// Collectors that run instead of the usual ones.
    pub set_collectors: Vec<String>,
    /// Entries of the ARP table.
    #[syntax(block)]
    pub arp: Arp,
    /// Caches for disks.
    #[syntax(block)]
    pub bcache: Bcache,
    /// CPUs.
    #[syntax(block)]
    pub cpu: Cpu,
    /// Disks.
    #[syntax(block)]
    pub disk: Disk,
    /// Has no effect.
    #[syntax(block)]
    pub ethtool: Ethtool,
    /// File systems.
    #[syntax(block)]
    pub filesystem: Filesystem,
    /// Sensors.
    #[syntax(block)]
    pub hwmon: Hwmon,
    /// Load balancing of the kernel.
    #[syntax(block)]
    pub ipvs: Ipvs,
    /// Has no effect.
    #[syntax(block)]
    pub ntp: Ntp,
    /// What network devices are.
    #[syntax(block)]
    pub netclass: Netclass,
    /// What network devices do.
    #[syntax(block)]
    pub netdev: Netdev,
    /// Counters of network protocols.
    #[syntax(block)]
    pub netstat: Netstat,
    /// Has no effect.
    #[syntax(block)]
    pub perf: Perf,
    /// Power supplies.
    #[syntax(block)]
    pub powersupply: Powersupply,
    /// Has no effect.
    #[syntax(block)]
    pub runit: Runit,
    /// Has no effect.
    #[syntax(block)]
    pub supervisord: Supervisord,
    /// Settings of the kernel, if `enable_collectors` has `sysctl`.
    #[syntax(block)]
    pub sysctl: Sysctl,
    /// Units of systemd, if `enable_collectors` has `systemd`.
    #[syntax(block)]
    pub systemd: Systemd,
    /// Tape drives.
    #[syntax(block)]
    pub tapestats: Tapestats,
    /// Metrics that others write into files.
    #[syntax(block)]
    pub textfile: Textfile,
    /// Paging.
    #[syntax(block)]
    pub vmstat: Vmstat,
}

/// Entries of the ARP table.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Arp {
    /// Devices that are left out; a regular expression.
    pub device_exclude: String,
    /// The only devices that are shown; a regular expression.
    pub device_include: String,
    /// Has no effect: `/proc/net/arp` is read.
    pub netlink: bool,
}

/// Caches for disks.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Bcache {
    /// Whether it is shown what a cache holds, which takes the kernel long.
    pub priority_stats: bool,
}

/// CPUs.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cpu {
    /// Known bugs that `node_cpu_bug_info` shows; a regular expression. Turns `info` on.
    pub bugs_include: String,
    /// Whether `node_cpu_guest_seconds_total` is there.
    pub guest: bool,
    /// Whether `node_cpu_info` is there.
    pub info: bool,
    /// Features that `node_cpu_flag_info` shows; a regular expression. Turns `info` on.
    pub flags_include: String,
}

/// Disks.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Disk {
    /// Disks that are left out; a regular expression. It has no effect beside `device_include`.
    #[syntax(default = DISKS_EXCLUDED.to_owned())]
    pub device_exclude: String,
    /// The only disks that are shown; a regular expression.
    pub device_include: String,
}

/// Parts of disks, and disks that are memory or files.
const DISKS_EXCLUDED: &str = r"^(ram|loop|fd|(h|s|v|xv)d[a-z]|nvme\d+n\d+p)\d+$";

impl Disk {
    /// What is left out, unless others are chosen.
    pub fn excluded(&self) -> &str {
        if self.device_include.is_empty() || self.device_exclude != DISKS_EXCLUDED {
            &self.device_exclude
        } else {
            ""
        }
    }
}

/// Counters of network cards.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Ethtool {
    /// Has no effect.
    pub device_exclude: String,
    /// Has no effect.
    pub device_include: String,
    /// Has no effect.
    #[syntax(default = ".*".to_owned())]
    pub metrics_include: String,
}

/// File systems.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Filesystem {
    /// Types that are left out; a regular expression.
    #[syntax(default = "^(autofs|binfmt_misc|bpf|cgroup2?|configfs|debugfs|devpts|devtmpfs|fusectl|hugetlbfs|iso9660|mqueue|nsfs|overlay|proc|procfs|pstore|rpc_pipefs|securityfs|selinuxfs|squashfs|sysfs|tracefs)$".to_owned())]
    pub fs_types_exclude: String,
    /// Mount points that are left out; a regular expression.
    #[syntax(default = "^/(dev|proc|run/credentials/.+|sys|var/lib/docker/.+)($|/)".to_owned())]
    pub mount_points_exclude: String,
    /// How long a server of a file system may take to answer.
    #[syntax(default = Duration::from_secs(5))]
    pub mount_timeout: Duration,
}

/// Sensors.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Hwmon {
    /// Chips that are left out; a regular expression.
    pub chip_exclude: String,
    /// The only chips that are shown; a regular expression.
    pub chip_include: String,
}

/// Load balancing of the kernel.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Ipvs {
    /// The labels of backends, if not all; backends that are the same in these are added up.
    pub backend_labels: Vec<String>,
}

/// A time server.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Ntp {
    /// Has no effect.
    #[syntax(default = 1)]
    pub ip_ttl: i64,
    /// Has no effect.
    #[syntax(default = Duration::from_millis(1))]
    pub local_offset_tolerance: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_micros(3_466_080))]
    pub max_distance: Duration,
    /// Has no effect.
    #[syntax(default = 4)]
    pub protocol_version: i64,
    /// Has no effect.
    #[syntax(default = "127.0.0.1".to_owned())]
    pub server: String,
    /// Has no effect.
    pub server_is_local: bool,
}

/// What network devices are.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Netclass {
    /// Whether the speed of devices that don't know theirs is left out.
    pub ignore_invalid_speed_device: bool,
    /// Devices that are left out; a regular expression.
    #[syntax(default = "^$".to_owned())]
    pub ignored_devices: String,
}

/// What network devices do.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Netdev {
    /// Has no effect.
    pub address_info: bool,
    /// Devices that are left out; a regular expression.
    pub device_exclude: String,
    /// The only devices that are shown; a regular expression.
    pub device_include: String,
}

/// Counters of network protocols.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Netstat {
    /// Counters that are shown; a regular expression.
    #[syntax(default = r"^(.*_(InErrors|InErrs)|Ip_Forwarding|Ip(6|Ext)_(InOctets|OutOctets)|Icmp6?_(InMsgs|OutMsgs)|TcpExt_(Listen.*|Syncookies.*|TCPSynRetrans|TCPTimeouts)|Tcp_(ActiveOpens|InSegs|OutSegs|OutRsts|PassiveOpens|RetransSegs|CurrEstab)|Udp6?_(InDatagrams|OutDatagrams|NoPorts|RcvbufErrors|SndbufErrors))$".to_owned())]
    pub fields: String,
}

/// Counters of the processor.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Perf {
    /// Has no effect.
    pub cpus: String,
    /// Has no effect.
    pub tracepoint: Vec<String>,
    /// Has no effect.
    pub disable_hardware_profilers: bool,
    /// Has no effect.
    pub disable_software_profilers: bool,
    /// Has no effect.
    pub disable_cache_profilers: bool,
    /// Has no effect.
    pub hardware_profilers: Vec<String>,
    /// Has no effect.
    pub software_profilers: Vec<String>,
    /// Has no effect.
    pub cache_profilers: Vec<String>,
}

/// Power supplies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Powersupply {
    /// Power supplies that are left out; a regular expression.
    #[syntax(default = "^$".to_owned())]
    pub ignored_supplies: String,
}

/// Services of runit.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Runit {
    /// Has no effect.
    #[syntax(default = "/etc/service".to_owned())]
    pub service_dir: String,
}

/// Services of supervisord.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Supervisord {
    /// Has no effect.
    #[syntax(default = "http://localhost:9001/RPC2".to_owned())]
    pub url: String,
}

/// Settings of the kernel.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Sysctl {
    /// Settings whose numbers are shown: `vm.swappiness`, or `fs.file-nr:total,current,max` to name several.
    pub include: Vec<String>,
    /// Settings whose words are shown as labels.
    pub include_info: Vec<String>,
}

/// Units of systemd.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Systemd {
    /// Whether `node_systemd_service_restart_total` is there.
    pub enable_restarts: bool,
    /// Whether `node_systemd_unit_start_time_seconds` is there.
    pub start_time: bool,
    /// Whether `node_systemd_unit_tasks_current` and `node_systemd_unit_tasks_max` are there.
    pub task_metrics: bool,
    /// Units that are left out; a regular expression for the whole name.
    #[syntax(default = r".+\.(automount|device|mount|scope|slice)".to_owned())]
    pub unit_exclude: String,
    /// The only units that are shown; a regular expression for the whole name.
    #[syntax(default = ".+".to_owned())]
    pub unit_include: String,
}

/// Tape drives.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tapestats {
    /// Drives that are left out; a regular expression.
    #[syntax(default = "^$".to_owned())]
    pub ignored_devices: String,
}

/// Metrics that others write into files.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Textfile {
    /// The folder with files `*.prom`.
    pub directory: String,
}

/// Paging.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Vmstat {
    /// Lines of `/proc/vmstat` that are shown; a regular expression.
    #[syntax(default = "^(oom_kill|pgpg|pswp|pg.*fault).*".to_owned())]
    pub fields: String,
}
