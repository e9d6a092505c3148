//! The list of collectors.
//!
//! Metric names, labels and units match node_exporter 1.10, which Alloy 1.18 embeds
//! (<https://github.com/prometheus/node_exporter>).

mod adapters;
mod addresses;
mod attributes;
mod bcache;
mod cpu;
mod disks;
mod filesystem;
mod identity;
mod ipvs;
mod kernel;
mod memory;
mod netclass;
mod network;
mod nfs;
mod optional;
mod sensors;
mod systemd;
mod tcpstat;
mod textfile;
mod volumes;

use std::io;

use component::exporter::Page;

use super::arguments::Arguments;
use super::filter::Filter;
use super::host::Host;
use super::key_value::KeyValueParser;

/// A collector's function. If it fails, all metrics that it wrote are discarded.
pub type CollectFn = Box<dyn FnMut(&mut Host, &mut Page) -> io::Result<()> + Send>;

type Constructor = fn(&Arguments) -> Result<CollectFn, String>;

/// Each collector's name, whether it is on by default, and its constructor.
pub const COLLECTORS: &[(&str, bool, Constructor)] = &[
    ("arp", true, |arguments| {
        let mut devices = Filter::new("arp", &arguments.arp.device_include, &arguments.arp.device_exclude)?;
        Ok(Box::new(move |host, out| network::arp(&mut devices, host, out)))
    }),
    ("bcache", true, |arguments| {
        let priority_stats = arguments.bcache.priority_stats;
        Ok(Box::new(move |host, out| bcache::bcache(priority_stats, host, out)))
    }),
    ("bonding", true, |_| Ok(Box::new(network::bonding))),
    ("btrfs", true, |_| Ok(Box::new(volumes::btrfs))),
    ("buddyinfo", false, |_| Ok(Box::new(optional::buddyinfo))),
    ("cgroups", false, |_| Ok(Box::new(optional::cgroups))),
    ("conntrack", true, |_| Ok(Box::new(network::conntrack))),
    ("cpu", true, |arguments| {
        let mut collector = cpu::CpuCollector::new(&arguments.cpu)?;
        Ok(Box::new(move |host, out| collector.collect(host, out)))
    }),
    ("cpu_vulnerabilities", false, |_| Ok(Box::new(optional::cpu_vulnerabilities))),
    ("cpufreq", true, |_| Ok(Box::new(identity::cpufreq))),
    ("diskstats", true, |arguments| {
        let mut devices = Filter::new("disk", &arguments.disk.device_include, arguments.disk.excluded())?;
        Ok(Box::new(move |host, out| disks::diskstats(&mut devices, host, out)))
    }),
    ("dmi", true, |_| Ok(Box::new(identity::dmi))),
    ("edac", true, |_| Ok(Box::new(sensors::edac))),
    ("entropy", true, |_| Ok(Box::new(kernel::entropy))),
    ("fibrechannel", true, |_| Ok(Box::new(adapters::fibrechannel))),
    ("filefd", true, |_| Ok(Box::new(kernel::filefd))),
    ("filesystem", true, |arguments| {
        let mut filesystem = filesystem::Filesystem::new(&arguments.filesystem)?;
        Ok(Box::new(move |host, out| filesystem.collect(host, out)))
    }),
    ("hwmon", true, |arguments| {
        let mut chips = Filter::new("hwmon", &arguments.hwmon.chip_include, &arguments.hwmon.chip_exclude)?;
        Ok(Box::new(move |host, out| sensors::hwmon(&mut chips, host, out)))
    }),
    ("infiniband", true, |_| Ok(Box::new(adapters::infiniband))),
    ("interrupts", false, |_| Ok(Box::new(optional::interrupts))),
    ("ipvs", true, |arguments| {
        let ipvs = ipvs::Ipvs::new(&arguments.ipvs.backend_labels)?;
        Ok(Box::new(move |host, out| ipvs.collect(host, out)))
    }),
    ("ksmd", false, |_| Ok(Box::new(optional::ksmd))),
    ("loadavg", true, |_| Ok(Box::new(kernel::loadavg))),
    ("mdadm", true, |_| Ok(Box::new(disks::mdadm))),
    ("meminfo", true, |_| {
        let mut parser = KeyValueParser::default();
        Ok(Box::new(move |host, out| memory::meminfo(&mut parser, host, out)))
    }),
    ("meminfo_numa", false, |_| Ok(Box::new(optional::meminfo_numa))),
    ("netclass", true, |arguments| {
        let devices = Filter::new("netclass > ignored_devices", "", &arguments.netclass.ignored_devices)?;
        let mut netclass = netclass::Netclass::new(devices, arguments.netclass.ignore_invalid_speed_device);
        Ok(Box::new(move |host, out| netclass.collect(host, out)))
    }),
    ("netdev", true, |arguments| {
        let mut devices =
            Filter::new("netdev", &arguments.netdev.device_include, &arguments.netdev.device_exclude)?;
        let address_info = arguments.netdev.address_info;
        Ok(Box::new(move |host, out| {
            network::netdev(&mut devices, host, out)?;
            if address_info { addresses::collect(host, out) } else { Ok(()) }
        }))
    }),
    ("netstat", true, |arguments| {
        let mut netstat =
            network::Netstat::new(Filter::new("netstat > fields", &arguments.netstat.fields, "")?);
        Ok(Box::new(move |host, out| netstat.collect(host, out)))
    }),
    ("nfs", true, |_| Ok(Box::new(nfs::client))),
    ("nfsd", true, |_| Ok(Box::new(nfs::server))),
    ("nvme", true, |_| Ok(Box::new(sensors::nvme))),
    ("os", true, |_| {
        let mut release = identity::OsRelease::default();
        Ok(Box::new(move |host, out| release.collect(host, out)))
    }),
    ("powersupplyclass", true, |arguments| {
        let mut supplies =
            Filter::new("powersupply > ignored_supplies", "", &arguments.powersupply.ignored_supplies)?;
        Ok(Box::new(move |host, out| sensors::powersupplyclass(&mut supplies, host, out)))
    }),
    ("pressure", true, |_| Ok(Box::new(memory::pressure))),
    ("processes", true, |_| Ok(Box::new(kernel::processes))),
    ("rapl", true, |_| Ok(Box::new(identity::rapl))),
    ("schedstat", true, |_| Ok(Box::new(kernel::schedstat))),
    ("selinux", true, |_| Ok(Box::new(kernel::selinux))),
    ("sockstat", true, |_| Ok(Box::new(network::sockstat))),
    ("softirqs", false, |_| Ok(Box::new(optional::softirqs))),
    ("softnet", true, |_| Ok(Box::new(network::softnet))),
    ("stat", true, |_| Ok(Box::new(kernel::stat))),
    ("sysctl", false, |arguments| {
        let sysctl_arguments = arguments.sysctl.clone();
        Ok(Box::new(move |host, out| optional::sysctl(&sysctl_arguments, host, out)))
    }),
    ("systemd", false, |arguments| {
        let mut systemd = systemd::Systemd::new(&arguments.systemd)?;
        Ok(Box::new(move |host, out| systemd.collect(host, out)))
    }),
    ("tapestats", true, |arguments| {
        let mut devices =
            Filter::new("tapestats > ignored_devices", "", &arguments.tapestats.ignored_devices)?;
        Ok(Box::new(move |host, out| adapters::tapestats(&mut devices, host, out)))
    }),
    ("tcpstat", false, |_| Ok(Box::new(tcpstat::tcpstat))),
    ("textfile", true, |arguments| {
        let dir = arguments.textfile.directory.clone();
        Ok(Box::new(move |host, out| textfile::textfile(&dir, host, out)))
    }),
    ("thermal_zone", true, |_| Ok(Box::new(sensors::thermal_zone))),
    ("time", true, |_| Ok(Box::new(identity::time))),
    ("timex", true, |_| Ok(Box::new(identity::timex))),
    ("udp_queues", true, |_| Ok(Box::new(network::udp_queues))),
    ("uname", true, |_| Ok(Box::new(identity::uname))),
    ("vmstat", true, |arguments| {
        let mut fields = Filter::new("vmstat > fields", &arguments.vmstat.fields, "")?;
        let mut parser = KeyValueParser::default();
        Ok(Box::new(move |host, out| memory::vmstat(&mut fields, &mut parser, host, out)))
    }),
    ("xfs", true, |_| Ok(Box::new(volumes::xfs))),
    ("zfs", true, |_| Ok(Box::new(volumes::zfs))),
];

/// The node_exporter collectors that are not implemented. Enabling one is reported in the component's health
/// and does not affect the others.
pub const UNIMPLEMENTED: &[&str] = &[
    "boottime",
    "devstat",
    "drbd",
    "drm",
    "ethtool",
    "exec",
    "lnstat",
    "logind",
    "mountstats",
    "netisr",
    "network_route",
    "ntp",
    "pcidevice",
    "perf",
    "qdisc",
    "runit",
    "slabinfo",
    "supervisord",
    "swap",
    "thermal",
    "watchdog",
    "wifi",
    "xfrm",
    "zoneinfo",
];
