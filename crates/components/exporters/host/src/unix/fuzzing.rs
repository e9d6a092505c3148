//! The fuzzing entry point for the parsers of procfs files.

use std::path::Path;

use component::exporter::Page;

use super::arguments::Arguments;
use super::collectors::COLLECTORS;
use super::host::Host;

/// The collectors that parse procfs files and, with default arguments, use no sockets or mount points.
const PROCFS_COLLECTORS: &str = "arp buddyinfo cgroups conntrack cpu diskstats filefd interrupts ipvs \
    loadavg mdadm meminfo netdev netstat nfs nfsd pressure processes schedstat sockstat softirqs softnet \
    stat udp_queues vmstat";

/// Runs the collectors on `dir`, which takes the place of all directories of the host.
pub fn fuzz_procfs(dir: &Path) {
    let Ok(arguments) = syntax::decode_str::<Arguments>("", &syntax::Scope::new()) else { return };
    let mounts = std::fs::read_to_string(dir.join("1/mountinfo")).unwrap_or_default();
    drop(crate::mounts::Mount::parse_table(&mounts, Path::new("/host")));
    let dir = dir.to_string_lossy();
    let mut host = Host::new(&dir, &dir, &dir, &dir);
    for (name, _, new) in COLLECTORS {
        if PROCFS_COLLECTORS.split(' ').any(|selected| selected == *name)
            && let Ok(mut collect) = new(&arguments)
        {
            drop(collect(&mut host, &mut Page::default()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_files_and_huge_counters_do_not_panic() {
        let dir = tempfile::tempdir().unwrap();
        for (path, content) in [
            ("1/stat", "1 (a)"),
            ("net/udp", "header\n0: a b 07 ffffffffffffffff:0\n1: a b 07 1:0\n"),
            ("net/stat/nf_conntrack", "found\nffffffffffffffff\n1\n"),
            ("sys/net/netfilter/nf_conntrack_count", "1"),
            ("sys/net/netfilter/nf_conntrack_max", "1"),
        ] {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        fuzz_procfs(dir.path());
    }
}
