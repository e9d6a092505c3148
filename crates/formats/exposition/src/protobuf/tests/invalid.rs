//! Tests of bodies that are invalid, too large, rejected by the visitor or split at any offset.

use proptest::prelude::*;

use super::*;

#[test]
fn invalid_messages_are_rejected_with_reason() {
    let make_family = |pairs: &[(&str, &str)], from: &[u8], to: &[u8]| {
        let described =
            MetricFamily { help: "hh".into(), ..family("mm", Kind::Gauge, vec![gauge(pairs, 1.0)]) };
        replaced(body(&[described]), from, to)
    };
    let cases: [(Vec<u8>, ProtobufReason); 13] = [
        (make_family(&[], b"mm", b"m\xff"), ProtobufReason::MetricName),
        (make_family(&[], b"\x0a\x02mm", b"\x5a\x02mm"), ProtobufReason::MetricName),
        (make_family(&[], b"hh", b"h\xff"), ProtobufReason::HelpUtf8),
        (make_family(&[], b"\x18\x01", b"\x18\x06"), ProtobufReason::MetricType(6)),
        (make_family(&[("aa", "b")], b"aa", b"a\xff"), ProtobufReason::LabelName),
        (make_family(&[("aa", "b")], b"\x02aa\x12\x01b", b"\x00\x12\x03bbb"), ProtobufReason::LabelName),
        (make_family(&[("a", "bb")], b"bb", b"b\xff"), ProtobufReason::ValueUtf8),
        (raw_family(Kind::Gauge, &[0x12, 2, 0x08, 1]), Malformed::WireType { field: 1 }.into()),
        (raw_family(Kind::Gauge, &[0x1a, 2, 0x08, 1]), Malformed::WireType { field: 1 }.into()), // an unused counter
        (raw_family(Kind::Gauge, &[0x12, 9, 0x09, 1]), Malformed::Truncated.into()),
        (raw_family(Kind::Gauge, &[0x12]), Malformed::Truncated.into()),
        (vec![5, 0x0a, 1, b'm'], Malformed::Truncated.into()),
        (vec![0xff, 0xff, 0xff, 0xff, 0xff, 0x01], ProtobufReason::Length),
    ];
    for (bytes, expected) in cases {
        assert_eq!(error_reason(CLASSIC, &bytes), expected, "{bytes:02x?}");
    }
}

/// Replaces the first occurrence of `from` in `bytes`, without adjusting the length prefixes.
fn replaced(mut bytes: Vec<u8>, from: &[u8], to: &[u8]) -> Vec<u8> {
    let at = bytes.windows(from.len()).position(|window| window == from).unwrap();
    bytes.splice(at..at + from.len(), to.iter().copied());
    bytes
}

#[test]
fn spans_must_match_buckets_in_every_histogram() {
    let invalid = Histogram { positive_delta: vec![1], ..native() };
    let make_family = family;
    let family = make_family("h", Kind::Histogram, vec![histogram(native()), histogram(invalid)]);
    assert_eq!(
        error_reason(NATIVE, &body(std::slice::from_ref(&family))),
        ProtobufReason::Buckets { side: "positive", needed: 4, buckets: 1 }
    );
    assert_eq!(samples(CLASSIC, family).len(), 6, "spans are not validated in classic-only mode");
    let huge = vec![BucketSpan { offset: 0, length: u32::MAX }; 3];
    let oversized = histogram(Histogram { negative_span: huge, ..native() });
    let needed = 3 * u64::from(u32::MAX);
    let bytes = body(&[make_family("h", Kind::Histogram, vec![oversized])]);
    assert_eq!(
        error_reason(NATIVE, &bytes),
        ProtobufReason::Buckets { side: "negative", needed, buckets: 1 }
    );
}

#[test]
fn oversized_histograms_are_rejected_before_allocation() {
    let spans = vec![BucketSpan::default(); histogram::MAX_BUCKETS + 1];
    let bytes = body(&[family(
        "h",
        Kind::Histogram,
        vec![histogram(Histogram { positive_span: spans, ..Default::default() })],
    )]);
    assert_eq!(error_reason(NATIVE, &bytes), ProtobufReason::TooManyBuckets { max: histogram::MAX_BUCKETS });
}

#[test]
fn error_identifies_message_and_family() {
    let good = family("good", Kind::Gauge, vec![gauge(&[], 1.0)]);
    let bad = family("bad", Kind::Gauge, vec![gauge(&[("aa", "b")], 1.0)]);
    let bytes = replaced(body(&[good, bad]), b"aa", b"a\xff");
    for chunk_size in [1, 3, 1000] {
        let mut parser = ProtobufParser::default();
        let mut recorder = Recorder::default();
        let error = parse(&mut parser, &bytes, chunk_size, &mut recorder).unwrap_err();
        assert_eq!(error_message(&error), "message 2 (family \"bad\"): invalid label name");
        assert_eq!(recorder.samples(), ["good 1"]);
    }
}

