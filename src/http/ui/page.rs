//! What a page says, whatever form it takes: pages for browsers and text for `curl` are written from it.

use std::time::{Duration, SystemTime};

use component::{Health, HealthState};

use crate::http::rates::Rate;

/// A piece of a line.
#[derive(Clone, Debug, PartialEq)]
pub enum Bit {
    /// As it stands.
    Text(String),
    /// Less important.
    Soft(String),
    /// Somebody has to look.
    Bad(String),
    /// IDs, URLs and code.
    Code(String),
    /// Leads to a path of this collector.
    Link { to: String, text: String, is_code: bool },
    /// A shape for a state; its word stands beside it.
    Mark(State),
    /// A point in time.
    Time(SystemTime),
    /// How a number has gone up and down.
    Course(Vec<u64>),
    /// Loads beside each other, each as so many times the mean.
    Loads(Vec<f64>),
}

/// Pieces beside each other.
pub type Line = Vec<Bit>;

/// How something is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It does not work.
    Unhealthy,
    /// It has ended.
    Exited,
    /// It works, but not all of it.
    Degraded,
    /// Nothing is known yet.
    Unknown,
    /// All is well.
    Healthy,
}

impl State {
    /// The word for it.
    pub fn word(self) -> &'static str {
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
            HealthState::Healthy if health.is_flawed => Self::Degraded,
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
    /// For the tab.
    pub title: String,
    /// From top to bottom; the first one is the answer.
    pub parts: Vec<Part>,
}

