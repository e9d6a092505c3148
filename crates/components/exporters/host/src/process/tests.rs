//! Tests that observe the test process and its children.

use std::path::Path;
use std::time::Duration;

use component::Services;
use component::exporter::text;
use syntax::Scope;

use super::*;

fn exporter(arguments: &str) -> Result<Processes, String> {
    let arguments = syntax::decode_str(arguments, &Scope::new()).map_err(|error| error.to_string())?;
    let setup = Setup::detached("prometheus.exporter.process.a", Path::new("/nowhere"), Services::default());
    Processes::new(&arguments, &setup).map_err(|error| error.to_string())
}

async fn page(exporter: &Processes) -> String {
    let mut out = Families::default();
    exporter.collect(&Scrape::with_timeout(Duration::from_secs(60)), &mut out).await.unwrap();
    text(&out.0)
}

#[tokio::test]
async fn group_keeps_counters_after_its_processes_exit() {
    let exporter = exporter(
        "matcher {\nname = \"{{.Matches.what}}-{{.Comm}}\"\ncmdline = [\"while :; do (?P<what>:+)\"]\n}",
    )
    .unwrap();
    let start = || {
        tokio::process::Command::new("sh")
            .args(["-c", "while :; do ::: 2>/dev/null; done"])
            .kill_on_drop(true)
            .spawn()
            .unwrap()
    };
    let value = |page: &str, name: &str| {
        let name = format!("namedprocess_namegroup_{name}");
        page.lines().find_map(|line| line.strip_prefix(&*name)?.trim().parse::<f64>().ok())
    };
    let mut child = start();
    let cpu = "cpu_seconds_total{groupname=\":::-sh\",mode=\"user\"}";
    let before = loop {
        if let Some(count) = value(&page(&exporter).await, cpu).filter(|count| *count > 0.0) {
            break count;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    child.kill().await.unwrap();
    let page = page(&exporter).await;
    assert_eq!(value(&page, "num_procs{groupname=\":::-sh\"}"), Some(0.0), "{page}");
    assert!(value(&page, cpu) >= Some(before), "{page}");
}

#[test]
fn invalid_matchers_are_rejected() {
    for (arguments, expected) in [
        ("matcher {\n}", "at least one of comm, exe and cmdline is required"),
        ("matcher {\ncmdline = [\"(\"]\n}", "cmdline \"(\""),
        ("matcher {\ncomm = [\"a\"]\nname = \"{{\"\n}", "name \"{{\""),
    ] {
        let error = exporter(arguments).map(drop).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}
