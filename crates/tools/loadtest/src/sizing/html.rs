//! Renders a sizing as one HTML page without scripts or external resources.

use std::time::Duration;

use html_escape::encode_text;

use super::experiment::Moment;
use super::report::SizingReport;
use super::{CLUSTER_NODES, MIB};
use crate::report::mm_ss;

/// The style sheet of the web UI, followed by the rules that only this page needs.
const STYLE: &str =
    concat!(include_str!("../../../../app/admin/src/ui/assets/ui.css"), include_str!("report.css"));
/// The color of each node's line.
const COLORS: [&str; CLUSTER_NODES] = ["--link", "--warn", "--ok"];
/// The size of a plot, without its labels.
const WIDTH: f64 = 800.0;
const HEIGHT: f64 = 150.0;
/// Each point is a mean over the default batch deadline, because single seconds show only the batches.
const SECONDS_PER_POINT: usize = 5;

impl SizingReport {
    /// Returns the report with plots over time.
    pub fn html(&self) -> String {
        let title = encode_text(&format!("Sizing of {} on {}", self.config, self.date)).into_owned();
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\">\
             <title>{title}</title><style>{STYLE}</style>\n<main class=\"sizing\"><h1>{title}</h1>\n"
        );

        if self.is_unoptimized {
            let warning = "The measured build is unoptimized, so its CPU time is far too high.";
            page += &list("caveats", &[warning.to_owned()]);
        }

        page += &section(&format!("Deploy for {}", self.scraped()), &self.plan_html());
        page += &section("Warnings", &list("caveats", &self.warnings));
        page += &section("At the backend", &table(&self.job_rows(), 2));
        page += &section("Cost", &(table(&self.cost_rows(), 1) + &paragraph(&self.memory_note())));
        page += &section("The run", &self.plots());
        page += &section("Helm values", &format!("<pre>{}</pre>", encode_text(&self.helm_values())));
        page += &section("Changes to the configuration for the run", &list("soft", &self.config_notes));
        page + "</main></html>\n"
    }

    fn plan_html(&self) -> String {
        let mut html = paragraph(&self.basis());
        html.extend(self.single_process_note().map(paragraph));

        html += "<table class=\"plan\"><tbody>\n";
        for row in self.plan_rows() {
            let [name, value, reason] = row.map(|cell| encode_text(&cell).into_owned());
            html += &format!("<tr><th scope=\"row\">{name}</th><td>{value}</td><td>{reason}</td></tr>\n");
        }
        html + "</tbody></table>"
    }

    fn plots(&self) -> String {
        let mut page = self.plot("Memory in MiB, one line per collector", CLUSTER_NODES, |moment, node| {
            moment.nodes[node].memory_bytes / MIB
        });
        page += &self.plot("CPU in millicores, one line per collector", CLUSTER_NODES, |moment, node| {
            moment.nodes[node].cores * 1e3
        });
        page + &self.plot("At the backend in kB/s", 1, |moment, _| moment.received_bytes as f64 / 1e3)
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

        let mut svg = format!(
            "<h3>{title}</h3><div class=\"scrolling\"><svg viewBox=\"-60 -10 920 190\" role=\"img\" aria-label=\"{title}\">"
        );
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
            svg += &format!(
                "<polyline style=\"stroke:var({color})\" points=\"{}\"/>",
                Vec::from_iter(points).join(" ")
            );
        }
        svg + "</svg></div>\n"
    }
}

/// Renders a heading and its markup, or nothing if that is empty.
fn section(heading: &str, content: &str) -> String {
    if content.is_empty() {
        return String::new();
    }
    format!("<section><h2>{}</h2>{content}</section>\n", encode_text(heading))
}

fn paragraph(text: &str) -> String {
    format!("<p class=\"soft\">{}</p>", encode_text(text))
}

fn list(class: &str, items: &[String]) -> String {
    if items.is_empty() {
        return String::new();
    }

    let items = String::from_iter(items.iter().map(|item| format!("<li>{}</li>\n", encode_text(item))));
    format!("<ul class=\"{class}\">{items}</ul>")
}

/// Renders rows of which the first has the headings. The columns after `text_columns` have numbers.
fn table<const N: usize>(rows: &[[String; N]], text_columns: usize) -> String {
    let Some((headings, rows)) = rows.split_first() else { return String::new() };
    let render = |tag: &str, row: &[String; N]| {
        let cells = row.iter().enumerate().map(|(column, cell)| {
            let class = if column < text_columns { "wrap" } else { "n" };
            format!("<{tag} class=\"{class}\">{}</{tag}>", encode_text(cell))
        });
        format!("<tr>{}</tr>\n", String::from_iter(cells))
    };

    let body = String::from_iter(rows.iter().map(|row| render("td", row)));
    format!("<table><thead>{}</thead><tbody>{body}</tbody></table>", render("th", headings))
}
