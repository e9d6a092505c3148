//! Benchmarks a scrape of the local machine.

#![allow(clippy::unwrap_used)] // A panic fails the benchmark.

use component::exporter::{Exporter as _, Families, Scrape};
use component::{Services, Setup};
use host_exporters::unix::Unix;
use syntax::Scope;

fn main() {
    divan::main();
}

/// Runs node_exporter's default collectors, and then this exporter's defaults, which add `processes`.
#[divan::bench(args = ["disable_collectors = [\"processes\"]", ""])]
fn scrape(bencher: divan::Bencher<'_, '_>, arguments: &str) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let setup =
        Setup::detached("prometheus.exporter.unix.a", std::path::Path::new("/nowhere"), Services::default());
    let exporter = Unix::new(&syntax::decode_str(arguments, &Scope::new()).unwrap(), &setup).unwrap();
    bencher.bench_local(|| {
        let mut families = Families::default();
        let scrape = Scrape::with_timeout(std::time::Duration::from_secs(10));
        runtime.block_on(exporter.collect(&scrape, &mut families)).unwrap();
        families.into_text()
    });
}