/// A part of a page. Those with an ID are renewed while somebody looks.
#[derive(Debug)]
pub enum Part {
    /// What one came for, in a line, and what has to be known of it.
    Answer { title: String, more: Vec<Line> },
    /// What limits that the page says; often nothing.
    Notes(Vec<String>),
    /// Links to what comes before and after.
    Pages(Line),
    /// What does not work, worst first, and how much more there is.
    Problems(Vec<Problem>, usize),
    /// A heading and what belongs to it.
    Section(&'static str, Vec<Part>),
    /// Sections that stand side by side where there is room.
    Columns(Vec<Part>),
    /// Two runs of parts: one after the other, and side by side in very wide windows.
    Split([Vec<Part>; 2]),
    /// A paragraph.
    Text(Line),
    /// Rows of cells.
    Table(Table),
    /// Names and what they stand for, under an ID.
    List(&'static str, Vec<(String, Line)>),
    /// Lines of code.
    Code(&'static str, Vec<Line>),
    /// Asks for the page with other words in its query.
    Form(Form),
    /// What passes, the newest of so many first. Rows come while somebody looks.
    Stream { rows: usize },
    /// Components and what flows between them.
    Graph { svg: String, focus: String },
}

/// Something that does not work.
#[derive(Debug)]
pub struct Problem {
    /// How bad it is.
    pub state: State,
    /// What it is, in a few words.
    pub what: String,
    /// Where.
    pub on: Line,
    /// The error's own words.
    pub why: String,
    /// Since when.
    pub since: Option<SystemTime>,
    /// What happens meanwhile.
    pub meanwhile: String,
    /// What to do.
    pub advice: String,
    /// Where to look next.
    pub see: Option<Bit>,
}

/// Rows of cells.
#[derive(Debug, Default)]
pub struct Table {
    /// Unique on its page.
    pub id: &'static str,
    /// The heads; those that end in `#` are numbers, those that begin with `~` go where there is no room.
    pub columns: &'static [&'static str],
    /// As many cells each as there are columns.
    pub rows: Vec<Vec<Line>>,
    /// What it says without rows.
    pub empty: Line,
}

/// A column of a table.
pub struct Column {
    /// Its place in a row.
    pub at: usize,
    pub head: &'static str,
    pub is_number: bool,
    pub is_extra: bool,
}

impl Table {
    /// The columns in which a row says something.
    pub fn shown(&self) -> Vec<Column> {
        let is_said = |bit: &Bit| !matches!(bit, Bit::Text(text) | Bit::Code(text) if text.is_empty());
        let is_used = |at: usize| self.rows.iter().filter_map(|row| row.get(at)).flatten().any(is_said);
        let column = |(at, head): (usize, &&'static str)| Column {
            at,
            head: head.trim_matches(['~', '#']),
            is_number: head.ends_with('#'),
            is_extra: head.starts_with('~'),
        };
        self.columns.iter().enumerate().filter(|(at, _)| is_used(*at)).map(column).collect()
    }
}

/// Asks for a page.
#[derive(Debug, Default)]
pub struct Form {
    /// The path that is asked; none for that of the page itself.
    pub action: Option<&'static str>,
    /// What can be chosen.
    pub fields: Vec<Field>,
    /// What its button says.
    pub button: &'static str,
}

/// One thing that can be chosen.
#[derive(Debug)]
pub struct Field {
    /// In the query.
    pub name: &'static str,
    /// For people.
    pub label: &'static str,
    /// As it is now.
    pub value: String,
    /// How it is chosen.
    pub control: Control,
}

/// How something is chosen.
#[derive(Debug)]
pub enum Control {
    /// Words, and an example of them.
    Search(&'static str),
    /// A number from 0 on.
    Number,
    /// One of these: what the query says, and what people read.
    Choice(Vec<(String, String)>),
    /// Yes or no.
    Check,
    /// Not at all: it stays as it is.
    Hidden,
}

/// Where the problems are that a page has no room for.
pub const ALL_PROBLEMS: &str = "/api/v1/problems?scope=cluster";
/// Nodes with so many times the mean load have too much.
pub const UNEVEN: f64 = 1.3;

/// Plain text as a line.
pub fn text(text: impl Into<String>) -> Line {
    vec![Bit::Text(text.into())]
}

/// A link.
pub fn link(to: impl Into<String>, text: impl Into<String>) -> Bit {
    Bit::Link { to: to.into(), text: text.into(), is_code: false }
}

/// A link to a component, under its ID.
pub fn component(id: &str) -> Bit {
    Bit::Link { to: format!("/component/{id}"), text: id.to_owned(), is_code: true }
}

/// Pieces with something between them.
pub fn joined(bits: impl IntoIterator<Item = Bit>, between: &str) -> Line {
    bits.into_iter().flat_map(|bit| [Bit::Text(between.to_owned()), bit]).skip(1).collect()
}

/// A state as shape and word.
pub fn state(state: State) -> Line {
    let word = state.word().to_owned();
    let is_bad = matches!(state, State::Unhealthy | State::Exited);
    vec![Bit::Mark(state), if is_bad { Bit::Bad(word) } else { Bit::Text(word) }]
}

/// A point in time and how long ago that is.
pub fn since(at: SystemTime) -> Line {
    vec![Bit::Time(at), Bit::Text(format!(", {}", span(at.elapsed().unwrap_or_default())))]
}

/// A point in time from milliseconds since the epoch; none from 0.
pub fn at(ms: i64) -> Option<SystemTime> {
    let ms = u64::try_from(ms).ok().filter(|ms| *ms > 0)?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_millis(ms))
}

/// `10,000`
pub fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::with_capacity(digits.len() + digits.len() / 3);
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// `1 target`, `2 targets`
pub fn count(count: usize, one: &str) -> String {
    format!("{} {one}{}", number(count as u64), if count == 1 { "" } else { "s" })
}

/// What a component hands on: `1,200 samples/s`. Nothing if it hands nothing on.
pub fn rate(rates: Option<&Vec<Rate>>) -> String {
    let one = |rate: &Rate| match rate.per_second {
        few @ 0.05..9.95 => format!("{few:.1} {}/s", rate.items),
        many => format!("{} {}/s", number(many.round() as u64), rate.items),
    };
    rates.into_iter().flatten().map(one).collect::<Vec<_>>().join(", ")
}

/// A time in one unit, as people say it.
pub fn span(time: Duration) -> String {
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
    fn numbers_and_times_are_as_people_write_them() {
        assert_eq!([0, 999, 1000, 1_234_567].map(number), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!((count(1, "target"), count(0, "target")), ("1 target".to_owned(), "0 targets".to_owned()));
        let spans = [7, 119_000, 120_000, 7_200_000, 200_000_000].map(Duration::from_millis).map(span);
        assert_eq!(spans, ["7 ms", "119 s", "2 min", "2 h", "2 d"]);
    }
}
