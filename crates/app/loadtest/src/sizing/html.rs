//! Renders a sizing as one HTML page without scripts or external resources.

use std::time::Duration;

use super::experiment::Moment;
use super::report::{SizingReport, percent};
use super::{CLUSTER_NODES, MIB};
use crate::report::mm_ss;

const STYLE: &str = ":root{color-scheme:light dark}\
    body{font:16px system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem}\
    h2{font-size:1.15rem}h3{font-size:1rem}pre{overflow-x:auto}\
    text{font-size:12px;fill:currentColor}path{stroke:#8886}polyline{fill:none;stroke-width:1.5}";
const COLORS: [&str; CLUSTER_NODES] = ["#2f7ed8", "#e07b00", "#1a9e77"];
/// The size of a plot, without its labels.
const WIDTH: f64 = 800.0;
const HEIGHT: f64 = 150.0;
/// Each point is a mean over the default batch deadline, because single seconds show only the batches.
const SECONDS_PER_POINT: usize = 5;

impl SizingReport {
    /// Returns the report with plots over time.
    pub fn html(&self) -> String {
        let title = escape(&format!("Sizing for {}", self.fleet));
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\">\
             <title>{title}</title><style>{STYLE}</style><h1>{title}</h1>\n"
        );

        // On a page, the result comes first.
        page.extend(self.sections().iter().rev().map(|(heading, lines)| section(heading, &lines.join("\n"))));

        page += &format!("<h2>The run with {} of the fleet</h2>\n", percent(self.sample));
        page += &self.plot("Memory in MiB, one line per collector", CLUSTER_NODES, |moment, node| {
            moment.nodes[node].memory_bytes / MIB
        });
        page += &self.plot("CPU in millicores, one line per collector", CLUSTER_NODES, |moment, node| {
            moment.nodes[node].cores * 1e3
        });
        page += &self.plot("At the receiver (kB/s)", 1, |moment, _| moment.received_bytes as f64 / 1e3);

        page += &section("Helm values", &self.helm_values());
        page + &section("Changes to the configuration", &self.config_notes.join("\n")) + "</html>\n"
    }

    fn plot(&self, title: &str, lines: usize, value: impl Fn(&Moment, usize) -> f64) -> String {
        let mean = |moments: &[Moment], line| {
            moments.iter().map(|moment| value(moment, line)).sum::<f64>() / moments.len() as f64
        };
        let points =
            |line| Vec::from_iter(self.timeline.chunks(SECONDS_PER_POINT).map(|moments| mean(moments, line)));
        let lines = Vec::from_iter((0..lines).map(points));

        let top = (lines.iter().flatten().copied().fold(1.0, f64::max) / 2.0).ceil() * 2.0;
        let x = |second: usize| (WIDTH * second as f64 / self.timeline.len() as f64).round();
        let y = |value: f64| (HEIGHT * (1.0 - value / top)).round();

        let mut svg =
            format!("<h3>{title}</h3><svg viewBox=\"-60 -10 920 190\" role=\"img\" aria-label=\"{title}\">");
        for level in [0.0, top / 2.0, top] {
            let y = y(level);
            svg += &format!(
                "<path d=\"M0 {y}h{WIDTH}\"/><text x=\"-8\" y=\"{y}\" text-anchor=\"end\">{level}</text>"
            );
        }

        let mut second = 0;
        for phase in self.timeline.chunk_by(|a, b| a.phase == b.phase) {
            let x = x(second);
            let label = format!("{} {}", mm_ss(Duration::from_secs(second as u64)), phase[0].phase.name());
            svg += &format!(
                "<path d=\"M{x} 0v{HEIGHT}\"/><text x=\"{x}\" y=\"{HEIGHT}\" dy=\"18\">{label}</text>"
            );
            second += phase.len();
        }

        for (values, color) in lines.iter().zip(COLORS) {
            let points = values
                .iter()
                .enumerate()
                .map(|(index, value)| format!("{},{}", x(index * SECONDS_PER_POINT), y(*value)));
            svg += &format!("<polyline stroke=\"{color}\" points=\"{}\"/>", Vec::from_iter(points).join(" "));
        }
        svg + "</svg>\n"
    }
}

fn section(heading: &str, text: &str) -> String {
    format!("<h2>{}</h2><pre>{}</pre>\n", escape(heading), escape(text))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
