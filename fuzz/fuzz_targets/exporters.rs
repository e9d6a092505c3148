//! Fuzzes the protocol parsers of the `prometheus.exporter.*` components.

#![no_main]

use collector_fuzz::{Parser, join, texts, words};
use exporter_components::{kafka, redis, snmp, statsd, text, unix};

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
    Parser {
        name: "kafka",
        run: kafka::fuzz,
        seeds: || vec![join![b"\0\x01\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x07"]],
    },
    Parser { name: "snmp", run: snmp::fuzz, seeds: || vec![join![b"\x30\x81\x05\x02\x01\x01\x40\0"]] },
    Parser {
        name: "dbus",
        run: unix::fuzz_dbus,
        seeds: || vec![join![b"l\0\0\0\x0a\0\0\0\x01s\0\0\x01\0\0\0a\0"]],
    },
    Parser { name: "bson", run: database_components::mongodb::fuzz, seeds: bson_seeds },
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
