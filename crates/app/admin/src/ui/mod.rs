//! The web UI. Each URL has three representations: HTML for browsers, text for `curl`, and live updates for
//! an `EventSource` (`docs/development/design/diagnostics.md#ui-pages`).

mod cardinality;
mod charts;
mod cluster;
mod component;
mod compression;
mod configuration;
mod dead_letters;
mod debug;
mod explain;
mod findings;
mod frame;
mod graph;
mod history;
mod html;
mod live;
mod log_sources;
mod notices;
mod overview;
mod page;
mod playground;
mod prose;
mod reference;
pub(super) mod reload;
mod resources;
mod response;
mod signals;
#[cfg(test)]
mod size_tests;
mod source;
mod target;
mod targets;
mod text;
mod truncation;
mod value;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{OriginalUri, State};
use axum::http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;

use crate::access::{Caller, request_host};
use crate::routing::{get, post};
use crate::{Api, respond_on_data_runtime};
pub(super) use overview::capitalize;
pub(super) use page::format_duration;
use page::{Inline, Page, Part, link};
pub(super) use value::as_json as value_as_json;

/// The content security policy: no external resources and no inline scripts.
const CSP: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";
const STYLE: &str = include_str!("assets/ui.css");
const SCRIPT: &str = concat!(
    include_str!("assets/idiomorph/idiomorph.min.js"),
    "\n",
    include_str!("assets/ui.js"),
    include_str!("assets/graph.js")
);
/// The timeout for peer requests of HTML pages, which get late responses through their streams. Text pages
/// have no stream and use the API's timeout, except for the overview, which probes request.
const PAGE_PEER_TIMEOUT: Duration = Duration::from_millis(150);
/// A content hash in the names of the style sheet and script, so that browsers can cache them indefinitely.
static ASSETS: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    (STYLE, SCRIPT).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
});

/// A page request.
#[derive(Clone)]
struct PageRequest {
    /// The UI path prefix, without a trailing slash.
    base: String,
    /// The path below the prefix.
    path: String,
    query: Vec<(String, String)>,
    /// The scheme and host that the request was sent to, safe to paste into a shell.
    origin: String,
    /// The command that fetches the page as text, or empty.
    curl_command: String,
    caller: Caller,
}

impl PageRequest {
    fn new(uri: &Uri, base: &str) -> Self {
        let path = percent_decode(uri.path().strip_prefix(base).unwrap_or_default());
        Self {
            base: base.to_owned(),
            path: format!("/{}", path.trim_matches('/')),
            query: parse_parameters(uri.query().unwrap_or_default().as_bytes()),
            origin: String::new(),
            curl_command: String::new(),
            caller: Caller::default(),
        }
    }

    /// Adds the host that the request was sent to.
    fn at_host(self, uri: &Uri, host: &str) -> Self {
        let is_safe = |char: char| char.is_ascii_alphanumeric() || ".:_-[]".contains(char);
        let host = if host.chars().all(is_safe) { host } else { "127.0.0.1:12345" };
        let origin = format!("{}://{host}", uri.scheme_str().unwrap_or("http"));
        let path = uri.path_and_query().map_or("/", |path| path.as_str()).replace('\'', "%27");

        Self { curl_command: format!("curl '{origin}{path}'"), origin, ..self }
    }

    /// Whether rendering the page may scrape a target or take seconds of CPU time.
    fn is_costly(&self) -> bool {
        self.path.starts_with("/relabel/") || self.path == "/explain" || self.get("show") == "metrics"
    }

    /// Whether other nodes may need seconds to respond.
    fn has_slow_peer_requests(&self) -> bool {
        self.is_costly() || ["/config", "/logs"].contains(&self.path.as_str())
    }

    /// A value of the query; empty if it has none.
    fn get(&self, name: &str) -> &str {
        self.query.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// Returns the URL of this page with one query parameter changed and pagination reset.
    fn with(&self, name: &str, value: &str) -> String {
        let other_parameters = self.query.iter().filter(|(key, _)| key != name && key != "page");
        let all = other_parameters.map(|(name, value)| (&**name, &**value)).chain([(name, value)]);
        query(&self.path, all)
    }
}

/// Parses a query or the body of a form, without the empty values.
fn parse_parameters(encoded: &[u8]) -> Vec<(String, String)> {
    url::form_urlencoded::parse(encoded).into_owned().filter(|(_, value)| !value.is_empty()).collect()
}

/// Percent-decodes a path. Component labels may contain any letters.
fn percent_decode(path: &str) -> String {
    percent_encoding::percent_decode_str(path).decode_utf8_lossy().into_owned()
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
    let handler = page_handler(base);
    let asset = |kind, text: &'static str| {
        get(move || async move {
            ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "public, max-age=31536000, immutable")], text)
        })
    };
    Router::new()
        .route("/", handler.clone())
        .route("/component/{*id}", handler.clone())
        .route("/targets", handler.clone())
        .route("/target/{*id}", handler.clone())
        .route("/logs", handler.clone())
        .route("/explain", handler.clone())
        .route("/cardinality", handler.clone())
        .route("/clustering", handler.clone())
        .route("/history", handler.clone())
        .route("/config", handler.clone())
        .route("/graph", handler.clone())
        .route("/relabel", handler.clone())
        .route("/relabel/{*id}", handler.clone().merge(form_handler(base)))
        .route("/reference", handler.clone())
        .route("/reference/{name}", handler.clone())
        .route("/debug", handler.clone())
        .route("/debug/response", get(response::get))
        .route("/debug/{*id}", handler.clone())
        // Alloy's URLs for modules and remote configurations.
        .route("/clustering/", handler.clone())
        .route("/graph/{*module}", handler.clone())
        .route("/remotecfg", handler.clone())
        .route("/remotecfg/{*page}", handler.clone())
        .route("/cluster", handler)
        .route(&format!("/ui/{}.css", *ASSETS), asset("text/css; charset=utf-8", STYLE))
        .route(&format!("/ui/{}.js", *ASSETS), asset("text/javascript; charset=utf-8", SCRIPT))
}

