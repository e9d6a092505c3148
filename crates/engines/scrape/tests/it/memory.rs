//! Tests that oversized bodies stop at the limit and use at most twice that much memory. The measurement runs
//! in its own process.

use scrape::StopReason;
use scrape::series::Rules;

use crate::support::{Harness, LIMIT, OPEN_METRICS, PROTOBUF, TEXT, endless_target, fixed_target, gzip};

/// The highest resident memory of the process since the last reset, in bytes.
fn peak_rss() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    1024 * line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap()
}

/// The allowance for the rest of the process: other targets, sockets and allocator overhead.
const OVERHEAD: u64 = 1 << 20;

/// Scrapes each oversized body in turn in an otherwise idle process, and checks the peak memory of each.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run in a separate process by memory_is_bounded"]
async fn oversized_bodies_stop_at_limit_with_bounded_memory() {
    let line = b"a_metric_with_a_rather_long_name{and=\"a label\"} 1\n".repeat(1000);
    let bomb = gzip(&b"# a comment that is repeated again and again\n".repeat(80_000));
    let series: Vec<u8> = (0..120_000).flat_map(|n| format!("m{n} 1\n").into_bytes()).collect();
    let gzipped = "Content-Type: text/plain\r\nContent-Encoding: gzip";
    // A message that declares a length of 200 MiB.
    let message = vec![0x80, 0x80, 0x80, 0x64];
    let too_large = format!("body size limit exceeded: {LIMIT} bytes or more (--scrape.max-body-size)");
    let cases = [
        ("gzip bomb", fixed_target(gzipped, bomb).await, too_large.clone()),
        (
            "gzip bomb of series",
            fixed_target(gzipped, gzip(&series)).await,
            format!("new series, histograms and exemplars exceed the memory limit of {LIMIT} bytes"),
        ),
        ("endless text", endless_target(TEXT, Vec::new(), line.clone()).await, too_large.clone()),
        ("endless OpenMetrics", endless_target(OPEN_METRICS, Vec::new(), line).await, too_large.clone()),
        (
            "an endless message",
            endless_target(PROTOBUF, message, vec![0x0a; 10_000]).await,
            too_large.clone(),
        ),
        (
            "endless comments",
            endless_target(TEXT, b"# ".to_vec(), b"\n# ".repeat(10_000)).await,
            too_large.clone(),
        ),
        ("an endless line", endless_target(TEXT, b"m{a=\"".to_vec(), vec![b'x'; 10_000]).await, too_large),
    ];
    // Warm up, so that fixed allocations are not measured.
    let warm = Harness::start(&fixed_target(TEXT, "a 1\n").await, Rules::default()).await;
    warm.wait_for_healthy_scrapes(2).await;
    warm.engine.stop(StopReason::Continued).await;
    for (name, address, message) in &cases {
        std::fs::write("/proc/self/clear_refs", "5").unwrap();
        let before = peak_rss();
        let harness = Harness::start(address, Rules::default()).await;
        let error = harness.wait_for_error().await;
        assert!(error.contains(message), "{name}: {error}");
        harness.wait_for_healthy_scrapes(2).await;
        harness.engine.stop(StopReason::Continued).await;
        let growth = peak_rss().saturating_sub(before);
        assert!(
            growth <= 2 * LIMIT + OVERHEAD,
            "{name}: used {} KiB with a limit of {} KiB",
            growth >> 10,
            LIMIT >> 10
        );
    }
}

/// Runs the test above in its own process, so that the memory of other tests is not measured.
#[test]
fn memory_is_bounded() {
    let args = ["--ignored", "--exact", "memory::oversized_bodies_stop_at_limit_with_bounded_memory"];
    let output = std::process::Command::new(std::env::current_exe().unwrap()).args(args).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}");
}
