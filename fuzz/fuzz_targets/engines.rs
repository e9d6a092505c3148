//! Fuzzes peer messages, handover state, disk queues, dead letters, positions files, fleet recordings and
//! client protocols.

#![no_main]

use collector_fuzz::{Parser, field, join, temporary_file, texts, varint, with_length, words};
use scrape::Handover;
use sharding::ownership::Envelope;
use sharding::placement::{Report, Table};

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("engines", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser {
        name: "frames",
        run: cluster::fuzz::frames,
        seeds: || vec![join![b"\0\0\0\x03\x06\x01a", b"\0\0\0\x03\x06\0b", b"\0\0\0\x03\x05\0c"]],
    },
    Parser { name: "gossip", run: cluster::fuzz::gossip, seeds: gossip_seeds },
    Parser { name: "quorum-report", run: cluster::fuzz::quorum_report, seeds: quorum_report_seeds },
    Parser { name: "ownership", run: ownership, seeds: ownership_seeds },
    Parser { name: "placement", run: placement, seeds: placement_seeds },
    Parser { name: "handover", run: handover, seeds: handover_seeds },
    Parser { name: "remote-write", run: remote_write::fuzz, seeds: remote_write_seeds },
    Parser {
        name: "segment",
        run: |data| delivery::fuzz_segment(&temporary_file("segment", data)),
        seeds: segment_seeds,
    },
    Parser {
        name: "acknowledged",
        run: delivery::fuzz_acknowledged,
        seeds: || vec![words(&[1, 3, 5, 7, 9])],
    },
    Parser { name: "positions", run: positions, seeds: || texts(&["0=/a\\\\b\n0 1 2 3\n1=c\n1-"]) },
    Parser {
        name: "mark",
        run: |data| tail::fuzz_mark(&String::from_utf8_lossy(data)),
        seeds: || texts(&["1 2 ab 3 4 9-0@5 0-0@6 3-9@7"]),
    },
    Parser {
        name: "lines",
        run: tail::fuzz_lines,
        seeds: || vec![join!["a\r\nb\n"], join![b"\xff\xfea\0\n\0"], join![b"\0\0\xfe\xff\0\0\0\n"]],
    },
    Parser { name: "docker", run: docker::fuzz, seeds: || vec![join![b"\x01\0\0\0\0\0\0\x02a\n"]] },
    Parser {
        name: "response-head",
        run: net::fuzz_response_head,
        seeds: || texts(&["HTTP/1.0 200 OK\r\nA : b\r\n c\nD\r\n\r\n"]),
    },
    Parser { name: "dead-letters", run: dead_letters, seeds: dead_letter_seeds },
    Parser { name: "fleet", run: loadtest::fleet::fuzz_recording, seeds: fleet_seeds },
];

fn gossip_seeds() -> Vec<Vec<u8>> {
    let process = join![b"\x01\0a", words(&[1]), b"\x04\x7f\0\0\x01\x01\0", words(&[1, 2, 3])];
    vec![join![b"\0\0\0\x01\x01\0", process, b"\x01\x01\0a\0"]]
}

fn quorum_report_seeds() -> Vec<Vec<u8>> {
    let node = join![field(1, "a"), varint(2, 1)];
    let state = join![field(1, &node), varint(2, 1), field(3, &node), field(6, &node)];
    vec![join![varint(1, 1), varint(2, 2), field(5, state), field(6, &node)]]
}

fn ownership(data: &[u8]) {
    if let Ok(envelope) = Envelope::decode(data) {
        let encoded = envelope.encode();
        assert_eq!(Envelope::decode(&encoded).ok().map(|decoded| decoded.encode()), Some(encoded));
    }
}

/// Returns a message of each kind, in which all lists are empty.
fn ownership_seeds() -> Vec<Vec<u8>> {
    (1..=7_u8).map(|kind| join![[1, kind], words(&[1, 2]), b"\x01\0d", [0_u8; 32]]).collect()
}

fn placement(data: &[u8]) {
    drop(Table::decode(1, data.to_vec().into()));
    if let Some(report) = Report::decode(data) {
        assert!(Report::decode(&report.encode()).is_some());
    }
}

fn placement_seeds() -> Vec<Vec<u8>> {
    let keys = join![field(1, "d"), field(2, words(&[7]))];
    let domain = join![keys, varint(3, 0), varint(4, 1), varint(5, 1)];
    vec![
        join![field(1, "a"), field(2, "a"), field(2, "b"), field(3, &domain)],
        join![varint(1, 1), field(4, &domain), field(6, "zone")],
    ]
}

fn handover(data: &[u8]) {
    if let Some(encoded) = Handover::decode(data).ok().and_then(|targets| Handover::encode(&targets, 4 << 20))
    {
        assert!(Handover::decode(&encoded).is_ok());
    }
}

