//! The web UI. Each URL has three representations: HTML for browsers, text for `curl`, and live updates for
//! an `EventSource` (`docs/development/adr/0019-pages-are-data.md`).

mod bounds;
mod cluster;
mod component;
mod debug;
mod drawings;
mod graph;
mod html;
mod live;
mod overview;
mod packed;
mod page;
mod reference;
#[cfg(test)]
mod size;
mod target;
mod targets;
mod text;
mod value;
mod written;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::extract::{OriginalUri, State};
use axum::http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};

use crate::VERSION;
use crate::api::{asking, watch};
use crate::{Api, answered};
use html::Frame;
pub(super) use page::number;
use page::{Bit, Line, Page, Part, link};
pub(super) use value::as_json as value_as_json;

/// The content security policy: no external resources and no inline scripts.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";
const STYLE: &str = include_str!("ui.css");
const SCRIPT: &str = include_str!("ui.js");
/// The timeout for peer requests of HTML pages, which get late responses through their streams. Text pages
/// have no stream and use the API's timeout, except for the overview, which probes request.
const PATIENCE: Duration = Duration::from_millis(150);
/// A content hash in the names of the style sheet and script, so that browsers can cache them indefinitely.
static ASSETS: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    (STYLE, SCRIPT).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
});

/// A page request.
#[derive(Clone)]
struct Asked {
    /// The UI path prefix, without a trailing slash.
    base: String,
    /// The path below the prefix.
    path: String,
    query: Vec<(String, String)>,
    /// The host that the request was sent to.
    host: String,
}

impl Asked {
    fn new(uri: &Uri, base: &str) -> Self {
        let path = decoded(uri.path().strip_prefix(base).unwrap_or_default());
        let query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        Self {
            base: base.to_owned(),
            path: format!("/{}", path.trim_matches('/')),
            query: query.into_owned().filter(|(_, value)| !value.is_empty()).collect(),
            host: String::new(),
        }
    }

    /// A value of the query; empty if it has none.
    fn get(&self, name: &str) -> &str {
        self.query.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    /// Returns the URL of this page with one query parameter changed and pagination reset.
    fn with(&self, name: &str, value: &str) -> String {
        let others = self.query.iter().filter(|(known, _)| known != name && known != "page");
        let all = others.map(|(name, value)| (&**name, &**value)).chain([(name, value)]);
        query(&self.path, all)
    }
}

/// Percent-decodes a path. Component labels may contain any letters.
fn decoded(path: &str) -> String {
    let mut bytes = Vec::with_capacity(path.len());
    let mut rest = path.as_bytes();
    while let [first, after @ ..] = rest {
        let code = after.get(..2).filter(|_| *first == b'%').and_then(|code| std::str::from_utf8(code).ok());
        match code.and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) => (bytes.push(byte), rest = &after[2..]),
            None => (bytes.push(*first), rest = after),
        };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// A path with a query.
fn query<'a>(path: &str, pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(pairs.into_iter().filter(|(_, value)| !value.is_empty()));
    match query.finish() {
        query if query.is_empty() => path.to_owned(),
        query => format!("{path}?{query}"),
    }
}

/// The UI's routes, below `base`.
pub(super) fn routes(base: &str) -> Router<Api> {
    let show = start(base);
    let asset = |kind, text: &'static str| {
        get(move || async move {
            ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "public, max-age=31536000, immutable")], text)
        })
    };
    Router::new()
        .route("/", show.clone())
        .route("/component/{*id}", show.clone())
        .route("/targets", show.clone())
        .route("/target/{*id}", show.clone())
        .route("/clustering", show.clone())
        .route("/graph", show.clone())
        .route("/reference", show.clone())
        .route("/reference/{name}", show.clone())
        .route("/debug", show.clone())
        .route("/debug/{*id}", show.clone())
        // Alloy's URLs for modules and remote configurations.
        .route("/clustering/", show.clone())
        .route("/graph/{*module}", show.clone())
        .route("/remotecfg", show.clone())
        .route("/remotecfg/{*page}", show.clone())
        .route("/cluster", show)
        .route(&format!("/ui/{}.css", *ASSETS), asset("text/css; charset=utf-8", STYLE))
        .route(&format!("/ui/{}.js", *ASSETS), asset("text/javascript; charset=utf-8", SCRIPT))
}

