//! Draws the costs in a report as horizontal bars, with one panel and one linear scale per measurement.

use html_escape::encode_text;

use super::Report;

// The background is transparent, so all colors are mid-tones that are readable on light and dark pages.
const TEXT_COLOR: &str = "#777f89";
const BASELINE_COLOR: &str = "#2f81f7";
const PEER_COLOR: &str = "#8c959f";

const WIDTH: usize = 760;
const LINE_HEIGHT: usize = 22;
const PANEL_GAP: usize = 12;
/// The left edge of the bars. The agents' names end before it.
const BAR_X: f64 = 220.0;
const MAX_BAR_WIDTH: f64 = 400.0;

/// Returns the SVG document.
pub(super) fn render(report: &Report) -> String {
    let mut body = String::new();
    let mut y = 0;
    for row in report.rows.iter().filter(|row| row.is_cost) {
        y += LINE_HEIGHT;
        body.push_str(&format!(
            "<text x=\"8\" y=\"{y}\" font-weight=\"bold\">{}, lower is better</text>\n",
            encode_text(&row.name)
        ));
        let max = row.values.iter().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
        for (index, (agent, value)) in report.agents.iter().zip(&row.values).enumerate() {
            y += LINE_HEIGHT;
            let width = value.map_or(0.0, |value| (value / max * MAX_BAR_WIDTH).max(1.0));
            let color = if index == 0 { BASELINE_COLOR } else { PEER_COLOR };
            body.push_str(&format!(
                "<text x=\"{}\" y=\"{y}\" text-anchor=\"end\">{}</text>\n\
                 <rect x=\"{BAR_X}\" y=\"{}\" width=\"{width:.1}\" height=\"16\" fill=\"{color}\"/>\n\
                 <text x=\"{:.1}\" y=\"{y}\">{}</text>\n",
                BAR_X - 8.0,
                encode_text(agent),
                y - 13,
                BAR_X + width + 6.0,
                row.cell(index),
            ));
        }
        y += PANEL_GAP;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{y}\" \
         viewBox=\"0 0 {WIDTH} {y}\" role=\"img\" font-family=\"sans-serif\" font-size=\"14\" \
         fill=\"{TEXT_COLOR}\">\n<title>{}</title>\n{body}</svg>\n",
        encode_text(&report.workload)
    )
}
