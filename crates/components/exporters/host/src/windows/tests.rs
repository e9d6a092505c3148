//! Tests of the selection of collectors and of their status metrics, with a mock host.

use std::sync::mpsc;

use syntax::Scope;
use windows_host::mock::MockHost;

use super::*;

fn arguments(body: &str) -> Arguments {
    syntax::decode_str(body, &Scope::new()).unwrap()
}

fn exporter(body: &str, host: MockHost) -> Windows {
    Windows::with_host(&arguments(body), || Some(Box::new(host)))
}

/// Returns the page and the reported errors.
async fn scrape(exporter: &Windows, timeout: Duration) -> (String, Vec<String>) {
    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(timeout), &mut families).await.unwrap();

    let errors = families.take_errors().into_iter().map(|error| error.message).collect();
    (families.into_text(), errors)
}

async fn page(exporter: &Windows) -> String {
    scrape(exporter, Duration::from_secs(60)).await.0
}

/// Returns the lines that start with `prefix`, without it.
fn lines<'a>(page: &'a str, prefix: &str) -> Vec<&'a str> {
    page.lines().filter_map(|line| line.strip_prefix(prefix)).collect()
}

fn successes(page: &str) -> Vec<&str> {
    lines(page, "windows_exporter_collector_success{collector=")
}

#[tokio::test]
async fn default_collectors_succeed() {
    let exporter = exporter("", MockHost::Complete);
    let page = page(&exporter).await;

    assert_eq!(exporter.degradation(), None);
    assert_eq!(successes(&page), selection::DEFAULTS.map(|name| format!("{name:?}}} 1")));
    assert_eq!(lines(&page, "# TYPE windows_cpu_time_total "), ["counter"]);
    assert_eq!(lines(&page, "# TYPE windows_system_threads "), ["gauge"]);
    assert_eq!(lines(&page, r#"windows_service_state{name="Spooler",state="running"} "#), ["1"]);
    assert_eq!(lines(&page, "windows_net_nic_info").len(), 3);
}

#[tokio::test]
async fn unavailable_collectors_are_reported_and_the_others_run() {
    let body = r#"enabled_collectors = ["os, iis", "os", "cs", "cpus", "mscluster_node"]"#;
    let exporter = exporter(body, MockHost::Complete);

    let expected = [r#""cpus"} 0"#, r#""iis"} 0"#, r#""mscluster_node"} 0"#, r#""os"} 1"#];
    assert_eq!(successes(&page(&exporter).await), expected);

    let health = exporter.degradation().unwrap();
    for cause in [
        r#"unknown collector "cpus""#,
        r#""cs" no longer exists"#,
        r#""iis" is not supported"#,
        r#""mscluster_node" is not supported"#,
    ] {
        assert!(health.contains(cause), "{health}");
    }
}

#[tokio::test]
async fn patterns_match_whole_names() {
    let body = r#"
        logical_disk { exclude = "C|Harddisk.*" }
        net { include = "Intel" }
        service {
            include = "Spooler|Protected"
            exclude = "Pro.*"
        }"#;
    let page = page(&exporter(body, MockHost::Complete)).await;

    assert_eq!(lines(&page, "windows_logical_disk_info").len(), 1);
    assert!(page.contains(r#"volume="C:""#) && !page.contains("Harddisk"), "{page}");
    assert!(!page.contains("windows_net_"), "{page}");
    assert!(page.contains("Spooler") && !page.contains("Protected"), "{page}");
}

#[tokio::test]
async fn enabled_list_selects_groups_of_metrics() {
    let body = r#"
        logical_disk { enabled_list = ["bitlocker_status"] }
        net { enabled_list = ["metrics"] }"#;
    let exporter = exporter(body, MockHost::Complete);
    let page = page(&exporter).await;

    assert_eq!(lines(&page, "# TYPE windows_logical_disk_"), ["info gauge"]);
    assert!(page.contains("windows_net_bytes_total") && !page.contains("windows_net_nic_"), "{page}");

    let health = exporter.degradation().unwrap();
    assert!(health.starts_with(r#"logical_disk.enabled_list: "bitlocker_status" is not"#), "{health}");
}

#[tokio::test]
async fn invalid_pattern_fails_only_its_collector() {
    let body = "enabled_collectors = [\"os\", \"service\"]\nservice { include = \"[a\" }";
    let exporter = exporter(body, MockHost::Complete);

    assert_eq!(successes(&page(&exporter).await), [r#""os"} 1"#, r#""service"} 0"#]);
    assert!(exporter.degradation().unwrap().starts_with("service.include: "));
}

#[tokio::test]
async fn failed_collector_keeps_its_readable_series() {
    let exporter = exporter(r#"enabled_collectors = ["system"]"#, MockHost::WithoutCounters);
    let (page, errors) = scrape(&exporter, Duration::from_secs(60)).await;

    assert_eq!(successes(&page), [r#""system"} 0"#]);
    assert_eq!(lines(&page, "windows_system_threads "), ["900"]);
    assert!(errors[0].starts_with("collector system failed: "), "{errors:?}");
}

/// Blocks until its channel closes.
struct Blocked(mpsc::Receiver<()>);

impl Collector for Blocked {
    fn collect(&mut self, _: &mut dyn Host, _: &mut Report) {
        self.0.recv().unwrap_err();
    }
}

#[tokio::test]
async fn blocked_collector_times_out_and_recovers() {
    let (release, blocked) = mpsc::channel();
    let reader = Reader { collector: Box::new(Blocked(blocked)), host: Box::new(MockHost::Complete) };
    let collector = EnabledCollector { name: "slow".to_owned(), reader: Some(Arc::new(Mutex::new(reader))) };
    let exporter = Windows { collectors: Some(vec![collector]), problems: Vec::new() };

    // The second scrape waits for the lock that the first one still holds.
    for _ in 0..2 {
        let (page, errors) = scrape(&exporter, Duration::from_millis(10)).await;
        assert_eq!(successes(&page), [r#""slow"} 0"#]);
        assert_eq!(lines(&page, "windows_exporter_collector_timeout"), [r#"{collector="slow"} 1"#]);
        assert_eq!(errors.len(), 1);
    }

    drop(release);
    assert_eq!(successes(&page(&exporter).await), [r#""slow"} 1"#]);
}

#[tokio::test]
async fn scrapes_fail_on_other_platforms() {
    let exporter = Windows::with_host(&arguments(""), || None);
    let result = exporter.collect(&Scrape::with_timeout(Duration::ZERO), &mut Families::default()).await;

    // The health message merges equal texts, so it names the cause once.
    assert_eq!(result, Err(OTHER_PLATFORM.into()));
    assert_eq!(exporter.degradation().as_deref(), Some(OTHER_PLATFORM));
}

#[test]
fn validation_warns_about_the_platform_and_unsupported_collectors() {
    let warnings = selection::component_warnings(&arguments(r#"enabled_collectors = ["cpu", "iis"]"#));

    let locations: Vec<_> = warnings.iter().map(|(argument, _)| *argument).collect();
    let expected: &[&str] = if cfg!(windows) { &["enabled_collectors"] } else { &["enabled_collectors", ""] };
    assert_eq!(locations, expected);
}
