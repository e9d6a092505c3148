//! Fuzzes the protocol parsers of the `prometheus.exporter.*` and `database_observability.*` components.

#![no_main]

use std::path::PathBuf;
use std::sync::LazyLock;

use collector_fuzz::{Parser, join, temporary_file, texts, words};
use exporter_components::{apache, memcached, redis, snmp, squid, statsd};
use host_exporters::{process, text, unix};

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("exporters", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser {
        name: "statsd",
        run: statsd::fuzz,
        seeds: || texts(&["a.b:1:2|ms|@0.5|#c:d,e", "a[b=c],d=e:1|c:+2|g"]),
    },
    Parser { name: "text", run: |data| text::fuzz(&String::from_utf8_lossy(data)), seeds: text_seeds },
    Parser {
        name: "redis",
        run: redis::fuzz,
        seeds: || texts(&["*4\r\n+a\r\n:1\r\n$1\r\nb\r\n*1\r\n-c\r\n"]),
    },
    Parser { name: "snmp", run: snmp::fuzz, seeds: || vec![join![b"\x30\x81\x05\x02\x01\x01\x40\0"]] },
    Parser {
        name: "dbus",
        run: unix::fuzz_dbus,
        seeds: || vec![join![b"l\0\0\0\x0a\0\0\0\x01s\0\0\x01\0\0\0a\0"]],
    },
    Parser { name: "bson", run: database_components::mongodb::fuzz, seeds: bson_seeds },
    Parser { name: "netlink", run: unix::fuzz_netlink, seeds: netlink_seeds },
    Parser { name: "procfs", run: procfs, seeds: procfs_seeds },
    Parser {
        name: "sql",
        run: |data| database_components::fuzz_sql(&String::from_utf8_lossy(data)),
        seeds: sql_seeds,
    },
    Parser { name: "mysql-plan", run: database_components::fuzz_mysql_plan, seeds: mysql_plan_seeds },
    Parser {
        name: "postgres-plan",
        run: database_components::fuzz_postgres_plan,
        seeds: postgres_plan_seeds,
    },
    Parser {
        name: "postgres-log",
        run: |data| database_components::fuzz_postgres_log(&String::from_utf8_lossy(data)),
        seeds: || texts(&["2026-01-02 03:04:05.678 +01:::1(5):u@d:[7]:1:22012:s:3/4:0:a.b:psqlERROR:  a"]),
    },
    Parser { name: "status-pages", run: status_pages, seeds: status_page_seeds },
];

fn text_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "# HELP h Text\\n.\n# TYPE h histogram\nh_bucket{a=\"\\\"\",le=\"1\"} 1 2\nh_sum 1\n{\"b\"} NaN\n",
    ])
}

fn bson_seeds() -> Vec<Vec<u8>> {
    let document = |fields: Vec<u8>| join![(fields.len() as u32 + 5).to_le_bytes(), fields, b"\0"];
    let array = document(join![b"\x010\0", words(&[1]), b"\x081\0\x01"]);
    vec![document(join![b"\x02s\0\x02\0\0\0a\0", b"\x05b\0\x01\0\0\0\0x", b"\x04a\0", array])]
}

fn netlink_seeds() -> Vec<Vec<u8>> {
    let message = |kind: u16, payload: Vec<u8>| {
        join![(payload.len() as u32 + 16).to_ne_bytes(), kind.to_ne_bytes(), [0_u8; 10], payload]
    };
    let attribute = join![8_u16.to_ne_bytes(), 3_u16.to_ne_bytes(), "eth0"];
    vec![join![message(16, attribute), message(3, vec![0; 4])]]
}

