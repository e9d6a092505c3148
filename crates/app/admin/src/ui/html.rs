//! Renders a page as HTML. All untrusted text goes through [`Escaped`].

use std::fmt::{Display, Write as _};
use std::time::{Duration, SystemTime};

use super::charts::{bar, load_bars, sparkline};
use super::page::{
    ALL_PROBLEMS, Column, Control, Field, Form, Inline, Line, Page, Part, ProblemView, Snippet, State, Table,
    count,
};

/// The header and footer data of a page.
pub struct PageFrame<'a> {
    /// The UI path prefix, without a trailing slash.
    pub base: &'a str,
    /// The path of the page, below the base.
    pub path: &'a str,
    /// This node's name.
    pub name: &'a str,
    /// The footer.
    pub footer: Vec<Line>,
    /// The command that fetches the page as text.
    pub command: String,
    /// The numbers of problems and of warnings.
    pub problem_counts: (usize, usize),
    /// The base name of the style sheet and script.
    pub assets: &'a str,
}

const PAGES: [(&str, &str); 11] = [
    ("/", "Overview"),
    ("/targets", "Targets"),
    ("/logs", "Log sources"),
    ("/explain", "Explain"),
    ("/cardinality", "Cardinality"),
    ("/clustering", "Clustering"),
    ("/graph", "Graph"),
    ("/debug", "Live debugging"),
    ("/relabel", "Relabeling"),
    ("/config", "Configuration"),
    ("/reference", "Reference"),
];

/// The maximum length of a cell that is not wrapped.
const MAX_UNWRAPPED_LEN: usize = 30;
/// Older timestamps are shown as a date instead of a time.
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The whole page.
pub fn render(page: &Page, frame: &PageFrame<'_>) -> String {
    let writer = HtmlWriter { base: frame.base };
    let PageFrame { base, assets, name, .. } = frame;
    let failures =
        if frame.problem_counts.0 > 0 { format!("({}) ", frame.problem_counts.0) } else { String::new() };
    let mut out = format!(
        "<!DOCTYPE html><html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <title>{failures}{} · {}</title><link rel=\"stylesheet\" href=\"{base}/ui/{assets}.css\"><script src=\"{base}/ui/{assets}.js\"></script></head>\
         <body><a class=\"skip\" href=\"#main\">Skip to content</a><header class=\"top\"><nav aria-label=\"Pages\">\
         <a class=\"name\" href=\"{base}/\">collector</a>",
        Escaped(&page.title),
        Escaped(name),
    );
    for (to, title) in PAGES {
        // A target's page highlights Targets, and a component's page highlights Overview.
        let is_current = match to {
            "/" => frame.path == "/" || frame.path.starts_with("/component/"),
            to => frame.path.starts_with(to.trim_end_matches('s')),
        };
        let current = if is_current { " aria-current=\"page\"" } else { "" };
        let _ = write!(out, "<a href=\"{base}{to}\"{current}>{title}</a>");
    }
    let _ = write!(out, "</nav>{}</header><main id=\"main\" tabindex=\"-1\">", health(frame));
    page.parts.iter().for_each(|part| writer.part(part, &mut out));
    let copyable_ids = copyable_ids(&page.parts);
    let _ = write!(
        out,
        "<p class=\"take\"><button type=\"button\" data-copy=\"{}\">Copy as text</button><code>{}</code></p></main><footer>",
        copyable_ids.join(" "),
        Escaped(&frame.command)
    );
    for line in &frame.footer {
        let _ = write!(out, "<span>{}</span>", writer.line(line));
    }
    let _ = write!(
        out,
        "<span id=\"zone\">Times in UTC</span>\
         <form method=\"post\" action=\"{base}/-/reload?back\"><button>Reload configuration</button></form>\
         <button type=\"button\" data-theme-next>Toggle theme</button></footer></body></html>",
    );
    out
}