fn handover_seeds() -> Vec<Vec<u8>> {
    let head = join![b"\x02\x01", words(&[1, 2]), b"\x01\x01j\x01k"];
    let series = b"\x02\x01a\x01b\x01\x01\0\x01";
    vec![join![head, b"\x03\x02\x07samples\x012\0", b"\x02\x09exemplars\x091 2 3 4 5\0", series]]
}

/// Returns the record of a chunk of series, and two kinds of batches that refer to it.
fn remote_write_records() -> (Vec<u8>, [Vec<u8>; 2]) {
    // A Snappy block with one literal.
    let snappy = |content: &[u8]| join![[content.len() as u8, (content.len() as u8 - 1) << 2], content];
    let series = b"\x02\0\0\0\x01a\x01b\x01\0\x01\0\0\0\x01\0";
    let chunk = join![b"\x03\0\0\0\0", snappy(&join![series, b"\x01\x01\x01a\x01h\0\x01\0"])];
    let head = join![words(&[0]), b"\x01\0\0\0", words(&[1, 2]), b"\0\x01\0\0\0\0\0\0\0"];
    let values = snappy(&words(&[3]));
    let plain = join![b"\x02", head, values];
    let with_details = join![b"\x04", head, (values.len() as u32).to_le_bytes(), values, snappy(&[0; 3])];
    (chunk, [plain, with_details])
}

fn remote_write_seeds() -> Vec<Vec<u8>> {
    let (chunk, batches) = remote_write_records();

    let mut seeds = Vec::new();
    for batch in batches {
        let [chunk_length, batch_length] =
            [chunk.len(), batch.len()].map(|length| (length as u32).to_le_bytes());
        seeds.push(join![b"\x01", [0_u8; 12], chunk_length, chunk, batch_length, batch]);
        seeds.push(join![with_length(chunk.clone()), with_length(batch)]);
    }
    seeds
}

/// Adds the header of a record in a segment.
fn record(content: &[u8]) -> Vec<u8> {
    let length = (content.len() as u32).to_le_bytes();
    let checksum = crc32fast::hash(&join![length, content]).to_le_bytes();

    join![b"\xd1\x7e\xc0\x9b", length, checksum, content]
}

fn segment_seeds() -> Vec<Vec<u8>> {
    vec![join![record(b"a"), "damage", record(b"a")]]
}

/// Reads records with a length prefix of one byte, and adds valid checksums, so that mutations reach the
/// notes and the payloads.
fn dead_letters(mut data: &[u8]) {
    let mut content = Vec::new();
    while let Some((length, rest)) = data.split_first() {
        let (body, rest) = rest.split_at(usize::from(*length).min(rest.len()));
        content.extend(record(body));
        data = rest;
    }

    let path = temporary_file("queue/dead-letters/1-0.letters", &content);
    remote_write::fuzz_dead_letters(path.ancestors().nth(2).unwrap());
}

fn dead_letter_seeds() -> Vec<Vec<u8>> {
    let note =
        r#"{"time":9000000000000,"status":400,"reason":"a 1","tenant":"t","sources":{"b":1,"c":4294967295}}"#;
    let (chunk, batches) = remote_write_records();

    let letter = |batch: Vec<u8>| {
        let payload_bytes = (record(&chunk).len() + record(&batch).len()) as u32;
        let header = join![b"\x0a", payload_bytes.to_le_bytes(), note];
        join![with_length(header), with_length(chunk.clone()), with_length(batch)]
    };
    batches.map(letter).into()
}

fn fleet_seeds() -> Vec<Vec<u8>> {
    let recording = r##"{"version":1,"groups":[
        {"job":"a","interval":"30s","targets":3,"series":20,
         "examples":[{"discovered":{"__address__":"h:1"},"labels":{"instance":"h:1","pod":"p"}}],
         "page":{"excerpt":{
            "text":"# TYPE a counter\na 1\n# TYPE h histogram\nh_bucket{le=\"1\"} 2\nc{pod=\"p-1\",uid=\"0a\"} 3.5 7\n",
            "changes":"a 2\n","weights":[1,2,3]}}},
        {"job":"b/","interval":"1m","targets":1,"series":5,"examples":[{"discovered":{},"labels":{}}],
         "page":{"built_in":"application"}}]}"##;

    vec![recording.into(), include_bytes!("../../tests/released/7764f828-fleet.json.gz").to_vec()]
}

/// Adds a valid checksum to each line, so that mutations reach the parser.
fn positions(data: &[u8]) {
    let mut content = Vec::new();
    for line in data.split(|byte| *byte == b'\n') {
        content.extend(join![format!("{:08x} ", crc32fast::hash(line)), line, "\n"]);
    }
    let path = temporary_file("positions.v1", &content);
    drop(tail::Positions::open(path.parent().unwrap()).unwrap());
}
