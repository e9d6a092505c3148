//! The arguments of `prometheus.exporter.unix`, which match Alloy's. Those of unimplemented collectors have
//! no effect.

use std::time::Duration;

use syntax::Block;

/// Exposes the machine's hardware and kernel metrics, such as CPU, memory, disks and network, as a scrape
/// target. Metric names match node_exporter.
#[derive(Block, Clone, Debug, PartialEq)]
#[cfg_attr(target_os = "linux", syntax(warnings = "super::collector_warnings"))]
pub struct Arguments {
    /// Whether to expose `promhttp_metric_handler_requests_total` and
    /// `promhttp_metric_handler_requests_in_flight`. For process metrics, use `prometheus.exporter.self`.
    pub include_exporter_metrics: bool,
    /// Mount point of procfs. In a container, set this to where the host's `/proc` is mounted.
    #[syntax(default = "/proc".to_owned())]
    pub procfs_path: String,
    /// Mount point of sysfs. In a container, set this to where the host's `/sys` is mounted.
    #[syntax(default = "/sys".to_owned())]
    pub sysfs_path: String,
    /// Mount point of the root file system. In a container, set this to where the host's `/` is mounted.
    #[syntax(default = "/".to_owned())]
    pub rootfs_path: String,
    /// Path of the udev database, which provides disk metadata.
    #[syntax(default = "/run/udev/data".to_owned())]
    pub udev_data_path: String,
    /// Collectors to run in addition to the defaults. Takes precedence over `disable_collectors`. Off by
    /// default are `buddyinfo`, `cgroups`, `cpu_vulnerabilities`, `interrupts`, `ksmd`, `meminfo_numa`,
    /// `softirqs`, `sysctl`, `systemd` and `tcpstat`.
    pub enable_collectors: Vec<String>,
    /// Collectors to turn off.
    pub disable_collectors: Vec<String>,
    /// Collectors to run instead of the defaults, which are `arp`, `bcache`, `bonding`, `btrfs`, `conntrack`,
    /// `cpu`, `cpufreq`, `diskstats`, `dmi`, `edac`, `entropy`, `fibrechannel`, `filefd`, `filesystem`,
    /// `hwmon`, `infiniband`, `ipvs`, `loadavg`, `mdadm`, `meminfo`, `netclass`, `netdev`, `netstat`, `nfs`,
    /// `nfsd`, `nvme`, `os`, `powersupplyclass`, `pressure`, `processes`, `rapl`, `schedstat`, `selinux`,
    /// `sockstat`, `softnet`, `stat`, `tapestats`, `textfile`, `thermal_zone`, `time`, `timex`, `udp_queues`,
    /// `uname`, `vmstat`, `xfs` and `zfs`.
    pub set_collectors: Vec<String>,
    /// Settings of the `arp` collector, which counts ARP entries per device.
    #[syntax(block)]
    pub arp: Arp,
    /// Settings of the `bcache` collector, which reports block cache statistics.
    #[syntax(block)]
    pub bcache: Bcache,
    /// Settings of the `cpu` collector, which reports CPU time and CPU information.
    #[syntax(block)]
    pub cpu: Cpu,
    /// Settings of the `diskstats` collector, which reports disk I/O.
    #[syntax(block)]
    pub disk: Disk,
    /// Has no effect: the `ethtool` collector is not implemented. To use it, run node_exporter and scrape it.
    #[syntax(block, unsupported)]
    pub ethtool: Ethtool,
    /// Settings of the `filesystem` collector, which reports space and inode usage.
    #[syntax(block)]
    pub filesystem: Filesystem,
    /// Settings of the `hwmon` collector, which reads hardware sensors.
    #[syntax(block)]
    pub hwmon: Hwmon,
    /// Settings of the `ipvs` collector, which reports IP Virtual Server load balancing.
    #[syntax(block)]
    pub ipvs: Ipvs,
    /// Has no effect: the `ntp` collector is not implemented. To use it, run node_exporter and scrape it.
    #[syntax(block, unsupported)]
    pub ntp: Ntp,
    /// Settings of the `netclass` collector, which reports the properties of network devices.
    #[syntax(block)]
    pub netclass: Netclass,
    /// Settings of the `netdev` collector, which reports the traffic of network devices.
    #[syntax(block)]
    pub netdev: Netdev,
    /// Settings of the `netstat` collector, which reports network protocol counters.
    #[syntax(block)]
    pub netstat: Netstat,
    /// Has no effect: the `perf` collector is not implemented. To use it, run node_exporter and scrape it.
    #[syntax(block, unsupported)]
    pub perf: Perf,
    /// Settings of the `powersupplyclass` collector, which reports batteries and power supplies.
    #[syntax(block)]
    pub powersupply: Powersupply,
    /// Has no effect: the `runit` collector is not implemented. To use it, run node_exporter and scrape it.
    #[syntax(block, unsupported)]
    pub runit: Runit,
    /// Has no effect: the `supervisord` collector is not implemented. To use it, run node_exporter and scrape
    /// it.
    #[syntax(block, unsupported)]
    pub supervisord: Supervisord,
    /// Settings of the `sysctl` collector, which reports kernel parameters. It is off by default; add it to
    /// `enable_collectors`.
    #[syntax(block)]
    pub sysctl: Sysctl,
    /// Settings of the `systemd` collector, which reports the state of units. It is off by default; add it to
    /// `enable_collectors`.
    #[syntax(block)]
    pub systemd: Systemd,
    /// Settings of the `tapestats` collector, which reports tape drive I/O.
    #[syntax(block)]
    pub tapestats: Tapestats,
    /// Settings of the `textfile` collector, which exposes metrics that other programs write to files.
    #[syntax(block)]
    pub textfile: Textfile,
    /// Settings of the `vmstat` collector, which reports virtual memory statistics.
    #[syntax(block)]
    pub vmstat: Vmstat,
}