/// Returns the IDs of the parts that can be copied as text.
fn copyable_ids(parts: &[Part]) -> Vec<&'static str> {
    let collect = |part: &Part| match part {
        Part::Table(table) => vec![table.id],
        Part::Code(id, _) => vec![*id],
        Part::Stream { .. } => vec!["stream"],
        Part::Section(_, parts) | Part::Columns(parts) => copyable_ids(parts),
        Part::Split(halves) => halves.iter().flat_map(|half| copyable_ids(half)).collect(),
        _ => Vec::new(),
    };
    parts.iter().flat_map(collect).collect()
}

/// Renders the parts that update live, with their IDs.
pub fn regions(page: &Page, frame: &PageFrame<'_>) -> Vec<(&'static str, String)> {
    fn collect(part: &Part, writer: &HtmlWriter<'_>, regions_html: &mut Vec<(&'static str, String)>) {
        let id = match part {
            Part::Summary { .. } => "answer",
            Part::Problems(..) => "problems",
            Part::Warnings(..) => "warnings",
            Part::Notes(_) => "notes",
            Part::Pages(_) => "pages",
            Part::Table(table) => table.id,
            Part::List(id, _) | Part::Snippet(Snippet { id, .. }) => id,
            Part::Section(_, parts) | Part::Columns(parts) => {
                return parts.iter().for_each(|part| collect(part, writer, regions_html));
            }
            Part::Split(halves) => {
                return halves.iter().flatten().for_each(|part| collect(part, writer, regions_html));
            }
            _ => return,
        };
        let mut html = String::new();
        writer.part(part, &mut html);
        regions_html.push((id, html));
    }
    let mut regions_html = vec![("health", health(frame))];
    page.parts.iter().for_each(|part| collect(part, &HtmlWriter { base: frame.base }, &mut regions_html));
    regions_html
}

/// Renders this node's health for the page header.
fn health(frame: &PageFrame<'_>) -> String {
    let (failures, warnings) = frame.problem_counts;
    let mut out =
        format!("<p id=\"health\" data-live data-failures=\"{failures}\"><a href=\"{}/\">", frame.base);
    for (state, number, noun) in
        [(State::Unhealthy, failures, "problem"), (State::Degraded, warnings, "warning")]
    {
        if number > 0 {
            let plural_suffix = if number == 1 { "" } else { "s" };
            let _ = write!(out, "{}{number}<span> {noun}{plural_suffix}</span>", state_icon(state));
        }
    }
    if frame.problem_counts == (0, 0) {
        let _ = write!(out, "{}this node is healthy", state_icon(State::Healthy));
    } else {
        out.push_str("<span> on this node</span>");
    }
    out + "</a></p>"
}

fn state_icon(state: State) -> String {
    let class = if state == State::Degraded { "warning" } else { state.name() };
    format!("<i class=\"h {class}\"></i>")
}

/// Displays a string with HTML escaping.
pub struct Escaped<'a>(pub &'a str);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&html_escape::encode_quoted_attribute(self.0))
    }
}

/// `2026-12-22T10:00:00Z`
pub fn timestamp(time: SystemTime) -> String {
    let time = jiff::Timestamp::try_from(time).unwrap_or_default();
    time.round(jiff::Unit::Second).unwrap_or(time).to_string()
}

/// Returns the CSS class of a cell. Short cells do not wrap.
fn cell_class(cell: &[Inline]) -> &'static str {
    match cell {
        [Inline::Time(_), ..] => "short",
        [Inline::Text(text) | Inline::Alert(text) | Inline::Muted(text)]
        | [Inline::StateIcon(_), Inline::Text(text) | Inline::Alert(text)]
            if text.len() <= MAX_UNWRAPPED_LEN =>
        {
            "short"
        }
        [Inline::StateIcon(_), Inline::Link { .. }] => "wrap url",
        _ => "wrap",
    }
}

/// Whether a cell needs its column's name when rows are laid out as paragraphs. A lone number or word does.
fn needs_label(cell: &[Inline], index: usize, column: &Column) -> bool {
    let is_word =
        matches!(cell, [Inline::Text(text) | Inline::Code(text)] if text.len() <= MAX_UNWRAPPED_LEN);
    column.is_numeric
        || (is_word && index > 0 && (1..=2).contains(&column.heading.split_whitespace().count()))
}

