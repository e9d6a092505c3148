//! The HTML document around a page: its navigation, header and footer.

use std::fmt::Write as _;

use node_state::numbers::count;

use super::html::{self, Escaped, state_icon};
use super::page::{Page, State};
use super::{ASSETS, PageRequest, findings};
use crate::{Api, VERSION};

/// The entries of the navigation, each with the paths and titles of its pages.
const NAVIGATION: [(&str, &[(&str, &str)]); 5] = [
    ("Overview", &[("/", "Status"), ("/#section-dead-letters", "Dead letters"), ("/history", "History")]),
    ("Sources", &[("/targets", "Targets"), ("/logs", "Log sources"), ("/cardinality", "Cardinality")]),
    ("Pipeline", &[("/graph", "Graph"), ("/config", "Configuration"), ("/reference", "Reference")]),
    ("Debug", &[("/explain", "Explain"), ("/debug", "Live debugging"), ("/relabel", "Relabeling")]),
    ("Cluster", &[("/clustering", "Clustering")]),
];

/// Renders the whole document. The script fills the elements with `data-own`, which updates leave alone.
pub(super) fn render(api: &Api, request: &PageRequest, page: &Page) -> String {
    let (base, assets) = (&request.base, &*ASSETS);
    let (failures, warnings) = findings::local_counts(api);
    let title_prefix = if failures > 0 { format!("({failures}) ") } else { String::new() };
    let [entries, tabs, menu] = navigation(request);

    format!(
        "<!DOCTYPE html><html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><title>{title_prefix}{} · {}</title>\
         <link rel=\"stylesheet\" href=\"{base}/ui/{assets}.css\"><script src=\"{base}/ui/{assets}.js\"></script></head>\
         <body><a class=\"skip\" href=\"#main\">Skip to content</a>\
         <header class=\"top\"><a class=\"name\" href=\"{base}/\">collector</a><nav aria-label=\"Sections\">{entries}</nav>\
         <a id=\"health\" href=\"{base}/\">{}</a>\
         <form id=\"reload\" method=\"post\" action=\"{base}/-/reload?back\">\
         <button title=\"Reload the configuration of this node\">Reload<span> configuration</span></button></form>\
         <details id=\"menu\"><summary>Menu</summary><nav aria-label=\"All pages\">{menu}</nav></details></header>\
         <nav class=\"tabs\" aria-label=\"Pages\">{tabs}</nav>\
         <main id=\"main\" tabindex=\"-1\"><div id=\"offline\" data-own></div><div id=\"reloaded\" role=\"status\" data-own></div>\
         {}{}</main><footer>{}</footer></body></html>",
        Escaped(&page.title),
        Escaped(&api.name),
        health(failures, warnings),
        html::render(&page.parts, base),
        copy_line(&request.curl_command),
        footer(api, base),
    )
}

/// Renders the entries, the pages of the current one, and the menu of a narrow screen.
fn navigation(PageRequest { base, path, .. }: &PageRequest) -> [String; 3] {
    let current = match path.split('/').nth(1).unwrap_or_default() {
        "target" => "/targets".to_owned(),
        "component" => "/graph".to_owned(),
        name => format!("/{name}"),
    };
    let link = |to: &str, title: &str, is_current: bool| {
        let current = if is_current { " aria-current=\"page\"" } else { "" };
        format!("<a href=\"{base}{to}\"{current}>{title}</a>")
    };

    let [mut entries, mut tabs, mut menu] = <[String; 3]>::default();
    for (name, pages) in NAVIGATION {
        let is_current = pages.iter().any(|(to, _)| *to == current);
        // A component belongs to the entry of the graph, but is none of its pages.
        let is_shown = |to: &str| to == current && !path.starts_with("/component/");
        let links: String = pages.iter().map(|(to, title)| link(to, title, is_shown(to))).collect();

        entries += &link(pages[0].0, name, is_current);
        let _ = write!(menu, "<div><b>{name}</b>{links}</div>");
        if is_current {
            tabs = links;
        }
    }
    [entries, tabs, menu]
}

/// Renders this node's health. A narrow screen hides the words.
fn health(failures: usize, warnings: usize) -> String {
    let mut out = String::new();

    for (state, number, noun) in
        [(State::Unhealthy, failures, "problem"), (State::Degraded, warnings, "warning")]
    {
        if let Some((digits, words)) = count(number, noun).split_once(' ').filter(|_| number > 0) {
            let _ = write!(out, "{}{digits}<span> {words}</span>", state_icon(state));
        }
    }

    if out.is_empty() {
        out = format!("{}<span>No problems</span>", state_icon(State::Healthy));
    }
    out + "<span> on this node</span>"
}

fn copy_line(curl_command: &str) -> String {
    if curl_command.is_empty() {
        return String::new();
    }

    format!(
        "<p class=\"take\" id=\"take\"><button type=\"button\" data-copy=\"main table, #stream\">Copy as text</button>\
         <code>{}</code></p>",
        Escaped(curl_command)
    )
}

fn footer(api: &Api, base: &str) -> String {
    let cluster = api.cluster.as_ref().map(::cluster::Cluster::name).filter(|name| !name.is_empty());
    let location = cluster.map(|name| format!(" in {}", Escaped(name))).unwrap_or_default();
    let configuration = api.controller.config_hash().map(|hash| {
        format!("<span>Configuration <a href=\"{base}/config\" class=\"id\">{hash:.8}</a></span>")
    });

    format!(
        "<span>{}{location}</span><span>Version {VERSION}</span>{}<a href=\"{base}/metrics\">Metrics</a>\
         <span id=\"zone\">Times in UTC</span><button type=\"button\" id=\"theme\">Toggle theme</button>",
        Escaped(&api.name),
        configuration.unwrap_or_default(),
    )
}
