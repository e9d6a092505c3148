//! Renders agent measurements as a text table.

use super::compare::Measurement;

const MIB: f64 = 1024.0 * 1024.0;

/// A table with a row per agent; `-` where nothing was measured.
#[must_use]
pub fn table(measured: &[Measurement]) -> String {
    let headings = [
        "agent",
        "CPU µs/sample",
        "RSS B/series",
        "wire B/sample",
        "samples/s",
        "cores",
        "RSS MiB",
        "peak MiB",
        "scrapes",
        "samples/scrape",
    ];
    let mut rows = vec![headings.map(str::to_owned)];
    rows.extend(measured.iter().map(row));
    let width = |column: usize| rows.iter().map(|r| r[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..headings.len()).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            let pad = " ".repeat(width - cell.chars().count());
            // Names are left-aligned and numbers are right-aligned.
            let (before, after) = if column == 0 { ("", pad.as_str()) } else { (pad.as_str(), "") };
            text.extend([before, cell, after, if column + 1 == headings.len() { "\n" } else { "  " }]);
        }
    }
    text
}

fn row(measurement: &Measurement) -> [String; 10] {
    let format_number = |value: f64, digits: usize| {
        if value.is_finite() { format!("{value:.digits$}") } else { "-".to_owned() }
    };
    let rate = |value: f64| if measurement.seconds > 0.0 { value / measurement.seconds } else { f64::NAN };
    [
        measurement.agent.clone(),
        format_number(measurement.cpu_us_per_sample, 3),
        format_number(measurement.rss_bytes_per_series, 0),
        format_number(measurement.wire_bytes_per_sample, 1),
        format_number(rate(measurement.samples as f64), 0),
        format_number(rate(measurement.cpu_seconds), 3),
        format_number(measurement.rss_bytes as f64 / MIB, 0),
        format_number(measurement.peak_rss_bytes as f64 / MIB, 0),
        format!("{}/{}", measurement.scrapes, measurement.expected_scrapes),
        format_number(measurement.samples_per_scrape, 1),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_missing_values_are_dashes() {
        let complete = Measurement {
            agent: "one".to_owned(),
            seconds: 10.0,
            scrapes: 500,
            expected_scrapes: 500,
            samples: 502_500,
            samples_per_scrape: 1005.0,
            cpu_seconds: 0.5,
            cpu_us_per_sample: 0.995,
            rss_bytes: 100 << 20,
            rss_bytes_per_series: 209.7,
            peak_rss_bytes: 120 << 20,
            wire_bytes_per_sample: 16.93,
            samples_per_request: 2000.0,
        };
        let without_samples = Measurement {
            agent: "another".to_owned(),
            samples: 0,
            cpu_us_per_sample: f64::NAN,
            samples_per_scrape: f64::NAN,
            ..complete.clone()
        };
        let text = table(&[complete, without_samples]);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 3);
        assert!(lines.iter().all(|l| l.chars().count() == lines[0].chars().count()), "{text}");
        assert!(
            lines[1].starts_with("one    ")
                && lines[1].contains("0.995")
                && lines[1].contains("50250")
                && lines[1].ends_with("1005.0")
        );
        assert!(lines[2].ends_with('-'));
    }
}
