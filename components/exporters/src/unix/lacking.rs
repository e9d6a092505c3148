//! Collectors of what most machines lack. They rest until the kernel announces a device or a module.

use std::path::PathBuf;

use super::host::Host;

/// Collectors that show nothing while a path below `/sys` is missing or an empty folder. Each of these comes
/// with a device or a module. A mounted file system, or the driver of a CPU's frequency, is not announced.
const BELOW_SYS: [(&str, &str); 12] = [
    ("bcache", "fs/bcache"),
    ("bonding", "class/net/bonding_masters"),
    ("dmi", "class/dmi"),
    ("edac", "devices/system/edac"),
    ("fibrechannel", "class/fc_host"),
    ("hwmon", "class/hwmon"),
    ("infiniband", "class/infiniband"),
    ("nvme", "class/nvme"),
    ("powersupplyclass", "class/power_supply"),
    ("rapl", "class/powercap"),
    ("tapestats", "class/scsi_tape"),
    ("thermal_zone", "class/thermal"),
];
/// The same below `/proc`.
const BELOW_PROC: [(&str, &str); 6] = [
    ("ipvs", "net/ip_vs_stats"),
    ("mdadm", "mdstat"),
    ("nfs", "net/rpc"),
    ("nfsd", "net/rpc"),
    ("schedstat", "schedstat"),
    ("zfs", "spl"),
];

/// Whether the machine lacks what a collector needs.
pub struct Lacking {
    needed: Option<PathBuf>,
    /// [`Host::announced`] when it was last asked, and the answer if somebody has looked since.
    known: (Option<u64>, Option<bool>),
}

impl Lacking {
    pub fn of(collector: &str, host: &Host) -> Self {
        let among = |all: &[(&str, &'static str)]| Some(all.iter().find(|(name, _)| *name == collector)?.1);
        let below_sys = among(&BELOW_SYS).map(|path| host.sys.join(path));
        let needed = below_sys.or_else(|| among(&BELOW_PROC).map(|path| host.proc.join(path)));
        Self { needed, known: (None, None) }
    }

    /// Whether it lacks it now, and has done so at the last scrape.
    pub fn still(&mut self, host: &Host) -> bool {
        let Some(needed) = &self.needed else { return false };
        // Where devices come and go all the time, looking would be work on top of the collector's.
        if host.announced.is_none() || host.announced != self.known.0 {
            self.known = (host.announced, None);
            return false;
        }
        if let Some(lacks) = self.known.1 {
            return lacks;
        }
        self.known.1 = Some(match std::fs::read_dir(needed) {
            Ok(mut entries) => entries.next().is_none(),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        });
        false
    }
}
