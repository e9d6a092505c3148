//! Renders the parts of a page as HTML. All untrusted text goes through [`Escaped`].

use std::collections::HashSet;
use std::fmt::{Display, Write as _};
use std::time::{Duration, SystemTime};

use node_state::numbers::count;
use xxhash_rust::xxh3::xxh3_64;

use super::charts::{bar, load_bars, sparkline};
use super::page::{
    ALL_PROBLEMS, Column, Control, Field, Form, Inline, Part, ProblemView, Snippet, State, Table,
};

/// The maximum length of a cell that is not wrapped.
const MAX_UNWRAPPED_LEN: usize = 30;
/// The maximum length of code that is not broken.
const MAX_UNBROKEN_LEN: usize = 48;
/// Older timestamps are shown as a date instead of a time.
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Renders parts. `base` is the UI path prefix.
///
/// Elements that come and go have IDs, so that an update keeps the focus and the scroll position of others.
pub fn render(parts: &[Part], base: &str) -> String {
    let mut out = String::new();
    parts.iter().for_each(|part| HtmlWriter { base }.part(part, &mut out));
    out
}

/// Returns an `id` attribute for the element with this key, unless an earlier element has the key.
fn unique_id(key: &str, used: &mut HashSet<u32>) -> String {
    let hash = xxh3_64(key.as_bytes()) as u32;
    if used.insert(hash) { format!(" id=\"k{hash:x}\"") } else { String::new() }
}

/// Returns the class of code. A short word, such as an address, is not broken where there is space.
fn code_class(text: &str) -> &'static str {
    if text.len() <= MAX_UNBROKEN_LEN && !text.contains(' ') { "id word" } else { "id wrap" }
}

