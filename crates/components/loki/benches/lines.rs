//! Benchmarks `loki.write`, from a batch of lines to compressed blocks.

#![allow(clippy::unwrap_used)]

use std::path::Path;

use component::{Component as _, Services, Setup};
use divan::counter::{BytesCount, ItemsCount};
use loki_components::write::Write;
use model::flow::Consume as _;
use model::logs::{Entry, Lines};
use model::{Labels, Receipt};
use sink::WriterComponent;

fn main() {
    divan::main();
}

/// Generates access log lines of about 200 bytes each.
fn lines(count: usize) -> Vec<String> {
    let line = |n: usize| {
        format!(
            "192.0.2.{} - - [20/Nov/2025:11:18:{:02} +0000] \"GET /api/v1/items/{}?page={} HTTP/1.1\" 200 {} \"https://example.org/list\" \"Mozilla/5.0 (X11; Linux x86_64; rv:144.0) Gecko/20100101 Firefox/144.0\"",
            n % 256,
            n % 60,
            n * 7919 % 100_000,
            n % 17,
            n * 31 % 50_000
        )
    };
    (0..count).map(line).collect()
}

#[divan::bench(args = [25, 1000])]
fn from_lines_to_blocks(bencher: divan::Bencher<'_, '_>, count: usize) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _inside = runtime.enter();
    let setup = Setup::detached("loki.write.x", Path::new("/nowhere"), Services::default());
    let arguments = syntax::decode_str("", &syntax::Scope::new()).unwrap();
    let (_component, exports) = WriterComponent::<Write>::build(arguments, &setup).unwrap();
    let texts = lines(count);
    let streams = [[("app", "web"), ("filename", "/var/log/web.log")].into_iter().collect::<Labels>()];
    let entry =
        |(n, line): (i64, _)| Entry { time: 1_763_637_480_000_000_000 + n, line, stream: 0, metadata: 0 };
    let entries: Vec<Entry<'_>> = (0..).zip(texts.iter().map(String::as_str)).map(entry).collect();
    let receipt = Receipt::default();
    let bytes: usize = texts.iter().map(String::len).sum();
    bencher.counter(ItemsCount::new(count)).counter(BytesCount::new(bytes)).bench_local(|| {
        exports.receiver.consume(Lines {
            entries: &entries,
            streams: &streams,
            metadata: &[],
            receipt: &receipt,
        });
    });
}