/// The files of a mock procfs, with valid contents.
const PROC_FILES: &[(&str, &str)] = &[
    ("1/cgroup", "0::/a\n"),
    ("1/cmdline", "a\0b\0"),
    ("1/io", "read_bytes: 1\nwrite_bytes: 2\n"),
    ("1/limits", "Max open files 1 2 files\n"),
    ("1/smaps_rollup", "Pss: 1 kB\nSwapPss: 2 kB\n"),
    ("1/stat", "1 (a) S 0 1 1 0 -1 0 1 0 1 0 1 1 0 0 20 0 2 0 1 1 1\n"),
    ("1/status", "Uid:\t0\t0\t0\t0\nVmSwap:\t1 kB\n"),
    ("buddyinfo", "Node 0, zone DMA 1 0 1\n"),
    ("cgroups", "header\ncpu 1 2 1\n"),
    ("diskstats", "8 0 sda 1 2 3 4 5 6 7 8 9 10 11\n"),
    ("interrupts", "CPU0\n9: 12 IO-APIC 9-fasteoi acpi\nNMI: 1 Non-maskable\n"),
    ("loadavg", "0.1 0.2 0.3 1/2 3\n"),
    ("mdstat", "md0 : active raid1 a[0] b[1](F)\n 8 blocks [2/1] [U_]\n [=>] recovery = 50% (4/8)\n"),
    ("meminfo", "Active(anon): 12 kB\n"),
    ("net/arp", "header\n192.0.2.1 0x1 0x2 0 * eth0\n"),
    ("net/dev", "a\nb\neth0: 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16\n"),
    ("net/ip_vs", "a\nb\nc\nTCP C0000201:0050 wlc\n -> C0000202:0050 Tunnel 1 2 3\n"),
    ("net/ip_vs_stats", "a\nb\n1 2 3 4 5\n"),
    ("net/netstat", "TcpExt: ListenDrops\nTcpExt: 1\n"),
    ("net/rpc/nfs", "rpc 1 2 3\nproc3 2 1 2\n"),
    ("net/rpc/nfsd", "rc 1 2 3\nproc4ops 2 1 2\n"),
    ("net/snmp", "Tcp: InSegs OutSegs\nTcp: 1 2\n"),
    ("net/snmp6", "Ip6InOctets 1\n"),
    ("net/sockstat", "TCP: inuse 1 mem 2\n"),
    ("net/softnet_stat", "0000000a 00000001 00000002\n"),
    ("net/stat/nf_conntrack", "entries found\n1 a\n"),
    ("net/udp", "header\n0: a b 07 1:2\n"),
    ("pressure/io", "some avg10=0.00 total=1\nfull avg10=0.00 total=2\n"),
    ("schedstat", "cpu0 1 2 3 4 5 6 7 8 9\n"),
    ("softirqs", "CPU0\nHI: 1\n"),
    ("stat", "cpu0 1 2 3 4 5 6 7 8 9 10\nintr 1\nctxt 1\nbtime 1\nprocesses 1\n"),
    ("sys/fs/file-nr", "1 0 2\n"),
    ("sys/net/netfilter/nf_conntrack_count", "1\n"),
    ("sys/net/netfilter/nf_conntrack_max", "2\n"),
    ("vmstat", "pgfault 1\n"),
    ("1/mountinfo", "1 0 8:1 / /host/a\\040b rw shared:1 - ext4 /dev/sda1 ro\n"),
];

/// Replaces the file that the first byte selects with the remaining bytes, and reads the mock procfs.
fn procfs(data: &[u8]) {
    static DIRECTORY: LazyLock<PathBuf> = LazyLock::new(|| {
        for (name, content) in PROC_FILES {
            temporary_file(name, content.as_bytes());
        }
        temporary_file("version", b"").parent().unwrap().to_owned()
    });
    let directory: &PathBuf = &DIRECTORY;
    let Some((selector, content)) = data.split_first() else { return };
    let (name, valid_content) = PROC_FILES[usize::from(*selector) % PROC_FILES.len()];
    temporary_file(name, content);
    unix::fuzz_procfs(directory);
    process::fuzz(&directory.join("1"));
    temporary_file(name, valid_content.as_bytes());
}

fn procfs_seeds() -> Vec<Vec<u8>> {
    (0_u8..).zip(PROC_FILES).map(|(selector, (_, content))| join![[selector], content]).collect()
}

fn sql_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "WITH w (x) AS (SELECT $1 FROM s.\"A\"\"\") SELECT 'it''s', $t$a$t$ FROM w, f(1) GROUP BY 1, 2 -- c",
        "UPDATE `a``b` JOIN c SET x = \"d\\n\" WHERE y <=> 0x1F AND z IN (1, .5) /* traceparent='00-1' */",
        "CREATE UNIQUE INDEX i ON a USING btree (x); DELETE FROM a USING b /* c /* d */ */ # e",
    ])
}

fn mysql_plan_seeds() -> Vec<Vec<u8>> {
    texts(&[r#"{"ordering_operation":{"nested_loop":[{"table":{"table_name":"a","access_type":"ALL",
        "attached_condition":"(`a`.`b` = 'c')","cost_info":{"prefix_cost":"2.5"}}},{"table":{
        "using_join_buffer":"hash join","materialized_from_subquery":{"query_block":{"union_result":{
        "query_specifications":[{"query_block":{}}]}}}}}]}}"#])
}

fn postgres_plan_seeds() -> Vec<Vec<u8>> {
    texts(&[r#"{"Node Type":"Hash Join","Strategy":"Sorted","Total Cost":2.5,"Plan Rows":1,
        "Filter":"(a = 'b')","Sort Key":["a"],"Plans":[{"Total Cost":1,"Parallel Aware":true}]}"#])
}

fn status_pages(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    apache::fuzz(&text);
    memcached::fuzz(&text);
    redis::fuzz_info(&text);
    squid::fuzz(&text);
}

fn status_page_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "ServerVersion: Apache/2.4.1 (a)\nCPUUser: .5\nScoreboard: _W.\nProxyBalancer[0]Worker[0]Sent: 1K\n",
        "version 1.6\ncmd_set 2\ncas_hits 1\nlru_crawler yes\nitems:1:number 1\n1:chunk_size 96\n",
        "# Replication\nrole:slave\nmaster_host:h\nmaster_link_status:up\nslave0:ip=a,offset=1,lag=0\n",
        "# Commandstats\ncmdstat_a:calls=1,usec=2\n# Latencystats\nlatency_percentiles_usec_a:p50=1\n",
        "# Keyspace\ndb0:keys=1,expires=0,avg_ttl=0,a=1\n# Sentinel\nmaster0:name=a,slaves=1,sentinels=1\n",
        "client_http.requests = 1\nCache Hits: 5% 0.1 0.2\nHits as %: 5min: 1%, 60min: 2%\n 5 StoreEntries\n",
    ])
}
