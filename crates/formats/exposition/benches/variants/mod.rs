//! Variants of a text-format body: OpenMetrics, and features that only some exporters use.

/// Converts a body to OpenMetrics, in which counter family names have no `_total` suffix.
pub fn open_metrics(body: &str) -> String {
    let family = |line: &str| line.replacen("_total ", " ", 1).replace(" untyped", " unknown") + "\n";
    body.lines()
        .map(|line| if line.starts_with('#') { family(line) } else { format!("{line}\n") })
        .collect::<String>()
        + "# EOF\n"
}

/// Appends `end` after the value of every `nth` sample.
pub fn with_suffix(body: &str, nth: usize, end: &str) -> String {
    let mut samples = 0;
    let line = |line: &str| {
        samples += usize::from(!line.starts_with('#'));
        let end = if line.starts_with('#') || samples % nth > 0 { "" } else { end };
        format!("{line}{end}\n")
    };
    body.lines().map(line).collect()
}

/// Adds a `_created` line after each counter of an OpenMetrics body.
pub fn with_created(body: &str) -> String {
    let line = |line: &str| {
        let series = line.rsplit_once(' ').map_or("", |(series, _)| series);
        let created = series.replacen("_total{", "_created{", 1);
        if line.starts_with('#') || created == series {
            format!("{line}\n")
        } else {
            format!("{line}\n{created} 1700000000.123\n")
        }
    };
    body.lines().map(line).collect()
}