/// Returns the handler for all pages. It also serves the prefix with a trailing slash.
pub(super) fn page_handler(base: &str) -> MethodRouter<Api> {
    let base: Arc<str> = base.into();
    get(move |State(api): State<Api>, caller: Caller, OriginalUri(uri): OriginalUri, headers: HeaderMap| {
        serve_page(api, caller, base.clone(), uri, headers, Bytes::new())
    })
}

/// Returns the handler for pages whose form is posted. Such a request changes nothing.
fn form_handler(base: &str) -> MethodRouter<Api> {
    let base: Arc<str> = base.into();
    post(
        move |State(api): State<Api>,
              caller: Caller,
              OriginalUri(uri): OriginalUri,
              headers: HeaderMap,
              form: Bytes| { serve_page(api, caller, base.clone(), uri, headers, form) },
    )
}

/// Returns the redirect target for one of Alloy's paths.
fn redirect_target(path: &str) -> Option<String> {
    let (first, rest) =
        path.trim_start_matches('/').split_once('/').unwrap_or((path.trim_start_matches('/'), ""));
    match (first, rest) {
        ("cluster", _) => Some("/clustering".to_owned()),
        ("remotecfg", rest) => match rest.strip_prefix("component/") {
            Some(id) => Some(format!("/component/remotecfg/{id}")),
            None => Some(query("/graph", [("module", "remotecfg")])),
        },
        ("graph", module) if !module.is_empty() => {
            Some(query("/graph", [("module", &*percent_decode(module))]))
        }
        _ => None,
    }
}

/// Serves a page. Rendering runs off the control runtime.
async fn serve_page(
    api: Api,
    caller: Caller,
    base: Arc<str>,
    uri: Uri,
    headers: HeaderMap,
    form: Bytes,
) -> Response {
    let request = PageRequest { caller, ..PageRequest::new(&uri, &base) };
    let mut request = request.at_host(&uri, request_host(&headers, &uri));
    if !form.is_empty() {
        request.query = parse_parameters(&form);
    }

    if let Some(to) = redirect_target(&request.path) {
        return (StatusCode::FOUND, [(LOCATION, format!("{base}{to}"))]).into_response();
    }
    let accept = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let (is_html, is_live) = (accept.contains("text/html"), accept.contains("text/event-stream"));

    let wants_items = if is_live { !request.get("rows").is_empty() } else { !is_html };
    if let Some(id) = request.path.strip_prefix("/debug/").filter(|_| wants_items) {
        return debug::stream(&api, id, &request, is_live);
    }
    if is_live {
        return live::stream(api, request);
    }

    let data = api.data_runtime.clone();
    let response = async move {
        let peer_timeout = if is_html || request.path == "/" { PAGE_PEER_TIMEOUT } else { api.peer_timeout };
        let (status, page) = page(&api, &request, peer_timeout).await;

        if is_html {
            respond(status, "text/html; charset=utf-8", frame::render(&api, &request, &page), &headers)
        } else {
            respond(status, "text/plain; charset=utf-8", text::render(&page), &headers)
        }
    };
    respond_on_data_runtime(&data, response).await
}

/// Compresses a rendered page, and adds its headers.
fn respond(status: StatusCode, kind: &'static str, body: String, request_headers: &HeaderMap) -> Response {
    let headers = [
        (CONTENT_TYPE, kind),
        (CONTENT_SECURITY_POLICY, CSP),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
        (VARY, "Accept, Accept-Encoding"),
    ];
    let (encoding, body) = compression::compress(body, request_headers);
    (status, headers, encoding, body).into_response()
}

