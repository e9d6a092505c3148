//! Fuzzes the decoders of the Prometheus, OpenTelemetry and Pyroscope components, and of discovery.

#![no_main]

use std::fs::File;

use collector_fuzz::{
    Parser, double, field, has_counted_repetition, join, queue_record_seeds, temporary_file, texts, varint,
    words,
};
use model::relabel::{Action, Config, Rules};
use model::{LabelsBuilder, re2};
use otelcol_components::receiver::{faro, fluentforward, influxdb, jaeger, kafka, nginx, syslog, zipkin};
use otlp::Telemetry;
use prometheus_components::receive_http::decoder::{Options, Rejections, RequestDecoder, Version};
use prometheus_components::scrape::{fuzz_claims, fuzz_downstream_state};
use pyroscope_components::{ebpf, java};

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("receivers", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser {
        name: "remote-write-1",
        run: |data| remote_write(Version::V1, data),
        seeds: remote_write_v1_seeds,
    },
    Parser {
        name: "remote-write-2",
        run: |data| remote_write(Version::V2, data),
        seeds: remote_write_v2_seeds,
    },
    Parser { name: "zipkin", run: |data| validate(zipkin::fuzz(data)), seeds: zipkin_seeds },
    Parser { name: "jaeger", run: |data| validate(jaeger::fuzz(data)), seeds: jaeger_seeds },
    Parser { name: "faro", run: faro::fuzz, seeds: faro_seeds },
    Parser {
        name: "fluentforward",
        run: |data| validate(fluentforward::fuzz(data)),
        seeds: fluentforward_seeds,
    },
    Parser {
        name: "syslog",
        run: syslog::fuzz,
        seeds: || texts(&["28 <13>1 - h a - - [b c=\"d\"] e\n<13>Apr  1 12:00:00 h a[1]: b\0"]),
    },
    Parser { name: "pprof", run: pyroscope_components::scrape::fuzz, seeds: pprof_seeds },
    Parser { name: "forwarding", run: otelcol_components::fuzz_forwarding, seeds: forwarding_seeds },
    Parser { name: "queues", run: queues, seeds: queue_seeds },
    Parser { name: "scrape-peers", run: scrape_peers, seeds: scrape_peer_seeds },
    Parser {
        name: "targets",
        run: targets,
        seeds: || texts(&[r#"[{"targets":["a:1"],"labels":{"b":"c\n"}},{}]"#]),
    },
    Parser { name: "zookeeper", run: discovery_components::zookeeper::fuzz, seeds: zookeeper_seeds },
    Parser { name: "influxdb", run: |data| validate(influxdb::fuzz(data)), seeds: influxdb_seeds },
    Parser { name: "kafka", run: |data| validate(kafka::fuzz(data)), seeds: kafka_seeds },
    Parser { name: "nginx", run: |data| nginx::fuzz(&String::from_utf8_lossy(data)), seeds: nginx_seeds },
    Parser { name: "profile-push", run: profile_push, seeds: profile_push_seeds },
    Parser {
        name: "jfr",
        run: java::fuzz,
        seeds: || vec![join![include_bytes!("../../crates/components/pyroscope/testdata/hot.jfr")]],
    },
    Parser {
        name: "elf",
        run: |data| ebpf::fuzz_elf(&File::open(temporary_file("elf", data)).unwrap()),
        seeds: elf_seeds,
    },
    Parser { name: "symbols", run: ebpf::fuzz_symbols, seeds: symbol_seeds },
    Parser {
        name: "maps",
        run: |data| ebpf::fuzz_maps(&String::from_utf8_lossy(data)),
        seeds: || texts(&["1000-2000 r-xp 00001000 08:01 7    /bin/a (deleted)"]),
    },
    Parser { name: "relabel", run: relabel, seeds: relabel_seeds },
];

const NOW: u64 = 1_768_478_400_000;

fn remote_write(version: Version, data: &[u8]) {
    let decoder = RequestDecoder::new(Options::default());
    // The second request uses the cache that the first one filled.
    for _ in 0..2 {
        let _ = decoder.decode_uncompressed(data, version, NOW as i64, &mut Rejections::default());
    }
}

/// Encodes a native histogram. Both protocol versions use the same field numbers.
fn histogram() -> Vec<u8> {
    let span = join![varint(1, 0), varint(2, 1)];
    join![varint(1, 1), double(3, 1.0), field(11, span), field(12, b"\x02"), varint(15, NOW)]
}

fn remote_write_v1_seeds() -> Vec<Vec<u8>> {
    let label = field(1, join![field(1, "__name__"), field(2, "m")]);
    let sample = field(2, join![double(1, 1.0), varint(2, NOW)]);
    let exemplar = field(3, join![label, double(2, 1.0), varint(3, NOW)]);
    let metadata = field(3, join![varint(1, 1), field(2, "m"), field(4, "Help.")]);
    vec![
        join![field(1, join![label, sample, exemplar]), metadata],
        field(1, join![label, field(4, histogram())]),
    ]
}

fn remote_write_v2_seeds() -> Vec<Vec<u8>> {
    let symbols = join![field(4, ""), field(4, "__name__"), field(4, "m")];
    let labels = field(1, b"\x01\x02");
    let sample = field(2, join![double(1, 1.0), varint(2, NOW)]);
    let exemplar = field(4, join![labels, double(2, 1.0), varint(3, NOW)]);
    let metadata = field(5, join![varint(1, 1), varint(3, 2)]);
    vec![
        join![symbols, field(5, join![labels, sample, exemplar, metadata])],
        join![symbols, field(5, join![labels, field(3, histogram())])],
    ]
}

/// Asserts that converted spans are valid OTLP, because later components do not validate them.
fn validate(decoded: Vec<Telemetry>) {
    for telemetry in &decoded {
        for part in telemetry.parts() {
            assert!(Telemetry::validate(telemetry.kind(), part.bytes.clone()).is_ok());
        }
    }
}

fn fluentforward_seeds() -> Vec<Vec<u8>> {
    vec![
        b"\x94\xa1t\x01\x82\xa3log\xa1a\xa1n\x92\xff\x81\xa1k\xc3\x81\xa5chunk\xa2id".to_vec(),
        b"\x92\xa1t\x91\x92\xd7\0\0\0\0\x01\0\0\0\x02\x80".to_vec(),
        b"\x93\xa1t\xc4\x03\x92\x01\x80\x81\xaacompressed\xa4text".to_vec(),
    ]
}

fn zipkin_seeds() -> Vec<Vec<u8>> {
    let v1_json = r#"[{"traceId":"0000000000000001","id":"0000000000000002","name":"n",
        "annotations":[{"timestamp":1,"value":"sr","endpoint":{"serviceName":"s"}}],
        "binaryAnnotations":[{"key":"k","value":"v"}]}]"#;
    let tag = b"\x0b\0\x01\0\0\0\x01k\x0b\0\x02\0\0\0\x01v\x08\0\x03\0\0\0\x06\0";
    let span =
        join![b"\x0a\0\x01", words(&[1]), b"\x0a\0\x04", words(&[2]), b"\x0f\0\x08\x0c\0\0\0\x01", tag];
    vec![
        join![include_bytes!("../../crates/components/otelcol/src/receiver/recorded/zipkin.json")],
        join![include_bytes!("../../crates/components/otelcol/src/receiver/recorded/zipkin.pb")],
        join![v1_json],
        join![b"\x0c\0\0\0\x01", span, b"\0"],
    ]
}

