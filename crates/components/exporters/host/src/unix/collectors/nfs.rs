//! The `nfs` and `nfsd` collectors, which read NFS client and server statistics from `/proc/net/rpc`.

use std::io;

use component::exporter::Page;

use super::super::host::{Host, number};
use super::attributes::add;

/// The procedures of RFC 1094, RFC 1813 and the kernel's client of version 4, in the order of their columns
/// and in node_exporter's spelling.
const V2_PROCEDURES: &[&str] = &[
    "Null", "GetAttr", "SetAttr", "Root", "Lookup", "ReadLink", "Read", "WrCache", "Write", "Create",
    "Remove", "Rename", "Link", "SymLink", "MkDir", "RmDir", "ReadDir", "FsStat",
];
const V3_PROCEDURES: &[&str] = &[
    "Null",
    "GetAttr",
    "SetAttr",
    "Lookup",
    "Access",
    "ReadLink",
    "Read",
    "Write",
    "Create",
    "MkDir",
    "SymLink",
    "MkNod",
    "Remove",
    "RmDir",
    "Rename",
    "Link",
    "ReadDir",
    "ReadDirPlus",
    "FsStat",
    "FsInfo",
    "PathConf",
    "Commit",
];
const V4_CLIENT_PROCEDURES: &[&str] = &[
    "Null",
    "Read",
    "Write",
    "Commit",
    "Open",
    "OpenConfirm",
    "OpenNoattr",
    "OpenDowngrade",
    "Close",
    "Setattr",
    "FsInfo",
    "Renew",
    "SetClientID",
    "SetClientIDConfirm",
    "Lock",
    "Lockt",
    "Locku",
    "Access",
    "Getattr",
    "Lookup",
    "LookupRoot",
    "Remove",
    "Rename",
    "Link",
    "Symlink",
    "Create",
    "Pathconf",
    "StatFs",
    "ReadLink",
    "ReadDir",
    "ServerCaps",
    "DelegReturn",
    "GetACL",
    "SetACL",
    "FsLocations",
    "ReleaseLockowner",
    "Secinfo",
    "FsidPresent",
    "ExchangeID",
    "CreateSession",
    "DestroySession",
    "Sequence",
    "GetLeaseTime",
    "ReclaimComplete",
    "LayoutGet",
    "GetDeviceInfo",
    "LayoutCommit",
    "LayoutReturn",
    "SecinfoNoName",
    "TestStateID",
    "FreeStateID",
    "GetDeviceList",
    "BindConnToSession",
    "DestroyClientID",
    "Seek",
    "Allocate",
    "DeAllocate",
    "LayoutStats",
    "Clone",
];
/// The operations of RFC 7530. `-` marks a column that is not exposed.
const V4_SERVER_OPERATIONS: &[&str] = &[
    "-",
    "-",
    "-",
    "Access",
    "Close",
    "Commit",
    "Create",
    "DelegPurge",
    "DelegReturn",
    "GetAttr",
    "GetFH",
    "Link",
    "Lock",
    "Lockt",
    "Locku",
    "Lookup",
    "LookupRoot",
    "Nverify",
    "Open",
    "OpenAttr",
    "OpenConfirm",
    "OpenDgrd",
    "PutFH",
    "-",
    "-",
    "Read",
    "ReadDir",
    "ReadLink",
    "Remove",
    "Rename",
    "Renew",
    "RestoreFH",
    "SaveFH",
    "SecInfo",
    "SetAttr",
    "SetClientID",
    "SetClientIDConfirm",
    "Verify",
    "Write",
    "RelLockOwner",
];

/// A line's first word, the index of a number in that line, the metric name and its labels.
type Column = (&'static str, usize, &'static str, &'static [(&'static str, &'static str)]);

const CLIENT_COLUMNS: [Column; 6] = [
    ("net", 1, "packets_total", &[("protocol", "udp")]),
    ("net", 2, "packets_total", &[("protocol", "tcp")]),
    ("net", 3, "connections_total", &[]),
    ("rpc", 0, "rpcs_total", &[]),
    ("rpc", 1, "rpc_retransmissions_total", &[]),
    ("rpc", 2, "rpc_authentication_refreshes_total", &[]),
];
const SERVER_COLUMNS: [Column; 17] = [
    ("rc", 0, "reply_cache_hits_total", &[]),
    ("rc", 1, "reply_cache_misses_total", &[]),
    ("rc", 2, "reply_cache_nocache_total", &[]),
    ("fh", 0, "file_handles_stale_total", &[]),
    ("io", 0, "disk_bytes_read_total", &[]),
    ("io", 1, "disk_bytes_written_total", &[]),
    ("th", 0, "server_threads", &[]),
    ("ra", 0, "read_ahead_cache_size_blocks", &[]),
    ("ra", 11, "read_ahead_cache_not_found_total", &[]),
    ("net", 1, "packets_total", &[("proto", "udp")]),
    ("net", 2, "packets_total", &[("proto", "tcp")]),
    ("net", 3, "connections_total", &[]),
    ("rpc", 0, "server_rpcs_total", &[]),
    ("rpc", 2, "rpc_errors_total", &[("error", "fmt")]),
    ("rpc", 3, "rpc_errors_total", &[("error", "auth")]),
    ("rpc", 4, "rpc_errors_total", &[("error", "cInt")]),
    ("wdeleg_getattr", 0, "requests_total", &[("proto", "4"), ("method", "WdelegGetattr")]),
];

pub fn client(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let methods = [("proc2", V2_PROCEDURES), ("proc3", V3_PROCEDURES), ("proc4", V4_CLIENT_PROCEDURES)];
    write_metrics("nfs", &CLIENT_COLUMNS, methods, "-", host, out)
}

pub fn server(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let methods = [("proc2", V2_PROCEDURES), ("proc3", V3_PROCEDURES), ("proc4ops", V4_SERVER_OPERATIONS)];
    write_metrics("nfsd", &SERVER_COLUMNS, methods, "Null", host, out)
}

/// Writes the metrics of one file. Counters that the kernel lacks are reported as 0.
fn write_metrics(
    file: &str,
    columns: &[Column],
    methods: [(&str, &[&str]); 3],
    skipped_method: &str,
    host: &mut Host,
    out: &mut Page,
) -> io::Result<()> {
    const HELP: &str = "Statistic from /proc/net/rpc.";
    let text = host.proc(&format!("net/rpc/{file}"))?;
    let numbers = |key: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
        line.unwrap_or_default().split_ascii_whitespace().chain(std::iter::repeat("0"))
    };
    for (key, index, name, labels) in columns {
        let value = number(numbers(key).nth(*index).unwrap_or_default())?;
        add(format!("node_{file}_{name}"), HELP, labels, value, out);
    }
    for (version, (key, methods)) in ["2", "3", "4"].into_iter().zip(methods) {
        // The first number is the count of those that follow.
        for (method, value) in methods.iter().copied().zip(numbers(key).skip(1)) {
            if method != "-" && method != skipped_method {
                let labels = [("proto", version), ("method", method)];
                add(format!("node_{file}_requests_total"), HELP, &labels, number(value)?, out);
            }
        }
    }
    Ok(())
}