/// Settings of the `arp` collector, which counts ARP entries per device.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Arp {
    /// Regular expression for the devices to exclude. Mutually exclusive with `device_include`.
    pub device_exclude: String,
    /// Regular expression for the devices to include. Mutually exclusive with `device_exclude`.
    pub device_include: String,
    /// Has no effect: the collector always reads `/proc/net/arp`.
    #[syntax(ignored)]
    pub netlink: bool,
}

/// Settings of the `bcache` collector, which reports block cache statistics.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Bcache {
    /// Expose the priority statistics of each cache, which are expensive for the kernel to compute.
    pub priority_stats: bool,
}

/// Settings of the `cpu` collector, which reports CPU time and CPU information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cpu {
    /// Regular expression for the CPU bugs to expose in `node_cpu_bug_info`. Implies `info`.
    pub bugs_include: String,
    /// Expose `node_cpu_guest_seconds_total`.
    pub guest: bool,
    /// Expose `node_cpu_info`.
    pub info: bool,
    /// Regular expression for the CPU flags to expose in `node_cpu_flag_info`. Implies `info`.
    pub flags_include: String,
}

/// Settings of the `diskstats` collector, which reports disk I/O.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Disk {
    /// Regular expression for the disks to exclude. If `device_include` is set, the default is ignored and
    /// any other non-empty value is an error.
    #[syntax(default = DISKS_EXCLUDED.to_owned())]
    pub device_exclude: String,
    /// Regular expression for the disks to include.
    pub device_include: String,
}

/// Matches partitions, RAM disks, loop devices and floppy drives.
const DISKS_EXCLUDED: &str = r"^(ram|loop|fd|(h|s|v|xv)d[a-z]|nvme\d+n\d+p)\d+$";

impl Disk {
    /// Returns the exclusion pattern. The default pattern does not apply if `device_include` is set.
    pub fn excluded(&self) -> &str {
        if self.device_include.is_empty() || self.device_exclude != DISKS_EXCLUDED {
            &self.device_exclude
        } else {
            ""
        }
    }
}

/// Has no effect: the `ethtool` collector is not implemented.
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

/// Settings of the `filesystem` collector, which reports space and inode usage.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Filesystem {
    /// Regular expression for the file system types to exclude.
    #[syntax(default = "^(autofs|binfmt_misc|bpf|cgroup2?|configfs|debugfs|devpts|devtmpfs|fusectl|hugetlbfs|iso9660|mqueue|nsfs|overlay|proc|procfs|pstore|rpc_pipefs|securityfs|selinuxfs|squashfs|sysfs|tracefs)$".to_owned())]
    pub fs_types_exclude: String,
    /// Regular expression for the mount points to exclude.
    #[syntax(default = "^/(dev|proc|run/credentials/.+|sys|var/lib/docker/.+)($|/)".to_owned())]
    pub mount_points_exclude: String,
    /// How long to wait for a file system to respond. A mount that times out is reported in
    /// `node_filesystem_device_error`.
    #[syntax(default = Duration::from_secs(5))]
    pub mount_timeout: Duration,
}

/// Settings of the `hwmon` collector, which reads hardware sensors.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Hwmon {
    /// Regular expression for the chips to exclude. Mutually exclusive with `chip_include`.
    pub chip_exclude: String,
    /// Regular expression for the chips to include. Mutually exclusive with `chip_exclude`.
    pub chip_include: String,
}