fn jaeger_seeds() -> Vec<Vec<u8>> {
    vec![
        join![include_bytes!("../../crates/components/otelcol/src/receiver/recorded/jaeger.compact")],
        join![include_bytes!("../../crates/components/otelcol/src/receiver/recorded/jaeger.pb")],
        join![include_bytes!("../../crates/components/otelcol/src/receiver/recorded/jaeger.thrift")],
    ]
}

fn faro_seeds() -> Vec<Vec<u8>> {
    texts(&[r#"{"meta":{"app":{"name":"a"}},"logs":[{"message":"m","timestamp":"2026-01-02T03:04:05.6Z"}],
        "exceptions":[{"type":"E","value":"v","stacktrace":{"frames":[{"filename":"f","lineno":1}]}}],
        "measurements":[{"type":"t","values":{"v":1.5}}],"events":[{"name":"e","attributes":{"k":"v"}}]}"#])
}

fn pprof_seeds() -> Vec<Vec<u8>> {
    let sample_type = field(1, join![varint(1, 1), varint(2, 2)]);
    let sample = field(2, join![field(1, b"\x01"), field(2, b"\x05"), field(3, varint(1, 1))]);
    let location = field(4, join![varint(1, 1), field(4, varint(1, 1))]);
    let function = field(5, join![varint(1, 1), varint(2, 1)]);
    let strings = join![field(6, ""), field(6, "alloc_objects"), field(6, "count")];
    let state = join![words(&[1]), b"\x21\0\0\0\x01", words(&[1, 2, 3, 4])];
    vec![join![sample_type, sample, location, function, strings], state]
}

/// Input with a client's metadata, a kept trace, an open trace and an unpaired span.
fn forwarding_seeds() -> Vec<Vec<u8>> {
    let request = b"\x06\x0a\x04\x12\x02\x12\0";
    vec![
        join![b"\x01\0\x01\x04\x7f\0\0\x01\0\0\x01\x01a\x01b\0", request],
        join![b"\x02\x01\x01t\0\x01\x01t\x01\x01\x05\0", request],
        join![b"\x01\x01\0\x01t\x01s\x01\x01a\x05\0\0\0\0\x01\x01\x01k\x01v"],
    ]
}

fn queues(data: &[u8]) {
    otelcol_components::exporter::fuzz(data);
    pyroscope_components::write::fuzz(data);
}

fn queue_seeds() -> Vec<Vec<u8>> {
    let record = |kind: u8| join![[kind], words(&[1, 2, 3]), b"\x01\0\0\0".repeat(2), "abc"];
    [6, 7].into_iter().map(record).flat_map(queue_record_seeds).collect()
}

fn scrape_peers(data: &[u8]) {
    fuzz_claims(data);
    fuzz_downstream_state(data);
}

fn scrape_peer_seeds() -> Vec<Vec<u8>> {
    let claim = join![words(&[1]), b"\0\0\0\0\0\0\0\x01d"];
    vec![
        join![claim],
        join![claim, words(&[2]), b"\0\0\0\0", words(&[3, 4]), b"\0"],
        join![b"\0\0\0\0\x01\0\0\0\x01a\0\0\0\x01b"],
    ]
}

fn targets(data: &[u8]) {
    drop(target_groups::from_json(data, ("__meta_url", "u")));
    let mut parser =
        target_groups::JsonParser::new(("__meta_url", "u"), Default::default(), memory::budget()).unwrap();
    if parser.write(data).is_ok() {
        drop(parser.finish());
    }
}

fn zookeeper_seeds() -> Vec<Vec<u8>> {
    let frame = |content: Vec<u8>| join![(content.len() as u32).to_be_bytes(), content];
    let session = frame(join![b"\0\0\0\0\0\0\0\x01"]);
    let data = frame(join![[0_u8; 16], b"\0\0\0\x02{}"]);
    let children = frame(join![[0_u8; 16], b"\0\0\0\x01\0\0\0\x01a"]);
    vec![join![session, data, children, data, children]]
}

fn influxdb_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "# c\ncpu\\ a,host.name=h,t=a\\,b,otel.library.name=l i=1i,u=2u,f=1e3,b=t,s=\"a\\\"\" 5\r\n",
        "a,temporality=delta counter=1,start_time=\"2026-01-02T03:04:05Z\"\nb count=9,sum=1,2=2,+Inf=9\n",
        "prometheus,le=1 t_bucket=5 1\nprometheus t_count=9,t_sum=1 1\nprometheus,quantile=0.5 q=1\n",
    ])
}

