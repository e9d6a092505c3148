//! Plants each kind of fault between a manifest and a ledger, in every protocol.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use loadtest::logs::push::{Entry, Pair, PushRequest, Stream};
use otlp::{Kind, RequestWriter, Telemetry};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};

use super::export::Export;
use super::item::{Position, SCRAPED_METRIC, format_line};
use super::*;

const ITEMS: u32 = 2;
const ROUNDS: u64 = 4;
const INTERVAL_MS: i64 = 10_000;
/// The namespace, the service and the name of the pod under test.
const OWN: [&str; 3] = ["shop", "cart", "cart-1"];
const LABELS: [&str; 3] = ["namespace", "service_name", "pod"];

const ROUTES: [(Protocol, Source); 5] = [
    (Protocol::RemoteWrite, Source::Scrape),
    (Protocol::LokiPush, Source::OtlpLogs),
    (Protocol::Otlp(Kind::Metrics), Source::OtlpMetrics),
    (Protocol::Otlp(Kind::Logs), Source::OtlpLogs),
    (Protocol::Otlp(Kind::Traces), Source::OtlpTraces),
];

fn origin() -> PodOrigin {
    PodOrigin::new(OWN[0], OWN[1], OWN[2])
}

fn application(sources: &[Source]) -> Application {
    let workload = Workload {
        seed: 0,
        sources: sources.to_vec(),
        series: ITEMS,
        exported_items: ITEMS,
        lines_per_second: 1.0,
        interval: Duration::from_millis(INTERVAL_MS.unsigned_abs()),
    };
    Application::new(origin(), workload)
}

fn manifest(source: Source, rounds: u64) -> Manifest {
    let mut manifest = application(&[source]).manifest();
    manifest.pods.get_mut(&origin()).unwrap().sources.get_mut(&source).unwrap().rounds = rounds;
    manifest
}

/// Encodes one round as a collector would deliver it, under the pod `stored`.
fn request(protocol: Protocol, round: u64, stored: [&str; 3]) -> Vec<u8> {
    match protocol {
        Protocol::RemoteWrite => samples(round as f64, stored),
        Protocol::LokiPush => {
            let line = |index| format_line(&origin(), Source::OtlpLogs, Position { round, index });
            lines((0..ITEMS).map(line), stored)
        }
        Protocol::Otlp(signal) => export(signal, round, stored),
    }
}

fn samples(value: f64, stored: [&str; 3]) -> Vec<u8> {
    let origin = origin();
    let series = |index: u32| {
        let index = index.to_string();
        let own = [("__name__", SCRAPED_METRIC), ("origin", origin.as_str()), ("index", index.as_str())];
        let labels = own.into_iter().chain(LABELS.into_iter().zip(stored));

        TimeSeries {
            labels: labels.map(|(name, value)| Label { name: name.into(), value: value.into() }).collect(),
            samples: vec![Sample { value, timestamp: 1 }],
            ..TimeSeries::default()
        }
    };
    WriteRequest { timeseries: (0..ITEMS).map(series).collect(), metadata: Vec::new() }.encode_to_vec()
}

fn lines(lines: impl IntoIterator<Item = String>, [namespace, service, pod]: [&str; 3]) -> Vec<u8> {
    let entry = |line| {
        let metadata = vec![Pair { name: "pod".into(), value: pod.into() }];
        Entry { line, metadata, ..Entry::default() }
    };
    let stream = Stream {
        labels: format!("{{namespace={namespace:?}, service_name={service:?}}}"),
        entries: lines.into_iter().map(entry).collect(),
    };
    PushRequest { streams: vec![stream] }.encode_to_vec()
}

