//! The format-independent model of a page, from which HTML and text are rendered.

use std::time::{Duration, SystemTime};

use component::{Health, HealthState};
use node_state::numbers::number;

use crate::api::rates::Rate;

/// A piece of a line.
#[derive(Clone, Debug, PartialEq)]
pub enum Inline {
    /// Plain text.
    Text(String),
    /// De-emphasized text.
    Muted(String),
    /// Text that indicates a problem.
    Alert(String),
    /// IDs, URLs and code.
    Code(String),
    /// Code that a change adds, on a line of its own.
    Added(String),
    /// Code that a change removes, on a line of its own.
    Removed(String),
    /// A link to a path of this collector.
    Link { to: String, text: String, is_code: bool },
    /// An icon for a state, shown next to its name.
    StateIcon(State),
    /// A point in time.
    Time(SystemTime),
    /// A sparkline.
    Sparkline(Vec<u64>),
    /// A bar chart of loads, each relative to the mean.
    LoadBars(Vec<f64>),
    /// A horizontal bar whose length is a fraction from 0 to 1.
    Bar(f64),
}

/// A sequence of inline pieces.
pub type Line = Vec<Inline>;

/// A displayed health state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It has failed.
    Unhealthy,
    /// It has ended.
    Exited,
    /// It works only partly.
    Degraded,
    /// Nothing is known yet.
    Unknown,
    /// It works.
    Healthy,
}

impl State {
    /// The state's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unhealthy => "unhealthy",
            Self::Exited => "exited",
            Self::Degraded => "degraded",
            Self::Unknown => "unknown",
            Self::Healthy => "healthy",
        }
    }
}

impl From<&Health> for State {
    fn from(health: &Health) -> Self {
        match health.state {
            HealthState::Healthy if health.is_degraded => Self::Degraded,
            HealthState::Healthy => Self::Healthy,
            HealthState::Unknown => Self::Unknown,
            HealthState::Unhealthy => Self::Unhealthy,
            HealthState::Exited => Self::Exited,
        }
    }
}

/// A page.
#[derive(Debug, Default)]
pub struct Page {
    /// The title of the browser tab.
    pub title: String,
    /// The parts from top to bottom, starting with the summary.
    pub parts: Vec<Part>,
}

