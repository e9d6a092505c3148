//! The interface to a Windows host, and the values that it returns.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::SystemTime;

/// A Windows host. Every method can block, and returns the error of the system call that failed.
pub trait Host: Send {
    /// Reads the named counters of a performance object.
    fn counters(&mut self, object: CounterObject, names: &[&'static str]) -> Result<Counters, CounterError>;

    /// Reads the times of each processor in the caller's processor group, in order.
    fn processor_times(&self) -> io::Result<Vec<ProcessorTimes>>;

    /// Lists the fixed drives that have a letter, such as `C:`.
    fn fixed_drives(&self) -> io::Result<Vec<String>>;

    /// Reads the size and free space of a drive.
    fn drive_space(&self, drive: &str) -> io::Result<DriveSpace>;

    /// Describes a volume, given its drive, its mount point or a device name such as `HarddiskVolume1`.
    fn volume(&self, name: &str) -> io::Result<Volume>;

    /// Lists the network adapters.
    fn adapters(&self) -> io::Result<Vec<Adapter>>;

    /// Reads the traffic counters of a network adapter.
    fn traffic(&self, adapter: AdapterId) -> io::Result<Traffic>;

    /// Reads the version of Windows.
    fn version(&self) -> io::Result<Version>;

    /// Reads the DNS names of the host.
    fn dns_names(&self) -> io::Result<DnsNames>;

    /// Computes the time of the last boot from the clock and the uptime.
    fn boot_time(&self) -> SystemTime;

    /// Reads the size and usage of the memory.
    fn memory_status(&self) -> io::Result<MemoryStatus>;

    /// Counts the processes and threads.
    fn task_counts(&self) -> io::Result<TaskCounts>;

    /// Lists the services, without drivers, whose names `is_selected` accepts.
    fn services(&self, is_selected: &dyn Fn(&str) -> bool) -> io::Result<Vec<Service>>;
}

/// A group of performance counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CounterObject {
    /// One instance per logical processor.
    Processor,
    /// One instance per volume.
    LogicalDisk,
    /// One instance per network interface.
    NetworkInterface,
    /// A single instance.
    System,
    /// A single instance.
    Memory,
}

impl CounterObject {
    /// Returns the object's English name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Processor => "Processor Information",
            Self::LogicalDisk => "LogicalDisk",
            Self::NetworkInterface => "Network Interface",
            Self::System => "System",
            Self::Memory => "Memory",
        }
    }
}

/// The raw value of a performance counter. For a rate or a percentage, these are running totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawCounter {
    /// The counted quantity. Times are in units of 100 ns.
    pub value: i64,
    /// The denominator, if the counter is a ratio.
    pub base: i64,
}

/// The counters of one instance, by name. A counter without valid data is absent.
pub type Instance = BTreeMap<&'static str, RawCounter>;

/// One reading of a performance object.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// The instances by name, including totals.
    pub instances: BTreeMap<String, Instance>,
    /// The requested counters that the host does not have.
    pub missing: Vec<&'static str>,
}

/// The reason why a performance object could not be read.
#[derive(Debug)]
pub enum CounterError {
    /// The host has none of the counters, because they are disabled or their registration is damaged.
    Unavailable(io::Error),
    /// The counters exist, but this reading failed.
    Read(io::Error),
}

/// The times of a processor since boot, in units of 100 ns.
#[derive(Clone, Copy, Debug)]
pub struct ProcessorTimes {
    /// Time in the idle loop.
    pub idle: i64,
    /// Time in kernel mode, including the idle time.
    pub kernel: i64,
    /// Time in user mode.
    pub user: i64,
}

/// The size and usage of the memory.
#[derive(Clone, Copy, Debug)]
pub struct MemoryStatus {
    /// The size of the physical memory.
    pub physical_bytes: u64,
    /// The physical memory that is free or holds only unmodified cached data.
    pub available_bytes: u64,
    /// The size of this process' address space in user mode.
    pub address_space_bytes: u64,
}

/// The capacity of a drive.
#[derive(Clone, Copy, Debug)]
pub struct DriveSpace {
    /// The total size.
    pub size_bytes: u64,
    /// The unused space.
    pub free_bytes: u64,
}

/// The description of a volume.
#[derive(Clone, Debug)]
pub struct Volume {
    /// The numbers of the physical disks that hold the volume. Empty if they are unknown.
    pub disks: Vec<u32>,
    /// The result of `GetDriveType`.
    pub drive_type: u32,
    /// The label that the user gave the volume.
    pub label: String,
    /// The name of the file system, such as `NTFS`.
    pub filesystem: String,
    /// The serial number from formatting.
    pub serial_number: u32,
}

/// The locally unique identifier of a network adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdapterId(pub u64);

/// A network adapter.
#[derive(Clone, Debug)]
pub struct Adapter {
    /// The identifier for [`Host::traffic`].
    pub id: AdapterId,
    /// The name that the driver gives the adapter.
    pub description: String,
    /// The name in the network settings, such as `Ethernet`.
    pub friendly_name: String,
    /// The hardware address, or zeros if there is none.
    pub mac: [u8; 6],
    /// The `ifOperStatus` value of RFC 2863.
    pub status: i32,
    /// Whether this is the software loopback interface.
    pub is_loopback: bool,
    /// The unicast and anycast addresses.
    pub addresses: Vec<IpAddr>,
}

/// The traffic counters of a network adapter.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    /// Inbound traffic.
    pub received: TrafficTotals,
    /// Outbound traffic.
    pub sent: TrafficTotals,
}

/// The traffic counters for one direction.
#[derive(Clone, Copy, Debug)]
pub struct TrafficTotals {
    /// Transferred bytes.
    pub bytes: u64,
    /// Transferred unicast, multicast and broadcast packets.
    pub packets: u64,
    /// Packets that were dropped because of an error.
    pub errors: u64,
    /// Packets that were dropped without an error.
    pub discarded: u64,
}

/// The version of Windows.
#[derive(Clone, Debug)]
pub struct Version {
    /// The product name in the registry.
    pub product: String,
    /// The major version.
    pub major: u32,
    /// The minor version.
    pub minor: u32,
    /// The build number.
    pub build: u32,
    /// The update revision, or 0 if no update has recorded one.
    pub revision: u32,
}

/// The DNS names of a host.
#[derive(Clone, Debug)]
pub struct DnsNames {
    /// The name without the domain.
    pub hostname: String,
    /// The domain, which can be empty.
    pub domain: String,
    /// The fully qualified name.
    pub fqdn: String,
}

/// The numbers of processes and threads.
#[derive(Clone, Copy, Debug)]
pub struct TaskCounts {
    /// The number of processes.
    pub processes: u32,
    /// The number of threads.
    pub threads: u32,
}

/// A service.
#[derive(Clone, Debug)]
pub struct Service {
    /// The name that identifies the service.
    pub name: String,
    /// The `dwCurrentState` value of the service control manager.
    pub state: u32,
    /// The configuration, if it is readable.
    pub config: Option<ServiceConfig>,
    /// The process, if there is one and it is accessible.
    pub process: Option<ServiceProcess>,
}

/// The configuration of a service.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The name for users.
    pub display_name: String,
    /// The account that the service runs as.
    pub account: String,
    /// The executable and its arguments.
    pub command: String,
    /// The `dwStartType` value of the service control manager.
    pub start_type: u32,
}

/// The process of a running service.
#[derive(Clone, Copy, Debug)]
pub struct ServiceProcess {
    /// The process ID.
    pub id: u32,
    /// The creation time.
    pub started: SystemTime,
}
