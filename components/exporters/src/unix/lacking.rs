//! Skips the collectors for hardware and modules that the machine lacks, until the kernel emits a uevent.

use std::path::PathBuf;

use super::host::Host;

/// Collectors that have no metrics while a sysfs path is missing or an empty directory. Each of these paths
/// appears with a device or module. Mounted file systems and CPU frequency drivers emit no uevent, so they
/// are not listed.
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
/// Like `BELOW_SYS`, for procfs paths.
const BELOW_PROC: [(&str, &str); 6] = [
    ("ipvs", "net/ip_vs_stats"),
    ("mdadm", "mdstat"),
    ("nfs", "net/rpc"),
    ("nfsd", "net/rpc"),
    ("schedstat", "schedstat"),
    ("zfs", "spl"),
];

/// Tracks whether the machine lacks what a collector needs.
pub struct Lacking {
    needed: Option<PathBuf>,
    /// The last seen value of [`Host::announced`], and whether the path is absent, if checked since then.
    known: (Option<u64>, Option<bool>),
}

impl Lacking {
    pub fn of(collector: &str, host: &Host) -> Self {
        let among = |all: &[(&str, &'static str)]| Some(all.iter().find(|(name, _)| *name == collector)?.1);
        let below_sys = among(&BELOW_SYS).map(|path| host.sys.join(path));
        let needed = below_sys.or_else(|| among(&BELOW_PROC).map(|path| host.proc.join(path)));
        Self { needed, known: (None, None) }
    }

    /// Returns whether the path was absent at an earlier scrape and no uevent has occurred since.
    pub fn still(&mut self, host: &Host) -> bool {
        let Some(needed) = &self.needed else { return false };
        // Skip the check after a uevent. With constant device churn, it would only add to the collector's
        // work.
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
