//! Fuzzes the exposition formats and OTLP.

#![no_main]

use std::convert::Infallible;

use collector_fuzz::{OTLP_JSON, Parser, double, field, join, texts, varint, with_length};
use exposition::{
    ClassicHistograms, Entry, Format, HistogramForms, LabelBuffer, ProtobufParser, Series, Visitor,
};
use model::{Exemplar, Histogram};
use otlp::{Kind, Telemetry};

libfuzzer_sys::fuzz_target!(
    init: collector_fuzz::write_seeds("formats", PARSERS),
    |input: &[u8]| collector_fuzz::run(PARSERS, input)
);

const PARSERS: &[Parser] = &[
    Parser { name: "text", run: |data| text(Format::PrometheusText, data), seeds: text_seeds },
    Parser {
        name: "open-metrics",
        run: |data| text(Format::OpenMetrics { skip_created: data.len() % 2 == 0 }, data),
        seeds: text_seeds,
    },
    Parser { name: "classic-histograms", run: classic_histograms, seeds: text_seeds },
    Parser { name: "protobuf", run: protobuf, seeds: protobuf_seeds },
    Parser { name: "otlp-protobuf", run: otlp_protobuf, seeds: otlp_protobuf_seeds },
    Parser { name: "otlp-json", run: otlp_json, seeds: || texts(&OTLP_JSON) },
];

/// Records the events of a parser.
#[derive(Default)]
struct Recorder {
    series: Vec<Vec<u8>>,
    events: Vec<String>,
}

impl Visitor for Recorder {
    type Error = Infallible;

    fn find(&mut self, text: &[u8]) -> Option<u32> {
        self.series.iter().position(|series| series == text).map(|row| row as u32)
    }

    fn learn(&mut self, series: Series<'_>) -> Result<u32, Infallible> {
        let _ = series.labels(&mut LabelBuffer::default());
        self.series.push(series.text().to_vec());
        Ok(self.series.len() as u32 - 1)
    }

    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), Infallible> {
        self.events.push(format!("{:?} {value:?} {timestamp:?}", self.series[row as usize]));
        Ok(())
    }

    fn histogram(&mut self, row: u32, histogram: Histogram, _: Option<i64>) -> Result<(), Infallible> {
        self.events.push(format!("{:?} {histogram:?}", self.series[row as usize]));
        Ok(())
    }

    fn exemplar(&mut self, _: u32, exemplar: Exemplar) {
        self.events.push(format!("{} {:?}", exemplar.labels, exemplar.value));
    }

    fn metadata(&mut self, entry: Entry<'_>) {
        self.events.push(format!("{entry:?}"));
    }
}

/// Asserts that the chunk size affects neither whether a body is valid nor its events.
fn text(format: Format, data: &[u8]) {
    let parse = |chunk_size: usize| {
        let (mut parser, mut recorder) = (exposition::Parser::default(), Recorder::default());
        parser.reset_for(format);
        data.chunks(chunk_size).try_for_each(|chunk| parser.feed(chunk, &mut recorder)).ok()?;
        parser.finish(&mut recorder).ok()?;
        Some(recorder.events)
    };
    assert_eq!(parse(data.len().max(1)), parse(5));
}

fn classic_histograms(data: &[u8]) {
    let (mut histograms, mut recorder) = (ClassicHistograms::default(), Recorder::default());
    // The second scrape uses the cache that the first one filled.
    for _ in 0..2 {
        let mut parser = exposition::Parser::default();
        histograms.begin();
        let result = histograms.with_converter(data.len() % 2 == 0, &mut recorder, |visitor| {
            parser.feed(data, visitor)?;
            parser.finish(visitor)
        });
        if result.is_ok() {
            let _ = histograms.finish(&mut recorder);
        }
    }
}

fn text_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "# HELP a Text \\n.\n# TYPE a counter\na{b=\"c\\\"\"} 1.5 17\n{\"x.y\",\"z.z\"=\"1\"} +Inf\n",
        "# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 2\nh_sum 3\nh_count 2\n# EOF\n",
        "# TYPE a_s counter\n# UNIT a_s s\na_s_total 1 2.5 # {id=\"x\"} 1 2\na_s_created 1\n# EOF\n",
    ])
}

/// Asserts that the chunk size affects neither whether a body is valid nor its events.
fn protobuf(data: &[u8]) {
    let Some((flags, data)) = data.split_first() else { return };
    let parse = |chunk_size: usize| {
        let (mut parser, mut recorder) = (ProtobufParser::default(), Recorder::default());
        let (native, keep_classic, convert_classic) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0);
        parser.set_histograms(HistogramForms { native, keep_classic, convert_classic });
        data.chunks(chunk_size).try_for_each(|chunk| parser.feed(chunk, &mut recorder)).ok()?;
        parser.finish(&mut recorder).ok()?;
        Some(recorder.events)
    };
    assert_eq!(parse(data.len().max(1)), parse(5));
}

fn protobuf_seeds() -> Vec<Vec<u8>> {
    let label = field(1, join![field(1, "a"), field(2, "b")]);
    let counter = field(3, join![double(1, 1.0), field(2, join![label, double(2, 1.0)])]);
    let summary = field(4, join![varint(1, 1), field(3, join![double(1, 0.5), double(2, 1.0)])]);
    let bucket = field(3, join![varint(1, 1), double(2, 1.0)]);
    let native = join![varint(5, 2), field(12, join![varint(1, 0), varint(2, 1)]), varint(13, 2)];
    let histogram = field(7, join![varint(1, 1), double(2, 1.0), bucket, native]);
    let mut seeds = Vec::new();
    for (kind, metric) in [(0, counter), (2, summary), (4, histogram)] {
        let family = join![field(1, "m"), field(2, "Help."), varint(3, kind), field(4, join![label, metric])];
        seeds.push(join![[7_u8], with_length(family)]);
    }
    seeds
}

/// Asserts that valid telemetry can be rendered, and that splitting it keeps all items.
fn otlp_protobuf(data: &[u8]) {
    for kind in Kind::ALL {
        let Ok(telemetry) = Telemetry::validate(kind, data.to_vec().into()) else { continue };
        drop(otlp::to_json(kind, data));
        let items = telemetry.items();
        assert_eq!(telemetry.split(1, 1 << 20).iter().map(Telemetry::items).sum::<usize>(), items);
    }
}

fn otlp_protobuf_seeds() -> Vec<Vec<u8>> {
    let encode = |(kind, json): (Kind, &str)| otlp::from_json(kind, json.as_bytes()).unwrap();
    Kind::ALL.into_iter().zip(OTLP_JSON).map(encode).collect()
}

fn otlp_json(data: &[u8]) {
    for kind in Kind::ALL {
        if let Ok(request) = otlp::from_json(kind, data) {
            otlp_protobuf(&request);
        }
    }
}