fn kafka_seeds() -> Vec<Vec<u8>> {
    let tag = field(8, join![field(1, "k"), field(3, "v")]);
    vec![
        join![r#"{"a":[1,null,true,{"b":"c"}]}"#],
        join![field(1, [1_u8; 16]), field(2, [2_u8; 8]), field(3, "name"), tag, field(10, field(1, "s"))],
    ]
}

fn nginx_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "Active connections: 1\nserver accepts handled requests\n2 3 4\nReading: 5 Writing: 6 Waiting: 7",
    ])
}

fn profile_push(data: &[u8]) {
    for content_type in ["application/json", "application/proto"] {
        let mut headers = http::HeaderMap::new();
        headers.insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(content_type));
        pyroscope_components::receive_http::fuzz(&headers, data);
    }
}

fn profile_push_seeds() -> Vec<Vec<u8>> {
    let label = field(1, join![field(1, "__name__"), field(2, "cpu")]);
    vec![
        field(1, join![label, field(2, join![field(1, "profile"), field(2, "id")])]),
        join![r#"{"series":[{"labels":[{"name":"a","value":"b"}],"samples":[{"rawProfile":"AQI="}]}]}"#],
        join!["name=app%7Ba.b=c,service_name=d+e}&from=1"],
    ]
}

/// Returns a Go function table with a header, the names at offset 72 and one function at 80.
fn go_function_table() -> Vec<u8> {
    let header = words(&[0xffff_fff1, 1, 0, 0x1000, 72, 80, 0, 0, 80]);
    join![header, "main.ab\0", [0_u32, 12, 16, 0, 0].map(u32::to_le_bytes).concat()]
}

/// Returns one file with an ELF symbol table, and one with a Go function table.
fn elf_seeds() -> Vec<Vec<u8>> {
    let symbol = join![b"\x01\0\0\0\x02\0\x01\0", words(&[0x1000, 16])];
    vec![
        elf_file(&[(".symtab", symbol), (".strtab", join!["\0f\0"]), (".note.gnu.build-id", vec![1; 20])]),
        elf_file(&[
            (".text", vec![0; 16]),
            (".gopclntab", go_function_table()),
            (".go.module", vec![0; 184]),
        ]),
    ]
}

/// Encodes the file header, one segment, the sections, their names and the section headers.
fn elf_file(sections: &[(&str, Vec<u8>)]) -> Vec<u8> {
    const CONTENT_OFFSET: u64 = 64 + 56;
    let section_header = |name: usize, kind: u64, offset: usize, size: usize| {
        words(&[name as u64 | (kind << 32), 0, 0x1000, CONTENT_OFFSET + offset as u64, size as u64, 0, 1, 0])
    };
    let (mut content, mut names, mut headers) = (Vec::<u8>::new(), vec![0_u8], vec![0_u8; 64]);
    for (name, data) in sections {
        headers.extend(section_header(names.len(), 1, content.len(), data.len()));
        names.extend(join![name, "\0"]);
        content.extend_from_slice(data);
    }
    headers.extend(section_header(0, 3, content.len(), names.len()));
    content.extend(names);
    content.resize(content.len().next_multiple_of(8), 0);
    let count = sections.len() as u16 + 2;
    join![
        b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\x3e\0\x01\0\0\0",
        words(&[0x1000, 64, CONTENT_OFFSET + content.len() as u64]),
        [0, 0, 64, 56, 1, 64, count, count - 1].map(u16::to_le_bytes).concat(),
        words(&[1, 0, 0x1000, 0x1000, 256, 256, 1]),
        content,
        headers,
    ]
}

fn symbol_seeds() -> Vec<Vec<u8>> {
    vec![go_function_table(), join!["1000 T a [m]\n2000 t _ZN1a1bIiEEvT_\n3000 W _RNvCs1_1a1b\n"]]
}

/// Applies a pattern and a replacement to a value, each on its own line. Asserts that the fast paths of
/// relabeling match the same values as the regular expression.
fn relabel(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let [pattern, replacement, value] = text.splitn(3, '\n').collect::<Vec<&str>>()[..] else { return };
    let Ok(translation) = re2::translate_anchored(pattern) else { return };
    if has_counted_repetition(pattern) {
        return;
    }
    let Ok(regex) = translation.compile() else { return };
    for action in [Action::Keep, Action::Replace] {
        let mut config = Config {
            source_labels: vec!["a".to_owned()],
            regex: pattern.to_owned(),
            action,
            ..Config::default()
        };
        if action == Action::Replace {
            (config.target_label, config.replacement) = ("b".to_owned(), replacement.to_owned());
        }
        let Ok(rules) = Rules::new(vec![config]) else { continue };
        let mut labels: LabelsBuilder = [("a", value)].into_iter().collect();
        assert_eq!(rules.apply(&mut labels), action == Action::Replace || regex.is_match(value));
    }
}

fn relabel_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "([^:]+)(?::\\d+)?;(?P<p>\\d+)\n$1:${p}$$\nh:1;2",
        "a_.*|b|(c.+)\n$0\na_b",
        "(?i)\\Qa.\\E[[:alpha:]\\x{41}-\\132\\pL]*?\\b\n$a\nA.b",
    ])
}