/// Settings of the `ipvs` collector, which reports IP Virtual Server load balancing.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Ipvs {
    /// Labels to keep on backend metrics, out of `local_address`, `local_port`, `remote_address`,
    /// `remote_port`, `proto` and `local_mark`. Backends with equal values are summed. If empty, all are
    /// kept.
    pub backend_labels: Vec<String>,
}

/// Has no effect: the `ntp` collector is not implemented.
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

/// Settings of the `netclass` collector, which reports the properties of network devices.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Netclass {
    /// Omit `node_network_speed_bytes` for devices that report a negative (unknown) speed.
    pub ignore_invalid_speed_device: bool,
    /// Regular expression for the devices to exclude.
    #[syntax(default = "^$".to_owned())]
    pub ignored_devices: String,
}

/// Settings of the `netdev` collector, which reports the traffic of network devices.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Netdev {
    /// Whether to expose the IP addresses of all devices as `node_network_address_info`.
    pub address_info: bool,
    /// Regular expression for the devices to exclude. Mutually exclusive with `device_include`.
    pub device_exclude: String,
    /// Regular expression for the devices to include. Mutually exclusive with `device_exclude`.
    pub device_include: String,
}

/// Settings of the `netstat` collector, which reports network protocol counters.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Netstat {
    /// Regular expression for the counters to expose, matched against names such as `Tcp_InSegs`.
    #[syntax(default = r"^(.*_(InErrors|InErrs)|Ip_Forwarding|Ip(6|Ext)_(InOctets|OutOctets)|Icmp6?_(InMsgs|OutMsgs)|TcpExt_(Listen.*|Syncookies.*|TCPSynRetrans|TCPTimeouts)|Tcp_(ActiveOpens|InSegs|OutSegs|OutRsts|PassiveOpens|RetransSegs|CurrEstab)|Udp6?_(InDatagrams|OutDatagrams|NoPorts|RcvbufErrors|SndbufErrors))$".to_owned())]
    pub fields: String,
}

/// Has no effect: the `perf` collector is not implemented.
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

/// Settings of the `powersupplyclass` collector, which reports batteries and power supplies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Powersupply {
    /// Regular expression for the power supplies to exclude.
    #[syntax(default = "^$".to_owned())]
    pub ignored_supplies: String,
}

/// Has no effect: the `runit` collector is not implemented.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Runit {
    /// Has no effect.
    #[syntax(default = "/etc/service".to_owned())]
    pub service_dir: String,
}

/// Has no effect: the `supervisord` collector is not implemented.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Supervisord {
    /// Has no effect.
    #[syntax(default = "http://localhost:9001/RPC2".to_owned())]
    pub url: String,
}

/// Settings of the `sysctl` collector, which reports kernel parameters. It is off by default; add it to
/// `enable_collectors`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Sysctl {
    /// Numeric parameters to expose, such as `vm.swappiness`. The values of a multi-value parameter can be
    /// named, as in `fs.file-nr:total,current,max`.
    pub include: Vec<String>,
    /// String parameters to expose as labels of `node_sysctl_info`.
    pub include_info: Vec<String>,
}

/// Settings of the `systemd` collector, which reports the state of units. It is off by default; add it to
/// `enable_collectors`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Systemd {
    /// Expose `node_systemd_service_restart_total`.
    pub enable_restarts: bool,
    /// Expose `node_systemd_unit_start_time_seconds`.
    pub start_time: bool,
    /// Expose `node_systemd_unit_tasks_current` and `node_systemd_unit_tasks_max`.
    pub task_metrics: bool,
    /// Regular expression for the units to exclude. It must match the whole name.
    #[syntax(default = r".+\.(automount|device|mount|scope|slice)".to_owned())]
    pub unit_exclude: String,
    /// Regular expression for the units to include. It must match the whole name.
    #[syntax(default = ".+".to_owned())]
    pub unit_include: String,
}

/// Settings of the `tapestats` collector, which reports tape drive I/O.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tapestats {
    /// Regular expression for the tape drives to exclude.
    #[syntax(default = "^$".to_owned())]
    pub ignored_devices: String,
}

/// Settings of the `textfile` collector, which exposes metrics that other programs write to files.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Textfile {
    /// Directory whose `*.prom` files are read on every scrape. They must be in the text exposition format,
    /// without timestamps. A glob pattern with `*`, `?` or `[a-z]` selects several directories.
    pub directory: String,
}

/// Settings of the `vmstat` collector, which reports virtual memory statistics.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Vmstat {
    /// Regular expression for the fields of `/proc/vmstat` to expose.
    #[syntax(default = "^(oom_kill|pgpg|pswp|pg.*fault).*".to_owned())]
    pub fields: String,
}