/// Puts the items that the pod exports under another resource.
fn export(signal: Kind, round: u64, stored: [&str; 3]) -> Vec<u8> {
    let sent =
        Export { origin: &origin(), pod_address: None, round, items: ITEMS, time_ns: 1 }.encode(signal);
    let sent = Telemetry::validate(signal, sent.into()).unwrap();

    let mut request = Vec::new();
    RequestWriter::new(&mut request).resource_group(|group| {
        group.resource(|resource| {
            for (key, value) in ["k8s.namespace.name", "service.name", "k8s.pod.name"].into_iter().zip(stored)
            {
                resource.attribute(key, &value.into());
            }
        });
        group.scope_group(|group| {
            for item in sent.scopes().flat_map(|scope| scope.encoded_items()) {
                group.encoded_item(item);
            }
        });
    });
    request
}

fn ledger_with(protocol: Protocol, rounds: impl IntoIterator<Item = u64>) -> ArrivalLog {
    let ledger = ArrivalLog::default();
    for round in rounds {
        ledger.accept(protocol, &request(protocol, round, OWN)).unwrap();
    }
    ledger
}

fn intact() -> Counts {
    Counts { emitted: ROUNDS * u64::from(ITEMS), ..Counts::default() }
}

#[test]
fn complete_delivery_passes_in_any_order_and_with_later_items() {
    for (protocol, source) in ROUTES {
        let report = ledger_with(protocol, [0, 2, 1, 3, 7]).report(&manifest(source, ROUNDS));

        assert!(report.passed(), "{protocol:?}: {report}");
        assert_eq!(report.counts[&source], Counts { reordered: 2, ..intact() }, "{protocol:?}");
    }
}

#[test]
fn missing_first_middle_or_last_round_fails() {
    for (protocol, source) in ROUTES {
        for lost in 0..ROUNDS {
            let ledger = ledger_with(protocol, (0..ROUNDS).filter(|round| *round != lost));
            let report = ledger.report(&manifest(source, ROUNDS));

            let finding =
                format!("shop/cart/cart-1 {source}: 2 of 8 items are missing, the first in round {lost}");
            assert_eq!(report.findings, [finding], "{protocol:?}");
            assert!(!report.is_complete());
        }
    }
}

#[test]
fn duplicate_fails_even_if_it_is_later_than_the_manifest() {
    for (protocol, source) in ROUTES {
        for repeated in [1, ROUNDS] {
            let report =
                ledger_with(protocol, (0..=ROUNDS).chain([repeated])).report(&manifest(source, ROUNDS));

            assert_eq!(report.counts[&source], Counts { duplicates: 2, ..intact() }, "{protocol:?}");
            assert!(!report.passed());
        }
    }
}

#[test]
fn wrong_or_absent_namespace_service_or_pod_fails() {
    for (protocol, source) in ROUTES {
        for (label, value) in (0..OWN.len()).flat_map(|label| [(label, "other"), (label, "")]) {
            let mut stored = OWN;
            stored[label] = value;

            let ledger = ledger_with(protocol, 1..ROUNDS);
            ledger.accept(protocol, &request(protocol, 0, stored)).unwrap();
            let report = ledger.report(&manifest(source, ROUNDS));

            assert_eq!(report.counts[&source].misattributed, 2, "{protocol:?}");
            assert!(!report.passed() && report.findings[0].ends_with(&stored.join("/")), "{report}");
        }
    }
}

#[test]
fn modified_line_or_value_fails() {
    let line = format_line(&origin(), Source::LogFile, Position { round: 0, index: 0 });
    let ledger = ArrivalLog::default();
    ledger.accept(Protocol::LokiPush, &lines([line.clone(), line.replace("GET", "PUT")], OWN)).unwrap();
    ledger.accept(Protocol::RemoteWrite, &samples(0.5, OWN)).unwrap();

    let report = ledger.report(&manifest(Source::LogFile, 1));
    assert_eq!([Source::LogFile, Source::Scrape].map(|source| report.counts[&source].damaged), [1, 2]);
    assert!(!report.passed());
}

