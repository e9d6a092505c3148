//! Compares every sample of a collector with a fixture in which similar fields have different values.
//!
//! The fixture `NAME.txt` in this directory belongs to the collector `NAME`. It starts with the source of its
//! formats. Each section then starts with a line `-- PATH --`:
//!
//! - A path that ends with `/` is a directory. Each line has the name of a file, a space and the contents.
//! - `samples` has all expected samples. They follow node_exporter, unless it contradicts the kernel. Never
//!   copy them from this exporter's output. `$ROOT` is the fixture's directory.
//! - Any other path is a file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use regex::Regex;

use super::{FixtureTree, exporter, page};
use crate::unix::collectors::COLLECTORS;

/// The collectors whose values do not come from files alone. `systemd` is compared with node_exporter in the
/// scenarios. The others have tests below or in their own modules.
const WITHOUT_FIXTURE: [&str; 7] = ["filesystem", "systemd", "tcpstat", "textfile", "time", "timex", "uname"];

/// Enables the optional metrics of all collectors.
const BLOCKS: &str = r#"
bcache { priority_stats = true }
cpu {
    guest = true
    info  = true
}
sysctl {
    include      = ["fs.file-nr:allocated,unused,maximum", "net.ipv4.tcp_rmem", "vm.swappiness"]
    include_info = ["kernel.ostype"]
}
"#;

/// The prefixes of the metrics that describe the exporter itself.
const EXPORTER_METRICS: [&str; 3] = ["node_exporter_", "node_scrape_", "promhttp_"];

/// Values by series, with the labels in alphabetical order.
type Samples = BTreeMap<String, f64>;

fn parse_samples(text: &str) -> Samples {
    let sample = Regex::new(r"^(\w+)(?:\{(.*)\})? (\S+)( \* \$PAGE_SIZE)?$").unwrap();
    let label = Regex::new(r#"\w+="[^"]*""#).unwrap();

    let mut samples = Samples::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let parts = sample.captures(line).unwrap_or_else(|| panic!("not a sample: {line}"));
        let labels = parts.get(2).map_or("", |labels| labels.as_str());
        let labels: BTreeSet<&str> = label.find_iter(labels).map(|label| label.as_str()).collect();
        let series = format!("{}{{{}}}", &parts[1], Vec::from_iter(labels).join(","));

        let unit = parts.get(4).map_or(1, |_| rustix::param::page_size());
        let value = parts[3].parse::<f64>().unwrap() * unit as f64;
        assert!(samples.insert(series, value).is_none(), "duplicate series: {line}");
    }

    samples.retain(|series, _| !EXPORTER_METRICS.iter().any(|prefix| series.starts_with(prefix)));
    samples
}

/// Describes each series that is missing or unexpected, or whose value differs by more than rounding.
fn differences(page: &str, expected: &str) -> Vec<String> {
    let (actual, expected) = (parse_samples(page), parse_samples(expected));
    assert!(!expected.is_empty(), "no samples are expected");

    let all_series: BTreeSet<&String> = actual.keys().chain(expected.keys()).collect();
    let describe = |series: &String| match (actual.get(series), expected.get(series)) {
        (Some(actual), Some(expected)) if (actual - expected).abs() <= expected.abs() * 1e-12 => None,
        (actual, expected) => Some(format!("{series} is {actual:?}, expected {expected:?}")),
    };
    all_series.into_iter().filter_map(describe).collect()
}

/// Asserts that a page has exactly the expected samples.
#[track_caller]
pub fn assert_all_samples(page: &str, expected: &str) {
    let differences = differences(page, expected);
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

/// Creates the files of a collector's fixture, and returns them with the expected samples.
fn load_fixture(collector: &str) -> (FixtureTree, String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/unix/tests/values/{collector}.txt"));
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let (files, samples) = text.split_once("\n-- samples --\n").unwrap();

    let tree = FixtureTree::new(&[]);
    for section in files.split("\n-- ").skip(1) {
        let (path, contents) = section.split_once(" --\n").unwrap();
        if path.ends_with('/') {
            for (file, contents) in contents.lines().map(|line| line.split_once(' ').unwrap()) {
                tree.write(&format!("{path}{file}"), contents);
            }
        } else {
            tree.write(path, contents);
        }
    }

    let samples = samples.replace("$ROOT", tree.0.path().to_str().unwrap());
    (tree, samples)
}

#[tokio::test]
async fn each_sample_has_the_value_of_its_field() {
    let mut failures = BTreeSet::new();
    for (collector, ..) in COLLECTORS.iter().filter(|(name, ..)| !WITHOUT_FIXTURE.contains(name)) {
        let (tree, expected) = load_fixture(collector);
        let exporter = tree.exporter(collector, BLOCKS);

        // The second scrape uses the open files and the cached names of the first.
        for _ in 0..2 {
            let differences = differences(&page(&exporter).await, &expected);
            failures.extend(differences.iter().map(|difference| format!("{collector}: {difference}")));
        }
    }

    assert!(failures.is_empty(), "\n{}", Vec::from_iter(failures).join("\n"));
}

#[tokio::test]
async fn uname_labels_match_the_kernel_parameters() {
    let parameter = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap();
    let labels = [
        ("sysname", "ostype"),
        ("release", "osrelease"),
        ("version", "version"),
        ("nodename", "hostname"),
        ("domainname", "domainname"),
    ];
    let labels = labels.map(|(label, name)| format!("{label}=\"{}\"", parameter(name).trim_end())).join(",");
    let machine = rustix::system::uname().machine().to_str().unwrap().to_owned();

    let page = page(&exporter("set_collectors = [\"uname\"]").unwrap()).await;
    assert_all_samples(&page, &format!("node_uname_info{{{labels},machine=\"{machine}\"}} 1"));
}

#[tokio::test]
async fn time_has_the_system_clock_and_its_sources() {
    let tree = FixtureTree::new(&[
        ("sys/devices/system/clocksource/clocksource0/available_clocksource", "tsc hpet "),
        ("sys/devices/system/clocksource/clocksource0/current_clocksource", "hpet"),
    ]);
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();

    let before = now();
    let mut samples = parse_samples(&page(&tree.exporter("time", "")).await);
    let time = samples.remove("node_time_seconds{}").unwrap();
    assert!((before..=now()).contains(&time), "{time}");

    let zone = jiff::ZonedDateTime::now();
    let expected = format!(
        "node_time_zone_offset_seconds{{time_zone=\"{}\"}} {}\n\
         node_time_clocksource_available_info{{device=\"0\",clocksource=\"tsc\"}} 1\n\
         node_time_clocksource_available_info{{device=\"0\",clocksource=\"hpet\"}} 1\n\
         node_time_clocksource_current_info{{device=\"0\",clocksource=\"hpet\"}} 1",
        zone.strftime("%Z"),
        zone.offset().seconds(),
    );
    assert_eq!(samples, parse_samples(&expected));
}