fn write_snippet(Snippet { id, caption, text }: &Snippet, out: &mut String) {
    let _ = write!(out, "<div class=\"snippet\" id=\"{id}\" data-live>");

    if !caption.is_empty() {
        let _ = write!(out, "<p class=\"wrap\">{}</p>", Escaped(caption));
    }
    if !text.is_empty() {
        let _ = write!(
            out,
            "<pre class=\"code\" id=\"{id}-text\" tabindex=\"0\">{}</pre>\
             <p class=\"take\"><button type=\"button\" data-copy=\"{id}-text\">Copy as text</button></p>",
            Escaped(text)
        );
    }

    out.push_str("</div>");
}

struct HtmlWriter<'a> {
    base: &'a str,
}

impl HtmlWriter<'_> {
    fn href(&self, to: &str) -> String {
        Escaped(&format!("{}{to}", self.base)).to_string()
    }

    fn line(&self, line: &[Inline]) -> String {
        let mut out = String::new();
        for inline in line {
            let _ = match inline {
                Inline::Text(text) => write!(out, "{}", Escaped(text)),
                Inline::Muted(text) => write!(out, "<span class=\"soft\">{}</span>", Escaped(text)),
                Inline::Alert(text) => write!(out, "<span class=\"t-unhealthy\">{}</span>", Escaped(text)),
                Inline::Code(text) => write!(out, "<span class=\"id wrap\">{}</span>", Escaped(text)),
                Inline::Added(text) => write!(out, "<ins class=\"change id\">{}</ins>", Escaped(text)),
                Inline::Removed(text) => write!(out, "<del class=\"change id\">{}</del>", Escaped(text)),
                Inline::Link { to, text, is_code } => {
                    let class = if *is_code { " class=\"id wrap\"" } else { "" };
                    write!(out, "<a href=\"{}\"{class}>{}</a>", self.href(to), Escaped(text))
                }
                Inline::StateIcon(state) => write!(out, "{}", state_icon(*state)),
                Inline::Time(time) => {
                    let part = if time.elapsed().is_ok_and(|age| age > DAY) { 0..10 } else { 11..16 };
                    let time = timestamp(*time);
                    write!(out, "<time datetime=\"{time}\">{}</time>", time.get(part).unwrap_or_default())
                }
                Inline::Sparkline(values) => write!(out, "{}", sparkline(values)),
                Inline::LoadBars(values) => write!(out, "{}", load_bars(values)),
                Inline::Bar(fraction) => write!(out, "{}", bar(*fraction)),
            };
        }
        out
    }

    fn part(&self, part: &Part, out: &mut String) {
        let _ = match part {
            Part::Summary { title, details } => {
                let _ = write!(
                    out,
                    "<div class=\"answer\" id=\"answer\" data-live><h1 class=\"wrap\">{}</h1>",
                    Escaped(title)
                );
                for line in details {
                    let _ = write!(out, "<p>{}</p>", self.line(line));
                }
                write!(out, "</div>")
            }
            Part::Notes(notes) => {
                out.push_str("<div id=\"notes\" data-live>");
                for note in notes {
                    let _ = write!(out, "<p class=\"note\" role=\"status\">{}</p>", Escaped(note));
                }
                write!(out, "</div>")
            }
            Part::Pages(line) => {
                write!(out, "<p class=\"pages\" id=\"pages\" data-live>{}</p>", self.line(line))
            }
            Part::Problems(problems, omitted) => {
                out.push_str("<ol class=\"problems\" id=\"problems\" data-live>");
                self.problems(problems, *omitted, out);
                write!(out, "</ol>")
            }
            Part::Warnings(warnings, omitted) => {
                self.warnings(warnings, *omitted, out);
                Ok(())
            }
            Part::Section(title, parts) => {
                let _ = write!(out, "<section><h2>{title}</h2>");
                parts.iter().for_each(|part| self.part(part, out));
                write!(out, "</section>")
            }
            Part::Columns(parts) => {
                out.push_str("<div class=\"cols\">");
                parts.iter().for_each(|part| self.part(part, out));
                write!(out, "</div>")
            }
            Part::Split(halves) => {
                out.push_str("<div class=\"split\">");
                for half in halves {
                    out.push_str("<div>");
                    half.iter().for_each(|part| self.part(part, out));
                    out.push_str("</div>");
                }
                write!(out, "</div>")
            }
            Part::Text(line) => write!(out, "<p>{}</p>", self.line(line)),
            Part::Table(table) => {
                self.table(table, out);
                Ok(())
            }
            Part::List(id, items) => {
                let _ = write!(out, "<dl class=\"lines\" id=\"{id}\" data-live>");
                for (name, line) in items {
                    let _ = write!(out, "<dt>{}<dd class=\"wrap\">{}", Escaped(name), self.line(line));
                }
                write!(out, "</dl>")
            }
            Part::Code(id, lines) => {
                let _ = write!(
                    out,
                    "<div class=\"code\" tabindex=\"0\" role=\"region\" aria-label=\"{id}\"><table id=\"{id}\">"
                );
                for line in lines {
                    let _ = write!(out, "<tr><td>{}</td></tr>", self.line(line));
                }
                write!(out, "</table></div>")
            }
            Part::Snippet(snippet) => {
                write_snippet(snippet, out);
                Ok(())
            }
            Part::Form(form) => {
                self.form(form, out);
                Ok(())
            }
            Part::Stream { rows } => write!(
                out,
                "<p class=\"facts\"><button type=\"button\" data-pause>Pause</button><span class=\"soft\" id=\"counts\"></span></p>\
                 <div class=\"stream\" id=\"stream\" data-rows=\"{rows}\" role=\"log\" aria-live=\"off\" aria-label=\"Live data, newest first\"></div>\
                 <p class=\"soft\" id=\"silence\">Waiting for data …</p>\
                 <noscript><p>JavaScript is disabled. The command below streams the same data.</p></noscript>",
            ),
            Part::Graph { svg, focus } => write!(
                out,
                "<p class=\"facts\"><span class=\"group\"><button type=\"button\" data-zoom=\"0.8\" aria-label=\"Zoom out\">−</button>\
                 <button type=\"button\" data-zoom=\"1.25\" aria-label=\"Zoom in\">+</button><button type=\"button\" data-zoom=\"fit\">Fit to view</button></span></p>\
                 <div class=\"graph\" tabindex=\"0\" role=\"region\" aria-label=\"Graph of components\" data-focus=\"{}\">{svg}</div>",
                Escaped(focus)
            ),
        };
    }

    fn problems(&self, problems: &[ProblemView], omitted: usize, out: &mut String) {
        problems.iter().for_each(|problem| self.problem(problem, out));

        if omitted > 0 {
            let (all, omitted) = (self.href(ALL_PROBLEMS), count(omitted, "more problem"));
            let _ = write!(out, "<li class=\"warning\"><p>And <a href=\"{all}\">{omitted}</a>.</p></li>");
        }
    }

    fn warnings(&self, warnings: &[ProblemView], omitted: usize, out: &mut String) {
        // An empty list is hidden rather than omitted, so that a live update can fill it.
        let hidden = if warnings.is_empty() { " hidden" } else { "" };
        let titles: Vec<&str> = warnings.iter().map(|warning| warning.title.as_str()).collect();

        let _ = write!(
            out,
            "<details id=\"warnings\" data-live{hidden}><summary>{}{} <span class=\"soft\">{}</span></summary>\
             <ol class=\"problems\">",
            state_icon(State::Degraded),
            count(warnings.len() + omitted, "warning"),
            Escaped(&titles.join(" · "))
        );
        self.problems(warnings, omitted, out);
        out.push_str("</ol></details>");
    }

    fn problem(&self, problem: &ProblemView, out: &mut String) {
        let ProblemView { state, title, subject, error, since, impact, advice, details_link } = problem;
        let class = if *state == State::Degraded { "warning" } else { "unhealthy" };
        let _ = write!(
            out,
            "<li class=\"{class}\"><div class=\"what\"><h3>{}{}</h3><p>{}</p><p class=\"wrap why\">{}</p></div><p>{}</p><div>{}{}</div></li>",
            state_icon(*state),
            Escaped(title),
            self.line(subject),
            Escaped(error),
            since.map(|time| format!("since {}", self.line(&super::page::since(time)))).unwrap_or_default(),
            std::iter::once(impact)
                .chain(advice)
                .filter(|paragraph| !paragraph.is_empty())
                .map(|paragraph| format!("<p>{}</p>", Escaped(paragraph)))
                .collect::<String>(),
            details_link
                .as_ref()
                .map(|details_link| format!("<p>{}</p>", self.line(std::slice::from_ref(details_link))))
                .unwrap_or_default(),
        );
    }

    fn table(&self, table: &Table, out: &mut String) {
        // An empty table is hidden rather than omitted, so that a live update can fill it.
        let is_hidden = table.rows.is_empty() && table.empty.is_empty();
        let _ = write!(
            out,
            "<table class=\"rows\" id=\"{}\" data-live{}><thead><tr>",
            table.id,
            if is_hidden { " hidden" } else { "" }
        );
        let columns = table.visible_columns();
        let extra = |column: &Column| if column.is_optional { " extra" } else { "" };
        for (_, column) in &columns {
            let class = if column.is_numeric { "n" } else { "" };
            let _ = write!(out, "<th class=\"{class}{}\">{}", extra(column), column.heading);
        }
        out.push_str("</thead><tbody>");
        for row in &table.rows {
            out.push_str("<tr>");
            for (index, column) in &columns {
                let Some(cell) = row.get(*index) else { continue };

                let class = if column.is_numeric { "n" } else { cell_class(cell) };
                let _ = write!(out, "<td class=\"{class}{}\"", extra(column));
                if needs_label(cell, *index, column) {
                    let _ = write!(out, " data-l=\"{}\"", column.heading.to_lowercase());
                }
                let _ = write!(out, ">{}", self.line(cell));
            }
            out.push_str("</tr>");
        }
        if table.rows.is_empty() && !table.empty.is_empty() {
            let _ = write!(out, "<tr><td class=\"soft\">{}</tr>", self.line(&table.empty));
        }
        out.push_str("</tbody></table>");
    }

    fn form(&self, form: &Form, out: &mut String) {
        let action = form.action.map(|to| format!(" action=\"{}\"", self.href(to))).unwrap_or_default();
        let has_editor = form.fields.iter().any(|field| matches!(field.control, Control::TextArea { .. }));
        let method = if has_editor { " method=\"post\"" } else { "" };
        let _ = write!(out, "<form{action}{method}>");

        for Field { name, label, value, control } in &form.fields {
            let value = Escaped(value);
            let _ = match control {
                Control::Search(example) => write!(
                    out,
                    "<label>{label}<input type=\"search\" name=\"{name}\" value=\"{value}\" placeholder=\"{example}\"></label>"
                ),
                // HTML discards a line break at the start of the content.
                Control::TextArea { rows } => write!(
                    out,
                    "<label class=\"editor\">{label}<textarea name=\"{name}\" rows=\"{rows}\" wrap=\"off\" \
                     spellcheck=\"false\" autocapitalize=\"off\">\n{value}</textarea></label>"
                ),
                Control::Number => {
                    write!(
                        out,
                        "<label>{label}<input type=\"number\" name=\"{name}\" min=\"0\" max=\"1000\" value=\"{value}\"></label>"
                    )
                }
                Control::Hidden => write!(out, "<input type=\"hidden\" name=\"{name}\" value=\"{value}\">"),
                Control::Checkbox => {
                    let checked = if value.0.is_empty() { "" } else { " checked" };
                    write!(
                        out,
                        "<label class=\"check\"><input type=\"checkbox\" name=\"{name}\" value=\"1\"{checked}>{label}</label>"
                    )
                }
                Control::Select(choices) => {
                    let _ = write!(out, "<label>{label}<select name=\"{name}\">");
                    for (choice, text) in choices {
                        let selected = if choice == value.0 { " selected" } else { "" };
                        let _ = write!(
                            out,
                            "<option value=\"{}\"{selected}>{}</option>",
                            Escaped(choice),
                            Escaped(text)
                        );
                    }
                    write!(out, "</select></label>")
                }
            };
        }
        let _ = write!(out, "<button>{}</button></form>", form.button);
    }
}