/// Returns the handler for all pages. It also serves the prefix with a trailing slash.
pub(super) fn start(base: &str) -> MethodRouter<Api> {
    let base: Arc<str> = base.into();
    get(move |State(api): State<Api>, OriginalUri(uri): OriginalUri, headers: HeaderMap| {
        show(api, base.clone(), uri, headers)
    })
}

/// Returns the redirect target for one of Alloy's paths.
fn moved(path: &str) -> Option<String> {
    let (first, rest) =
        path.trim_start_matches('/').split_once('/').unwrap_or((path.trim_start_matches('/'), ""));
    match (first, rest) {
        ("cluster", _) => Some("/clustering".to_owned()),
        ("remotecfg", rest) => match rest.strip_prefix("component/") {
            Some(id) => Some(format!("/component/remotecfg/{id}")),
            None => Some(query("/graph", [("module", "remotecfg")])),
        },
        ("graph", module) if !module.is_empty() => Some(query("/graph", [("module", &*decoded(module))])),
        _ => None,
    }
}

/// Serves a page. Rendering runs off the control runtime.
async fn show(api: Api, base: Arc<str>, uri: Uri, headers: HeaderMap) -> Response {
    let asked = Asked { host: watch::host_of(&headers, &uri), ..Asked::new(&uri, &base) };
    if let Some(to) = moved(&asked.path) {
        return (StatusCode::FOUND, [(LOCATION, format!("{base}{to}"))]).into_response();
    }
    let header =
        |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned();
    let accept = header(ACCEPT);
    let is_live = accept.contains("text/event-stream");
    let watched = asked.path.strip_prefix("/debug/").filter(|_| !accept.contains("text/html"));
    if let Some(id) = watched {
        return debug::stream(&api, id, &asked, is_live);
    }
    if is_live {
        return live::stream(api, base, asked);
    }
    let (data, asked_with) = (api.data.clone(), headers);
    let answer = async move {
        let patience =
            if accept.contains("text/html") || asked.path == "/" { PATIENCE } else { api.patience };
        let (status, page) = match page(&api, &asked, patience).await {
            Some(page) => (StatusCode::OK, page),
            None => (StatusCode::NOT_FOUND, missing()),
        };
        let (kind, body) = if accept.contains("text/html") {
            let command = command(&uri, &asked.host);
            ("text/html; charset=utf-8", html::whole(&page, &frame(&api, &base, &asked.path, command)))
        } else {
            ("text/plain; charset=utf-8", text::whole(&page))
        };
        let headers = [
            (CONTENT_TYPE, kind),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (CACHE_CONTROL, "no-store"),
            (VARY, "Accept, Accept-Encoding"),
        ];
        let (encoding, body) = packed::packed(body, &asked_with);
        (status, headers, encoding, body).into_response()
    };
    answered(&data, answer).await
}

/// Returns a `curl` command for the page's text form, safe to paste into a shell.
fn command(uri: &Uri, host: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || ".:_-[]".contains(char);
    let host = if host.chars().all(is_plain) { host } else { "127.0.0.1:12345" };
    let path = uri.path_and_query().map_or("/", |path| path.as_str()).replace('\'', "%27");
    format!("curl '{}://{host}{path}'", uri.scheme_str().unwrap_or("http"))
}

/// Builds the page for a path.
///
/// `patience` is the timeout for peer requests.
async fn page(api: &Api, asked: &Asked, patience: Duration) -> Option<Page> {
    let api = &Api { patience, ..api.clone() };
    let (first, rest) = asked.path[1..].split_once('/').unwrap_or((&asked.path[1..], ""));
    let mut page = match (first, rest) {
        ("", _) => Some(overview::page(api, asked).await),
        ("component", id) => component::page(api, id, asked).await,
        ("targets", "") => Some(targets::page(api, asked).await),
        ("target", place) => target::page(api, place, asked).await,
        ("clustering", "") => Some(cluster::page(api, asked).await),
        ("graph", "") => Some(graph::page(api, asked).await),
        ("debug", id) => debug::page(api, id, asked),
        ("reference", name) => reference::page(api, name, asked),
        _ => None,
    }?;
    bounds::keep(&mut page.parts);
    Some(page)
}

/// The page for a missing or removed resource.
fn missing() -> Page {
    let why = "The configuration may have changed, or the target may no longer exist. ";
    let more = vec![vec![Bit::Text(why.to_owned()), link("/", "Back to the overview")]];
    let answer = Part::Answer { title: "Page not found".to_owned(), more };
    Page { title: "Not found".to_owned(), parts: vec![answer] }
}