#[test]
fn staleness_markers_and_foreign_lines_are_ignored() {
    let ledger = ledger_with(Protocol::RemoteWrite, 0..ROUNDS);
    ledger
        .accept(Protocol::RemoteWrite, &samples(f64::from_bits(model::stale::STALE_NAN_BITS), OWN))
        .unwrap();
    ledger.accept(Protocol::LokiPush, &lines(["level=info msg=started".to_owned()], OWN)).unwrap();

    let report = ledger.report(&manifest(Source::Scrape, ROUNDS));
    assert!(report.passed(), "{report}");
}

#[test]
fn run_without_items_fails() {
    let ledger = ArrivalLog::default();

    assert_eq!(ledger.report(&Manifest::default()).findings, ["the manifest is empty"]);
    assert_eq!(
        ledger.report(&manifest(Source::Scrape, 0)).findings,
        ["shop/cart/cart-1 scrape: emitted nothing"]
    );
}

#[test]
fn second_scraper_fails_but_a_late_or_missed_scrape_does_not() {
    let check = |times_ms: &[i64]| {
        let rounds = 0..times_ms.len() as u64;
        let mut manifest = manifest(Source::Scrape, rounds.end);
        manifest.pods.get_mut(&origin()).unwrap().scrape_times_ms = times_ms.to_vec();

        let report = ledger_with(Protocol::RemoteWrite, rounds).report(&manifest);
        (report.passed(), report.missed_scrapes)
    };

    assert_eq!(check(&[0, 10_000, 10_003, 20_000]), (false, 0));
    assert_eq!(check(&[0, 17_000, 20_000, 30_000]), (true, 0));
    assert_eq!(check(&[7_000, 10_000, 20_000, 30_000]), (true, 0));
    assert_eq!(check(&[0, 3, 10_000, 20_000]), (false, 0));
    assert_eq!(check(&[0, 10_000, 40_000]), (true, 2));
}

#[test]
fn manifest_reports_the_source_that_lags() {
    let application = application(&[Source::Scrape]);
    application.scrape();
    let earlier = application.manifest();

    let page = application.scrape();
    assert!(page.ends_with("{origin=\"shop/cart/cart-1\",index=\"1\"} 1\n"), "{page}");

    let lag = |rounds| application.manifest().lagging_source(&earlier, rounds);
    assert_eq!(lag(1), None);
    assert_eq!(lag(2).unwrap(), "shop/cart/cart-1 scrape: emitted 1 of 2 rounds");
}

#[test]
fn destination_is_expected_to_store_only_its_signals() {
    let traces_only = Destination { metrics: None, logs: None, ..Destination::otlp("http://backend") };
    let manifest = application(&Source::ALL).manifest().sent_to(&traces_only);

    assert!(manifest.sources().map(|(_, source, _)| source).eq([Source::OtlpTraces]));
}

#[test]
fn check_has_the_same_result_in_another_process() {
    let ledger = ledger_with(Protocol::LokiPush, [0, 0, 3]);
    let manifest = manifest(Source::OtlpLogs, ROUNDS);

    let arrivals = serde_json::from_slice(&ledger.to_json().unwrap()).unwrap();
    let copy = serde_json::from_str(&serde_json::to_string(&manifest).unwrap()).unwrap();

    let report = Report::new(&copy, &arrivals);
    assert_eq!(report.counts[&Source::OtlpLogs], Counts { missing: 4, duplicates: 2, ..intact() });
}

#[test]
fn handler_accepts_gzip_and_rejects_a_truncated_request() {
    let protocol = Protocol::Otlp(Kind::Traces);
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(&request(protocol, 0, OWN)).unwrap();
    let compressed = encoder.finish().unwrap();

    let ledger = Arc::new(ArrivalLog::default());
    assert!(ledger.handler(protocol).accept(&compressed[..compressed.len() / 2], 0).is_err());
    ledger.handler(protocol).accept(&compressed, 0).unwrap();
    assert!(ledger.report(&manifest(Source::OtlpTraces, 1)).passed());

    for protocol in Protocol::ALL {
        let request = request(protocol, 0, OWN);
        assert!(ledger.accept(protocol, &request[..request.len() - 1]).is_err(), "{protocol:?}");
    }
}