/// A part of a page.
#[derive(Debug)]
pub enum Part {
    /// The page's headline and supporting lines.
    Summary { title: String, details: Vec<Line> },
    /// Caveats about the page's data, often empty.
    Notes(Vec<String>),
    /// The result of an action, with its preformatted messages.
    Outcome { state: State, title: String, output: String },
    /// Pagination links.
    Pages(Line),
    /// Problems, most severe first, and the number of omitted ones.
    Problems(Vec<ProblemView>, usize),
    /// Like [`Part::Problems`], but folded into one line in a browser.
    Warnings(Vec<ProblemView>, usize),
    /// A heading and its content.
    Section(&'static str, Vec<Part>),
    /// Sections that are shown side by side if they fit.
    Columns(Vec<Part>),
    /// Two groups of parts, stacked, or side by side in very wide windows.
    Split([Vec<Part>; 2]),
    /// A paragraph.
    Text(Line),
    /// Rows of cells.
    Table(Table),
    /// A definition list with an ID.
    List(&'static str, Vec<(String, Line)>),
    /// Lines of code.
    Code(&'static str, Vec<Line>),
    /// Text for copying.
    Snippet(Snippet),
    /// A form that requests a page with other query parameters.
    Form(Form),
    /// A live stream that keeps the newest `rows` items.
    Stream { rows: usize },
    /// The component graph.
    Graph { svg: String, focus: String },
}

/// Text that is rendered exactly and never truncated, so its producer must limit its size.
#[derive(Debug)]
pub struct Snippet {
    /// Unique on its page.
    pub id: &'static str,
    /// The paragraph above the text.
    pub caption: String,
    /// If it is empty, only the caption is rendered.
    pub text: String,
}

/// A displayed problem.
#[derive(Debug)]
pub struct ProblemView {
    /// The severity.
    pub state: State,
    /// A short summary.
    pub title: String,
    /// The affected component and nodes.
    pub subject: Line,
    /// The original error message.
    pub error: String,
    /// When it started.
    pub since: Option<SystemTime>,
    /// The effect on data.
    pub impact: String,
    /// The remedy.
    pub advice: Option<String>,
    /// A link to details.
    pub details_link: Option<Inline>,
}

/// Rows of cells.
#[derive(Debug, Default)]
pub struct Table {
    /// Unique on its page.
    pub id: &'static str,
    /// The columns. Those without content are not displayed.
    pub columns: Vec<Column>,
    /// One cell per column.
    pub rows: Vec<Vec<Line>>,
    /// The message for an empty table.
    pub empty: Line,
}

/// A column of a table.
#[derive(Clone, Copy, Debug)]
pub struct Column {
    /// The text in the table's header.
    pub heading: &'static str,
    /// Whether the cells are right-aligned.
    pub is_numeric: bool,
    /// Whether narrow windows hide the column.
    pub is_optional: bool,
}

impl Column {
    /// A bar that illustrates the preceding column. Plain text omits it.
    pub const CHART: Self = Self::text("").optional();

    /// Creates a left-aligned column.
    pub const fn text(heading: &'static str) -> Self {
        Self { heading, is_numeric: false, is_optional: false }
    }

    /// Creates a right-aligned column.
    pub const fn numeric(heading: &'static str) -> Self {
        Self { heading, is_numeric: true, is_optional: false }
    }

    /// Lets narrow windows hide the column.
    pub const fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// Whether this is [`Column::CHART`].
    pub const fn is_chart(&self) -> bool {
        self.heading.is_empty() && self.is_optional
    }
}

impl Table {
    /// Returns the columns that have any content, each with its index in a row.
    pub fn visible_columns(&self) -> Vec<(usize, Column)> {
        self.columns.iter().copied().enumerate().filter(|(index, _)| self.has_content(*index)).collect()
    }

    fn has_content(&self, column: usize) -> bool {
        let mut inlines = self.rows.iter().filter_map(|row| row.get(column)).flatten();
        inlines.any(|inline| !matches!(inline, Inline::Text(text) | Inline::Code(text) if text.is_empty()))
    }
}

/// A query form.
#[derive(Debug, Default)]
pub struct Form {
    /// The path to submit to, or `None` for the current page.
    pub action: Option<&'static str>,
    /// The input fields.
    pub fields: Vec<Field>,
    /// The label of the submit button.
    pub button: &'static str,
}

/// An input field.
#[derive(Debug)]
pub struct Field {
    /// The query parameter.
    pub name: &'static str,
    /// The displayed label.
    pub label: &'static str,
    /// The current value.
    pub value: String,
    /// The type of input.
    pub control: Control,
}

/// The type of input.
#[derive(Debug)]
pub enum Control {
    /// A text field with a placeholder.
    Search(&'static str),
    /// An editor for several lines. Its form is posted, because the text may be too long for a URL.
    TextArea { rows: usize },
    /// A non-negative number.
    Number,
    /// A selection, as pairs of value and label.
    Select(Vec<(String, String)>),
    /// A checkbox.
    Checkbox,
    /// A hidden field that preserves its value.
    Hidden,
}

/// The URL of the complete list of problems.
pub const ALL_PROBLEMS: &str = "/api/v1/problems?scope=cluster";
/// A node with more than this multiple of the mean load is highlighted as overloaded.
pub const OVERLOAD_RATIO: f64 = 1.3;

/// Plain text as a line.
pub fn text(text: impl Into<String>) -> Line {
    vec![Inline::Text(text.into())]
}

/// A link.
pub fn link(to: impl Into<String>, text: impl Into<String>) -> Inline {
    Inline::Link { to: to.into(), text: text.into(), is_code: false }
}

/// A link to a component, under its ID.
pub fn component(id: &str) -> Inline {
    Inline::Link { to: format!("/component/{id}"), text: id.to_owned(), is_code: true }
}

/// Joins pieces with a separator.
pub fn join_inlines(inlines: impl IntoIterator<Item = Inline>, separator: &str) -> Line {
    inlines.into_iter().flat_map(|inline| [Inline::Text(separator.to_owned()), inline]).skip(1).collect()
}

/// Renders a state as an icon and its name.
pub fn state(state: State) -> Line {
    let label = state.name().to_owned();
    let is_failure = matches!(state, State::Unhealthy | State::Exited);
    vec![Inline::StateIcon(state), if is_failure { Inline::Alert(label) } else { Inline::Text(label) }]
}

/// A point in time and its age, such as `08:39 (46 s ago)`.
pub fn since(time: SystemTime) -> Line {
    vec![
        Inline::Time(time),
        Inline::Text(format!(" ({} ago)", format_duration(time.elapsed().unwrap_or_default()))),
    ]
}

/// Converts milliseconds since the epoch to a time. Returns `None` for 0.
pub fn time_from_millis(ms: i64) -> Option<SystemTime> {
    let ms = u64::try_from(ms).ok().filter(|ms| *ms > 0)?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_millis(ms))
}

/// Formats a component's throughput, such as `1,200 samples/s`. Empty if it has none.
pub fn rate(rates: Option<&Vec<Rate>>) -> String {
    let format_rate = |rate: &Rate| match rate.per_second {
        trickle if trickle > 0.0 && trickle < 0.05 => format!("{:.2} {}/s", trickle.max(0.01), rate.items),
        low_rate @ 0.05..9.95 => format!("{low_rate:.1} {}/s", rate.items),
        high_rate => format!("{} {}/s", number(high_rate.round() as u64), rate.items),
    };
    rates.into_iter().flatten().map(format_rate).collect::<Vec<_>>().join(", ")
}

/// Formats a duration in a single unit.
pub fn format_duration(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0 => format!("{} ms", time.as_millis()),
        1..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_human_readable() {
        let spans =
            [7, 119_000, 120_000, 7_200_000, 200_000_000].map(Duration::from_millis).map(format_duration);
        assert_eq!(spans, ["7 ms", "119 s", "2 min", "2 h", "2 d"]);
    }
}