fn error_message(error: &Error<Rejected>) -> String {
    match error {
        Error::Protobuf(error) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn oversized_message_is_rejected_by_length_prefix() {
    let bytes =
        body(&[family("m", Kind::Gauge, vec![gauge(&[("a", "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")], 1.0)])]);
    let length = bytes.len() as u64 - 1;
    let mut parser = ProtobufParser::new(length as usize - 1);
    let error = parser.feed(&bytes[..1], &mut Recorder::default()).unwrap_err();
    assert_eq!(
        error_message(&error),
        format!("message 1: message of {length} bytes exceeds the limit of {}", length - 1)
    );
    let mut parser = ProtobufParser::new(length as usize);
    assert!(parse(&mut parser, &bytes, 7, &mut Recorder::default()).is_ok());
}

#[test]
fn carry_grows_only_with_received_bytes() {
    let mut parser = ProtobufParser::default();
    parser.feed(&[0x80, 0x80, 0x80, 0x40, b'x'], &mut Recorder::default()).unwrap();
    assert!(
        parser.carry.capacity() < 1000,
        "a declared length of 128 MiB must not be preallocated: {}",
        parser.carry.capacity()
    );
    parser.feed(&vec![0; 1 << 20], &mut Recorder::default()).unwrap();
    parser.reset();
    assert!(parser.carry.capacity() <= MAX_RETAINED_CARRY);
}

#[test]
fn visitor_error_aborts_body() {
    let mut parser = ProtobufParser::default();
    let mut recorder = Recorder::default();
    recorder.reject_at = Some(1);
    let bytes = body(&[family("m", Kind::Gauge, vec![gauge(&[], 1.0), gauge(&[("a", "b")], 2.0)])]);
    assert_eq!(parse(&mut parser, &bytes, 5, &mut recorder), Err(Error::Rejected(Rejected)));
    assert_eq!(recorder.samples(), ["m 1"]);
}

fn mixed_body() -> Vec<u8> {
    let classic = Histogram {
        sample_count: 3,
        bucket: vec![bucket(1.0, 2), bucket(2.0, 3)],
        exemplars: vec![exemplar(1.0, Some(1))],
        ..Default::default()
    };
    body(&[
        family("a", Kind::Gauge, vec![gauge(&[("b", "c")], 1.0), gauge(&[("b", "d"), ("e", "f")], 2.0)]),
        family(
            "h",
            Kind::Histogram,
            vec![
                histogram(classic),
                histogram(Histogram { exemplars: vec![exemplar(1.0, Some(1))], ..native() }),
            ],
        ),
        family(
            "c",
            Kind::Counter,
            vec![Metric {
                counter: Some(Counter {
                    value: 1.0,
                    exemplar: Some(exemplar(1.0, None)),
                    start_timestamp: None,
                }),
                ..Default::default()
            }],
        ),
    ])
}

proptest! {
    #[test]
    fn chunking_does_not_change_events(chunk_size in 1_usize..200) {
        let mut parser = ProtobufParser::default();
        let mut whole = Recorder::default();
        let mut chunked = Recorder::default();
        parser.set_histograms(BOTH);
        parse(&mut parser, &mixed_body(), usize::MAX, &mut whole).unwrap();
        parse(&mut parser, &mixed_body(), chunk_size, &mut chunked).unwrap();
        prop_assert_eq!(whole.lines, chunked.lines);
    }

    #[test]
    fn chunking_does_not_change_result_of_corrupt_bodies(
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4), chunk_size in 1_usize..50, native in any::<bool>(),
    ) {
        let mut bytes = mixed_body();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        let mut parser = ProtobufParser::default();
        parser.set_histograms(HistogramForms { native, keep_classic: true, convert_classic: true });
        let (mut whole, mut chunked) = (Recorder::default(), Recorder::default());
        let outcome = parse(&mut parser, &bytes, usize::MAX, &mut whole);
        prop_assert_eq!(&parse(&mut parser, &bytes, chunk_size, &mut chunked), &outcome);
        prop_assert_eq!(&whole.lines, &chunked.lines);
        // Cached series must not change the result.
        whole.reset();
        prop_assert_eq!(&parse(&mut parser, &bytes, chunk_size, &mut whole), &outcome);
        prop_assert_eq!(whole.lines, chunked.lines);
    }
}