/// Renders the shape of a state.
pub fn state_icon(state: State) -> String {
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
        [Inline::StateIcon(_), Inline::Link { .. } | Inline::Code(_)] => "wrap url",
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
    let _ = write!(out, "<div class=\"snippet\" id=\"{id}\">");

    if !caption.is_empty() {
        let _ = write!(out, "<p class=\"wrap\">{}</p>", Escaped(caption));
    }
    if !text.is_empty() {
        let _ = write!(
            out,
            "<pre class=\"code\" id=\"{id}-text\" tabindex=\"0\">{}</pre>\
             <p class=\"take\"><button type=\"button\" data-copy=\"#{id}-text\">Copy as text</button></p>",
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
                Inline::Code(text) => {
                    write!(out, "<span class=\"{}\">{}</span>", code_class(text), Escaped(text))
                }
                Inline::Added(text) => write!(out, "<ins class=\"change id\">{}</ins>", Escaped(text)),
                Inline::Removed(text) => write!(out, "<del class=\"change id\">{}</del>", Escaped(text)),
                Inline::Link { to, text, is_code } => {
                    let class =
                        if *is_code { format!(" class=\"{}\"", code_class(text)) } else { String::new() };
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
                    "<div class=\"answer\" id=\"answer\"><h1 class=\"wrap\">{}</h1>",
                    Escaped(title)
                );
                for line in details {
                    let _ = write!(out, "<p>{}</p>", self.line(line));
                }
                write!(out, "</div>")
            }
            Part::Notes(notes) => notes
                .iter()
                .try_for_each(|note| write!(out, "<p class=\"note\" role=\"status\">{}</p>", Escaped(note))),
            Part::Outcome { state, title, output } => write!(
                out,
                "<div class=\"outcome {}\"><h2>{}{}</h2><pre>{}</pre></div>",
                state.name(),
                state_icon(*state),
                Escaped(title),
                Escaped(output)
            ),
            Part::Pages(line) => write!(out, "<p class=\"pages\" id=\"pages\">{}</p>", self.line(line)),
            Part::Problems(problems, _) | Part::Warnings(problems, _) if problems.is_empty() => Ok(()),
            Part::Table(table) if table.rows.is_empty() && table.empty.is_empty() => Ok(()),
            Part::Problems(problems, omitted) => {
                out.push_str("<ol class=\"problems\" id=\"problems\">");
                self.problems(problems, *omitted, out);
                write!(out, "</ol>")
            }
            Part::Warnings(warnings, omitted) => {
                self.warnings(warnings, *omitted, out);
                Ok(())
            }
            Part::Section(title, parts) => {
                let id = title.to_lowercase().replace(' ', "-");
                let _ = write!(out, "<section id=\"section-{id}\"><h2>{title}</h2>");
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
                let _ = write!(out, "<dl class=\"lines\" id=\"{id}\">");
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
                "<p class=\"facts\"><button type=\"button\" id=\"pause\" data-own>Pause</button>\
                 <span class=\"soft\" id=\"counts\" data-own></span></p><div id=\"gaps\" data-own></div>\
                 <div class=\"stream\" id=\"stream\" data-own data-rows=\"{rows}\" role=\"log\" aria-live=\"off\" \
                 aria-label=\"Live data, newest first\"></div><p class=\"soft\" id=\"silence\">Waiting for data …</p>\
                 <noscript>JavaScript is disabled. The command below streams the same data.</noscript>",
            ),
            Part::Graph { svg, focus } => write!(
                out,
                "<p class=\"facts\"><span class=\"group\"><button type=\"button\" data-zoom=\"0.8\" aria-label=\"Zoom out\">−</button>\
                 <button type=\"button\" data-zoom=\"1.25\" aria-label=\"Zoom in\">+</button><button type=\"button\" data-zoom=\"fit\">Fit to view</button></span></p>\
                 <div class=\"graph\" id=\"graph\" tabindex=\"0\" role=\"region\" aria-label=\"Graph of components\" data-focus=\"{}\">{svg}</div>",
                Escaped(focus)
            ),
        };
    }

    fn problems(&self, problems: &[ProblemView], omitted: usize, out: &mut String) {
        let mut ids = HashSet::new();
        problems.iter().for_each(|problem| self.problem(problem, &mut ids, out));

        if omitted > 0 {
            let (all, omitted) = (self.href(ALL_PROBLEMS), count(omitted, "more problem"));
            let _ = write!(out, "<li class=\"warning\"><p>And <a href=\"{all}\">{omitted}</a>.</p></li>");
        }
    }

    fn warnings(&self, warnings: &[ProblemView], omitted: usize, out: &mut String) {
        let titles: Vec<&str> = warnings.iter().map(|warning| warning.title.as_str()).collect();

        let _ = write!(
            out,
            "<details id=\"warnings\"><summary>{}{} <span class=\"soft\">{}</span></summary>\
             <ol class=\"problems\">",
            state_icon(State::Degraded),
            count(warnings.len() + omitted, "warning"),
            Escaped(&titles.join(" · "))
        );
        self.problems(warnings, omitted, out);
        out.push_str("</ol></details>");
    }

    fn problem(&self, problem: &ProblemView, ids: &mut HashSet<u32>, out: &mut String) {
        let ProblemView { state, title, subject, error, since, impact, advice, details_link } = problem;
        let class = if *state == State::Degraded { "warning" } else { "unhealthy" };
        let _ = write!(
            out,
            "<li{} class=\"{class}\"><div class=\"what\"><h3>{}{}</h3><p class=\"soft\">{}{}</p><p class=\"wrap why\">{}</p></div><div>{}{}</div></li>",
            unique_id(&format!("{:?}", (state, subject.first(), advice)), ids),
            state_icon(*state),
            Escaped(title),
            self.line(subject),
            since.map(|time| format!(" since {}", self.line(&super::page::since(time)))).unwrap_or_default(),
            Escaped(error),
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
        let _ = write!(out, "<table class=\"rows\" id=\"{}\"><thead><tr>", table.id);
        let columns = table.visible_columns();
        let extra = |column: &Column| if column.is_optional { " extra" } else { "" };
        for (_, column) in &columns {
            let class = if column.is_numeric { "n" } else { "" };
            let _ = write!(out, "<th class=\"{class}{}\">{}", extra(column), column.heading);
        }
        out.push_str("</thead><tbody>");
        let mut ids = HashSet::new();
        for row in &table.rows {
            let link = row.iter().flatten().find(|inline| matches!(inline, Inline::Link { .. }));
            let id = link.map(|link| unique_id(&format!("{}{link:?}", table.id), &mut ids));
            let _ = write!(out, "<tr{}>", id.unwrap_or_default());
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
        if table.rows.is_empty() {
            let _ = write!(out, "<tr><td class=\"soft\">{}</tr>", self.line(&table.empty));
        }
        out.push_str("</tbody></table>");
    }

    fn form(&self, form: &Form, out: &mut String) {
        let action = form.action.map(|to| format!(" action=\"{}\"", self.href(to))).unwrap_or_default();
        let has_editor = form.fields.iter().any(|field| matches!(field.control, Control::TextArea { .. }));
        let method = if has_editor { " method=\"post\"" } else { "" };
        // A browser would restore the fields of an earlier visit, but not their result.
        let _ = write!(out, "<form{action}{method} autocomplete=\"off\">");

        for Field { name, label, value, control } in &form.fields {
            let value = Escaped(value);
            let name = format!("id=\"field-{name}\" name=\"{name}\"");
            let _ = match control {
                Control::Search(example) => write!(
                    out,
                    "<label>{label}<input type=\"search\" {name} value=\"{value}\" placeholder=\"{}\"></label>",
                    Escaped(example)
                ),
                // HTML discards a line break at the start of the content.
                Control::TextArea { rows } => write!(
                    out,
                    "<label class=\"editor\">{label}<textarea {name} rows=\"{rows}\" wrap=\"off\" \
                     spellcheck=\"false\" autocapitalize=\"off\">\n{value}</textarea></label>"
                ),
                Control::Number => {
                    write!(
                        out,
                        "<label>{label}<input type=\"number\" {name} min=\"0\" max=\"1000\" value=\"{value}\"></label>"
                    )
                }
                Control::Hidden => write!(out, "<input type=\"hidden\" {name} value=\"{value}\">"),
                Control::Checkbox => {
                    let checked = if value.0.is_empty() { "" } else { " checked" };
                    write!(
                        out,
                        "<label class=\"check\"><input type=\"checkbox\" {name} value=\"1\"{checked}>{label}</label>"
                    )
                }
                Control::Select(choices) => {
                    let _ = write!(out, "<label>{label}<select {name}>");
                    // The filter of a node that has left still applies.
                    let is_offered = choices.iter().any(|(choice, _)| choice == value.0);
                    let former = (!is_offered).then(|| (value.0.to_owned(), value.0.to_owned()));

                    for (choice, text) in choices.iter().chain(&former) {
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
