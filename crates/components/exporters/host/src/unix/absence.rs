//! Skips the collectors for hardware and modules that the machine lacks, until the kernel emits a uevent.

use std::path::PathBuf;

use super::host::Host;

/// Collectors that have no metrics while a sysfs path is missing or an empty directory. Each of these paths
/// appears with a device or module. Mounted file systems and CPU frequency drivers emit no uevent, so they
/// are not listed.
const SYSFS_PATHS: [(&str, &str); 12] = [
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
/// Like `SYSFS_PATHS`, for procfs paths.
const PROCFS_PATHS: [(&str, &str); 6] = [
    ("ipvs", "net/ip_vs_stats"),
    ("mdadm", "mdstat"),
    ("nfs", "net/rpc"),
    ("nfsd", "net/rpc"),
    ("schedstat", "schedstat"),
    ("zfs", "spl"),
];

/// Tracks whether the machine lacks what a collector needs.
pub struct AbsenceCache {
    required_path: Option<PathBuf>,
    /// The last seen value of [`Host::uevent_seqnum`], and whether the path is absent, if checked since then.
    last_check: (Option<u64>, Option<bool>),
}

impl AbsenceCache {
    pub fn for_collector(collector: &str, host: &Host) -> Self {
        let find_path =
            |paths: &[(&str, &'static str)]| Some(paths.iter().find(|(name, _)| *name == collector)?.1);
        let sysfs_path = find_path(&SYSFS_PATHS).map(|path| host.sys.join(path));
        let required_path = sysfs_path.or_else(|| find_path(&PROCFS_PATHS).map(|path| host.proc.join(path)));
        Self { required_path, last_check: (None, None) }
    }

    /// Returns whether the path was absent at an earlier scrape and no uevent has occurred since.
    pub fn is_still_absent(&mut self, host: &Host) -> bool {
        let Some(required_path) = &self.required_path else { return false };
        // Skip the check after a uevent. With constant device churn, it would only add to the collector's
        // work.
        if host.uevent_seqnum.is_none() || host.uevent_seqnum != self.last_check.0 {
            self.last_check = (host.uevent_seqnum, None);
            return false;
        }
        if let Some(is_absent) = self.last_check.1 {
            return is_absent;
        }
        self.last_check.1 = Some(match std::fs::read_dir(required_path) {
            Ok(mut entries) => entries.next().is_none(),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        });
        false
    }
}