/// Converts warnings about unresponsive nodes to page notes.
fn without(warnings: Vec<String>) -> Vec<String> {
    let note = |warning: String| {
        format!(
            "{}. Lists and totals on this page exclude this node.",
            warning.trim_start_matches(asking::PARTIAL)
        )
    };
    warnings.into_iter().map(note).collect()
}

fn frame<'a>(api: &'a Api, base: &'a str, path: &'a str, command: String) -> Frame<'a> {
    let cluster = api.cluster.as_ref().map(::cluster::Cluster::name).filter(|name| !name.is_empty());
    let place = cluster.map(|name| format!(" in {name}")).unwrap_or_default();
    let mut foot: Vec<Line> =
        vec![page::text(format!("{}{place}", api.name)), page::text(format!("Version {VERSION}"))];
    if let Some(hash) = api.controller.config_hash() {
        foot.push(vec![Bit::Text("Configuration ".to_owned()), Bit::Code(hash.chars().take(8).collect())]);
    }
    foot.push(vec![link("/metrics", "Metrics")]);
    Frame { base, path, name: &api.name, foot, command, trouble: overview::trouble(api), assets: &ASSETS }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_changes_one_parameter_and_keeps_the_rest() {
        let asked = Asked::new(&"/x/targets?q=a%26b&job=&page=3".parse().unwrap(), "/x");
        assert_eq!((&*asked.path, asked.get("q"), asked.get("job")), ("/targets", "a&b", ""));
        assert_eq!(asked.with("page", "4"), "/targets?q=a%26b&page=4");
        assert_eq!(asked.with("job", "x"), "/targets?q=a%26b&job=x", "changing a filter resets the page");
        assert_eq!(decoded("/gr%C3%B6%C3%9Fe%2"), "/größe%2");
        assert_eq!(Asked::new(&"/x".parse().unwrap(), "/x").path, "/");
    }

    #[test]
    fn alloy_paths_are_redirected() {
        for (alloys, ours) in [
            ("/graph/m.self.a", "/graph?module=m.self.a"),
            ("/cluster", "/clustering"),
            ("/remotecfg", "/graph?module=remotecfg"),
            ("/remotecfg/component/loki.echo.a", "/component/remotecfg/loki.echo.a"),
        ] {
            assert_eq!(moved(alloys).as_deref(), Some(ours));
        }
        assert_eq!((moved("/graph"), moved("/debug/loki.echo.a"), moved("/")), (None, None, None));
    }

    #[test]
    fn curl_command_is_shell_safe() {
        let shown = |uri: &str, host: &str| command(&uri.parse().unwrap(), host);
        assert_eq!(shown("/targets?q=a'b", "h:1"), "curl 'http://h:1/targets?q=a%27b'");
        assert_eq!(shown("https://h:1/", "h:1"), "curl 'https://h:1/'");
        assert_eq!(shown("/", "a';id;'"), "curl 'http://127.0.0.1:12345/'");
    }

    #[test]
    fn untrusted_text_is_escaped() {
        let hostile = "<script>alert('x')</script>\u{1b}[2J\nline";
        let table = page::Table {
            id: "t",
            columns: &["Name", "Count#"],
            rows: vec![vec![vec![Bit::Code(hostile.to_owned())], page::text("7")]],
            ..page::Table::default()
        };
        let answer = Part::Answer { title: hostile.to_owned(), more: Vec::new() };
        let page = Page { title: hostile.to_owned(), parts: vec![answer, Part::Table(table)] };
        let frame = Frame {
            base: "/x",
            path: "/",
            name: hostile,
            foot: vec![page::text(hostile)],
            command: hostile.to_owned(),
            trouble: (1, 0),
            assets: "0",
        };
        let html = html::whole(&page, &frame);
        assert!(!html.contains("<script>") && html.contains("&lt;script&gt;alert(&#39;x&#39;)"), "{html}");
        assert!(
            html.contains("<td class=\"n\" data-l=\"count\">7") && html.contains("href=\"/x/targets\""),
            "{html}"
        );
        let text = text::whole(&page);
        assert!(text.lines().count() == 3 && !text.lines().last().unwrap().contains('\u{1b}'), "{text:?}");
    }
}