/// Builds the page for a path.
///
/// `peer_timeout` is the timeout for peer requests, unless those of the page are slow.
async fn page(api: &Api, request: &PageRequest, peer_timeout: Duration) -> (StatusCode, Page) {
    let peer_timeout = if request.has_slow_peer_requests() { api.peer_timeout } else { peer_timeout };
    let api = &api.with_peer_timeout(peer_timeout);
    let (first, rest) = request.path[1..].split_once('/').unwrap_or((&request.path[1..], ""));
    let page = match (first, rest) {
        ("", _) => Some(overview::page(api, request).await),
        ("component", id) => component::page(api, id, request).await,
        ("targets", "") => Some(targets::page(api, request).await),
        ("target", location) => target::page(api, location, request).await,
        ("logs", "") => Some(log_sources::page(api, request).await),
        ("explain", "") => Some(explain::page(api, request).await),
        ("cardinality", "") => Some(cardinality::page(api, request).await),
        ("clustering", "") => Some(cluster::page(api, request).await),
        ("history", "") => Some(history::page(api).await),
        ("config", "") => configuration::page(api, request).await,
        ("graph", "") => Some(graph::page(api, request).await),
        ("debug", id) => debug::page(api, id, request),
        ("relabel", id) => playground::page(api, id, request).await,
        ("reference", name) => reference::page(api, name, request),
        _ => None,
    };

    let Some(mut page) = page else { return (StatusCode::NOT_FOUND, not_found_page()) };
    truncation::truncate_parts(&mut page.parts);
    (StatusCode::OK, page)
}

/// The page for a missing or removed resource.
fn not_found_page() -> Page {
    let explanation = "The component may have been removed, or the target may no longer exist. ";
    let details = vec![vec![Inline::Text(explanation.to_owned()), link("/", "Back to the overview")]];
    let summary = Part::Summary { title: "Page not found".to_owned(), details };
    Page { title: "Not found".to_owned(), parts: vec![summary] }
}

/// Converts unresponsive nodes to page notes.
fn partial_data_notes(missing: impl IntoIterator<Item = impl std::fmt::Display>) -> Vec<String> {
    missing
        .into_iter()
        .map(|node| format!("{node}. Lists and totals on this page exclude this node."))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::page::Column;
    use super::*;

    #[test]
    fn with_changes_one_parameter_and_keeps_the_rest() {
        let request = PageRequest::new(&"/x/targets?q=a%26b&job=&page=3".parse().unwrap(), "/x");
        assert_eq!((&*request.path, request.get("q"), request.get("job")), ("/targets", "a&b", ""));
        assert_eq!(request.with("page", "4"), "/targets?q=a%26b&page=4");
        assert_eq!(request.with("job", "x"), "/targets?q=a%26b&job=x", "changing a filter resets the page");
        assert_eq!(percent_decode("/gr%C3%B6%C3%9Fe%2"), "/größe%2");
        assert_eq!(PageRequest::new(&"/x".parse().unwrap(), "/x").path, "/");
    }

    #[test]
    fn alloy_paths_are_redirected() {
        for (alloy_path, expected) in [
            ("/graph/m.self.a", "/graph?module=m.self.a"),
            ("/cluster", "/clustering"),
            ("/remotecfg", "/graph?module=remotecfg"),
            ("/remotecfg/component/loki.echo.a", "/component/remotecfg/loki.echo.a"),
        ] {
            assert_eq!(redirect_target(alloy_path).as_deref(), Some(expected));
        }
        assert_eq!(
            (redirect_target("/graph"), redirect_target("/debug/loki.echo.a"), redirect_target("/")),
            (None, None, None)
        );
    }

    #[test]
    fn curl_command_is_shell_safe() {
        let render = |uri: &str, host: &str| {
            let uri = uri.parse().unwrap();
            PageRequest::new(&uri, "").at_host(&uri, host).curl_command
        };
        assert_eq!(render("/targets?q=a'b", "h:1"), "curl 'http://h:1/targets?q=a%27b'");
        assert_eq!(render("https://h:1/", "h:1"), "curl 'https://h:1/'");
        assert_eq!(render("/", "a';id;'"), "curl 'http://127.0.0.1:12345/'");
    }

    #[tokio::test]
    async fn untrusted_text_is_escaped() {
        let untrusted = "<script>alert('x')</script>\u{1b}[2J\nline";
        let table = page::Table {
            id: "t",
            columns: vec![Column::text("Name"), Column::numeric("Count")],
            rows: vec![vec![vec![Inline::Code(untrusted.to_owned())], page::text("7")]],
            ..page::Table::default()
        };
        let response = Part::Summary { title: untrusted.to_owned(), details: Vec::new() };
        let page = Page { title: untrusted.to_owned(), parts: vec![response, Part::Table(table)] };
        let mut api = crate::testing::TestNode::start("").await.api;
        api.state.name = untrusted.into();
        let request = PageRequest::new(&"/x".parse().unwrap(), "/x");
        let html = frame::render(&api, &PageRequest { curl_command: untrusted.to_owned(), ..request }, &page);
        assert!(!html.contains("<script>") && html.contains("&lt;script&gt;alert(&#x27;x&#x27;)"), "{html}");
        assert!(
            html.contains("<td class=\"n\" data-l=\"count\">7") && html.contains("href=\"/x/targets\""),
            "{html}"
        );
        let text = text::render(&page);
        assert!(text.lines().count() == 3 && !text.lines().last().unwrap().contains('\u{1b}'), "{text:?}");
    }
}
