//! A host with constant values, for the tests of this crate and of the component.

use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::host::{
    Adapter, AdapterId, CounterError, CounterObject, Counters, DnsNames, DriveSpace, Host, MemoryStatus,
    ProcessorTimes, RawCounter, Service, ServiceConfig, ServiceProcess, TaskCounts, Traffic, TrafficTotals,
    Version, Volume,
};

/// A host in one of several conditions. Every performance counter has the value 80,000,000.
#[derive(Clone, Copy, Debug)]
pub enum MockHost {
    /// Everything is readable, and the counters have the base 2,048.
    Complete,
    /// The counters have this base.
    WithBase(i64),
    /// One counter does not exist.
    WithoutCounter(&'static str),
    /// No counter exists.
    WithoutCounters,
    /// The counters exist, but reading them fails.
    FailingCounters,
}

impl Host for MockHost {
    fn counters(&mut self, object: CounterObject, names: &[&'static str]) -> Result<Counters, CounterError> {
        let mut counter = RawCounter { value: 80_000_000, base: 2048 };
        let mut missing = Vec::new();
        match *self {
            Self::Complete => {}
            Self::WithBase(base) => counter.base = base,
            Self::WithoutCounter(name) => missing.push(name),
            Self::WithoutCounters => return Err(CounterError::Unavailable(io::Error::other("no object"))),
            Self::FailingCounters => return Err(CounterError::Read(io::Error::other("busy"))),
        }

        let instances: &[&str] = match object {
            CounterObject::Processor => &["0,0", "0,_Total", "_Total"],
            CounterObject::LogicalDisk => &["C:", "HarddiskVolume1", "_Total"],
            CounterObject::NetworkInterface => &["Intel[R] Ethernet _2"],
            CounterObject::System | CounterObject::Memory => &[""],
        };
        let values = names.iter().filter(|name| !missing.contains(name)).map(|name| (*name, counter));
        let instances = instances.iter().map(|name| ((*name).to_owned(), values.clone().collect())).collect();
        Ok(Counters { instances, missing })
    }

    fn processor_times(&self) -> io::Result<Vec<ProcessorTimes>> {
        Ok(vec![ProcessorTimes { idle: 50_000_000, kernel: 65_000_000, user: 20_000_000 }])
    }

    fn fixed_drives(&self) -> io::Result<Vec<String>> {
        Ok(vec!["C:".to_owned(), "L:".to_owned()])
    }

    fn drive_space(&self, drive: &str) -> io::Result<DriveSpace> {
        let space = DriveSpace { size_bytes: 3 << 20, free_bytes: 1 << 20 };
        if drive == "C:" { Ok(space) } else { Err(io::Error::other("locked")) }
    }

    fn volume(&self, name: &str) -> io::Result<Volume> {
        if name != "C:" {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Ok(Volume {
            disks: vec![1, 0, 1],
            drive_type: 3,
            label: "System".to_owned(),
            filesystem: "NTFS".to_owned(),
            serial_number: 0x0A1B_2C3D,
        })
    }

    fn adapters(&self) -> io::Result<Vec<Adapter>> {
        let ethernet = Adapter {
            id: AdapterId(1),
            description: "Intel(R) Ethernet #2".to_owned(),
            friendly_name: "Ethernet".to_owned(),
            mac: [0, 0x15, 0x5D, 1, 2, 0xAB],
            status: 1,
            is_loopback: false,
            addresses: vec![
                IpAddr::from([10, 0, 0, 5]),
                IpAddr::from([169, 254, 0, 5]),
                Ipv6Addr::new(0x2001, 0xDB8, 0, 0, 0, 0, 0, 5).into(),
                Ipv6Addr::new(0xFE80, 0, 0, 0, 0, 0, 0, 5).into(),
            ],
        };
        let down = Adapter { description: "Wireless".to_owned(), status: 2, ..ethernet.clone() };
        let loopback = Adapter {
            description: "Loopback".to_owned(),
            is_loopback: true,
            addresses: vec![IpAddr::from([127, 0, 0, 1])],
            ..ethernet.clone()
        };
        Ok(vec![ethernet, down, loopback])
    }

    fn traffic(&self, _: AdapterId) -> io::Result<Traffic> {
        Ok(Traffic {
            received: TrafficTotals { bytes: 1000, packets: 10, errors: 1, discarded: 2 },
            sent: TrafficTotals { bytes: 2000, packets: 20, errors: 3, discarded: 4 },
        })
    }

    fn version(&self) -> io::Result<Version> {
        Ok(Version { product: "Windows 10 Pro ".to_owned(), major: 10, minor: 0, build: 22631, revision: 7 })
    }

    fn dns_names(&self) -> io::Result<DnsNames> {
        Ok(DnsNames {
            hostname: "web".to_owned(),
            domain: "example.com".to_owned(),
            fqdn: "web.example.com".to_owned(),
        })
    }

    fn boot_time(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(1_700_000_000_500)
    }

    fn memory_status(&self) -> io::Result<MemoryStatus> {
        Ok(MemoryStatus { physical_bytes: 4096, available_bytes: 1024, address_space_bytes: 8192 })
    }

    fn task_counts(&self) -> io::Result<TaskCounts> {
        Ok(TaskCounts { processes: 80, threads: 900 })
    }

    fn services(&self, is_selected: &dyn Fn(&str) -> bool) -> io::Result<Vec<Service>> {
        let config = ServiceConfig {
            display_name: "Print Spooler".to_owned(),
            account: "LocalSystem".to_owned(),
            command: "spoolsv.exe".to_owned(),
            start_type: 2,
        };
        let process = ServiceProcess { id: 1234, started: self.boot_time() };

        let services = [
            Service { name: "Spooler".to_owned(), state: 4, config: Some(config), process: Some(process) },
            Service { name: "Protected".to_owned(), state: 1, config: None, process: None },
        ];
        Ok(services.into_iter().filter(|service| is_selected(&service.name)).collect())
    }
}
