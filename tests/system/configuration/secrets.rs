//! A distinct secret for each origin and use reaches its server, and appears in no output.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::Request;
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::StreamExt as _;
use harness::{Collector, TIMEOUT, get, wait_until};
use http_body_util::BodyExt as _;

/// The start of every secret. They look like ordinary words, so that only their flow identifies them.
const MARK: &str = "zqx";
/// How a document in Base64 starts if its secret is the first field.
const ENCODED_MARK: &str = "eyJ2IjoienF4";

const ORIGINS: [&str; 7] = ["env", "file", "encoded", "remote", "export", "argument", "item"];

/// The uses. `VALUE` is an expression for the secret, `WHOLE` for a URL that contains it.
const USES: [(&str, &str); 12] = [
    ("bearer", "discovery.http NAME {\nurl = \"SERVER/list\"\nbearer_token = VALUE\n}"),
    ("poll", r#"remote.http NAME { url = string.format("SERVER/in/%s/page", VALUE) }"#),
    ("header", "remote.http NAME {\nurl = \"SERVER/page\"\nheaders = {\"X-Team\" = \"Id \" + VALUE}\n}"),
    ("json", r#"discovery.nomad NAME { server = "SERVER/" + VALUE }"#),
    ("list", r#"discovery.http NAME { url = "SERVER/reject?code=" + VALUE }"#),
    ("whole", "prometheus.remote_write NAME {\nendpoint { url = WHOLE }\n}\nSCRAPE(prometheus.remote_write)"),
    ("logs", "loki.write NAME {\nendpoint { url = \"SERVER/reject/\" + VALUE + \"/push\" }\n}\nTAIL"),
    (
        "otlp",
        "otelcol.exporter.otlphttp NAME {\nclient { endpoint = \"SERVER/busy/\" + VALUE }\n}\n\
         otelcol.receiver.prometheus NAME {\noutput { metrics = [otelcol.exporter.otlphttp.LABEL.input] }\n}\n\
         SCRAPE(otelcol.receiver.prometheus)",
    ),
    (
        "param",
        "prometheus.scrape NAME {\nSETTINGS\ntargets = [TARGET]\nforward_to = []\n\
         params = {auth = [VALUE], module = [\"ordinary\"]}\n}",
    ),
    (
        "path",
        "prometheus.scrape NAME {\nSETTINGS\ntargets = [TARGET]\nforward_to = []\n\
         metrics_path = \"/reject/\" + VALUE\n}",
    ),
    (
        "rule",
        "discovery.relabel NAME {\ntargets = [TARGET]\nrule {\ntarget_label = \"__param_code\"\n\
         replacement = VALUE\n}\n}\n\
         prometheus.scrape NAME {\nSETTINGS\ntargets = discovery.relabel.LABEL.output\nforward_to = []\n}",
    ),
    (
        "profile",
        "pyroscope.scrape NAME {\nscrape_interval = \"3s\"\n\
         targets = [TARGET]\nforward_to = []\nparams = {auth = [VALUE]}\n}",
    ),
];

/// The sources of the router.
const ROUTERS: [&str; 2] = [
    include_str!("../../../crates/app/admin/src/lib.rs"),
    include_str!("../../../crates/app/admin/src/ui/mod.rs"),
];

/// The commands that neither evaluate this configuration nor contact its collector. `run` and `join` write the
/// log, and `compare` needs another agent.
const OTHER_COMMANDS: [&str; 11] =
    ["run", "join", "demo", "convert", "compare", "lsp", "loadtest", "completion", "man", "help", "test"];

/// A configuration, with the variables and the secrets that it needs.
#[derive(Default)]
struct Planted {
    config: String,
    variables: Vec<(String, String)>,
    secrets: Vec<String>,
}

impl Planted {
    fn new(dir: &Path, address: &str) -> Self {
        let mut planted = Self { config: "logging { level = \"debug\" }\n".to_owned(), ..Self::default() };
        std::fs::write(dir.join("lines.log"), "a line\n").unwrap();

        for origin in ORIGINS {
            for (usage, template) in USES {
                planted.add(dir, address, origin, usage, template);
            }
        }
        planted
    }

    fn add(&mut self, dir: &Path, address: &str, origin: &str, usage: &str, template: &str) {
        let label = format!("{origin}_{usage}");
        let secret = format!("{MARK}{}{}", &origin[..3], &usage[..4]);
        let is_whole = template.contains("WHOLE");
        let text = if is_whole { format!("http://{address}/deny/{secret}") } else { secret.clone() };
        self.secrets.push(secret);

        let source = self.add_origin(dir, address, origin, &label, &text);
        let value = match origin {
            "argument" => "argument.given.value",
            "item" => "item.given",
            _ => &source,
        };

        let scrape = |receiver: &str| {
            format!(
                "prometheus.scrape NAME {{\nSETTINGS\ntargets = [TARGET]\nforward_to = [{receiver}.LABEL.receiver]\n}}"
            )
        };
        let tail = format!(
            "loki.source.file NAME {{\ntargets = [{{__path__ = {:?}}}]\nforward_to = [loki.write.LABEL.receiver]\n}}",
            dir.join("lines.log")
        );
        let body = template
            .replace("SCRAPE(prometheus.remote_write)", &scrape("prometheus.remote_write"))
            .replace("SCRAPE(otelcol.receiver.prometheus)", &scrape("otelcol.receiver.prometheus"))
            .replace("TAIL", &tail)
            .replace("SETTINGS", "scrape_interval = \"2s\"\nscrape_timeout = \"2s\"")
            .replace("TARGET", &format!("{{__address__ = \"{address}\", service_name = \"app\"}}"))
            .replace("SERVER", &format!("http://{address}"))
            .replace("NAME", "\"LABEL\"")
            .replace("LABEL", &label)
            .replace("VALUE", value)
            .replace("WHOLE", value);

        self.config += &match origin {
            "argument" => format!(
                "declare \"{label}\" {{\nargument \"given\" {{ }}\n{body}\n}}\n{label} \"m\" {{ given = {source} }}\n"
            ),
            "item" => format!(
                "foreach \"{label}\" {{\ncollection = [{{given = {source}}}]\nvar = \"item\"\n\
                 enable_metrics = true\ntemplate {{\n{body}\n}}\n}}\n"
            ),
            _ => body + "\n",
        };
    }

    /// Provides `text` from an origin, and returns the expression that reads it.
    fn add_origin(&mut self, dir: &Path, address: &str, origin: &str, label: &str, text: &str) -> String {
        let path = dir.join(label);
        let content = match origin {
            "encoded" => STANDARD.encode(format!(r#"{{"v":"{text}"}}"#)),
            _ => format!("{text}\n"),
        };
        std::fs::write(&path, content).unwrap();
        self.variables.push((label.to_owned(), text.to_owned()));

        let file = format!("local.file \"{label}\" {{ filename = {path:?} }}\n");
        let content = format!("local.file.{label}.content");
        let (blocks, expression) = match origin {
            "env" => (String::new(), format!("sys.env(\"{label}\")")),
            "encoded" => (file, format!("encoding.from_json(encoding.from_base64({content})).v")),
            "remote" => (
                format!("remote.http \"{label}_store\" {{ url = \"http://{address}/store/{label}\" }}\n"),
                format!("remote.http.{label}_store.content"),
            ),
            "export" => (
                format!(
                    "declare \"{label}\" {{\nexport \"out\" {{ value = sys.env(\"{label}\") }}\n}}\n{label} \"m\" {{ }}\n"
                ),
                format!("{label}.m.out"),
            ),
            _ => (file, format!("string.trim_space({content})")),
        };
        self.config += &blocks;
        expression
    }
}

/// Starts a server whose errors quote the request. Returns its address, and the heads of its requests.
async fn start_server(dir: &Path) -> (String, Arc<Mutex<String>>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let requests = Arc::new(Mutex::new(String::new()));

    let (recorded, dir) = (requests.clone(), dir.to_owned());
    let respond = move |request: Request| {
        let uri = request.uri();
        *recorded.lock().unwrap() += &format!("{uri} {:?}\n", request.headers());

        std::future::ready(match uri.path().split('/').collect::<Vec<_>>()[1..] {
            ["store", name] => (StatusCode::OK, std::fs::read_to_string(dir.join(name)).unwrap()),
            ["reject" | "deny", ..] => (StatusCode::BAD_REQUEST, format!("no handler for {uri}")),
            ["busy", ..] => (StatusCode::SERVICE_UNAVAILABLE, format!("retry {uri} later")),
            _ => (StatusCode::OK, "requests_total 1\n".to_owned()),
        })
    };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(respond)).await });
    (address, requests)
}

/// Returns the status and body of a response, or the start of a stream.
async fn read(url: &str) -> (u16, Vec<u8>) {
    // Redirects lead to other routes of the list.
    let config = net::HttpClientConfig { follow_redirects: false, ..net::HttpClientConfig::default() };
    let client = net::Client::new(&config, net::ClientOptions::default()).unwrap();
    let request = http::Request::get(url).header("accept", "text/html").body(Bytes::new().into());
    let response = client.send(request.unwrap()).await.unwrap();
    let status = response.status().as_u16();

    let is_stream = url.contains("/debug/") && !url.contains("/debug/response") || url.contains("/web/graph");
    if !is_stream {
        return (status, net::read_body(response, 64 << 20).await.unwrap().to_vec());
    }

    let (mut body, mut bytes) = (response.into_body(), Vec::new());
    let deadline = tokio::time::Instant::now() + Duration::from_millis(300);
    while let Ok(Some(Ok(frame))) = tokio::time::timeout_at(deadline, body.frame()).await {
        bytes.extend(frame.into_data().unwrap_or_default());
    }
    (status, bytes)
}

/// Returns the paths of all routes, with the components and modules for their variable parts.
async fn route_paths(api: &str) -> BTreeSet<String> {
    let ids = component_ids(api).await;
    let patterns = ROUTERS.iter().flat_map(|source| source.split(".route(").skip(1));
    let patterns: Vec<&str> =
        patterns.filter_map(|call| call.trim_start().strip_prefix('"')?.split('"').next()).collect();
    assert!(patterns.len() > 50 && patterns.contains(&"/api/v1/targets"), "{patterns:?}");

    let mut paths = BTreeSet::new();
    for pattern in patterns {
        // The source does not show which routes are nested.
        let prefixes = if pattern.starts_with("/api/") { &[""][..] } else { &["", "/api/v0/web"] };
        let (start, variable) = pattern.split_once('{').unwrap_or((pattern, ""));
        let suffixes: &[&str] = match variable {
            "*path}" if start.contains("value") => {
                &["/arguments/targets", "/exports/content", "/exports/output"]
            }
            "*path}" => &["/components"],
            "*rest}" => &["/metrics"],
            _ => &[""],
        };

        for prefix in prefixes {
            if variable.is_empty() {
                paths.insert(format!("{prefix}{start}?duration=1&target=127.0.0.1"));
                continue;
            }
            let is_page = prefix.is_empty() && !pattern.starts_with("/api/");
            for id in ids.iter().filter(|id| !is_page || has_pages(id)) {
                paths.extend(suffixes.iter().map(|suffix| format!("{prefix}{start}{id}{suffix}")));
            }
        }
    }
    paths
}

/// Whether the pages of a component are searched. They are slow to produce and render the data of the API, so
/// two origins suffice.
fn has_pages(id: &str) -> bool {
    id.contains("encoded_") || id.contains("argument_")
}

/// Returns the IDs of all components and modules.
async fn component_ids(api: &str) -> Vec<String> {
    let (mut ids, mut lists) = (Vec::new(), vec!["components".to_owned()]);

    while let Some(list) = lists.pop() {
        let (_, body) = get(&format!("http://{api}/api/v0/web/{list}")).await;
        for component in serde_json::from_str::<Vec<serde_json::Value>>(&body).unwrap() {
            let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
            let id = format!("{}/{}", text(&component["moduleID"]), text(&component["localID"]));
            ids.push(id.trim_start_matches('/').to_owned());

            for module in component["createdModuleIDs"].as_array().into_iter().flatten().map(text) {
                lists.push(format!("modules/{module}/components"));
                ids.push(module);
            }
        }
    }
    ids
}

/// Requests the paths, and returns each with the text of its response. An archive yields its files.
async fn responses(api: &str, paths: &BTreeSet<String>) -> Vec<(String, String)> {
    let requests = paths.iter().map(async |path| (path, read(&format!("http://{api}{path}")).await));
    let responses: Vec<_> = futures_util::stream::iter(requests).buffer_unordered(8).collect().await;

    let mut outputs = Vec::new();
    for (path, (status, body)) in responses {
        assert!(![401, 403].contains(&status), "{path}: {}", String::from_utf8_lossy(&body));
        let Ok(mut zip) = zip::ZipArchive::new(std::io::Cursor::new(&body)) else {
            outputs.push((path.clone(), String::from_utf8_lossy(&body).into_owned()));
            continue;
        };

        for index in 0..zip.len() {
            let (mut file, mut text) = (zip.by_index(index).unwrap(), String::new());
            file.read_to_string(&mut text).unwrap();
            outputs.push((file.name().unwrap().into_owned(), text));
        }
    }
    outputs
}

/// Returns the links of the pages that lead to the details of a target or a rule.
fn detail_links(pages: &[(String, String)]) -> BTreeSet<String> {
    let links = pages.iter().flat_map(|(_, page)| page.split("href=\"").skip(1));
    let links = links.filter_map(|link| link.split(['"', '#']).next());
    let is_detail = |link: &&str| {
        ["/targets?pool", "/target/", "/debug/response", "/relabel/"].iter().any(|to| link.starts_with(to))
    };

    links.filter(is_detail).filter(|link| has_pages(link)).map(|link| link.replace("&amp;", "&")).collect()
}

/// Runs a command in `dir`, and returns all its output.
async fn run(dir: &Path, planted: &Planted, line: &str) -> String {
    let mut command = Collector::command();
    command.args(line.split(' ')).current_dir(dir).envs(planted.variables.clone());
    let output = command.output().await.unwrap();

    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!text.contains("For more information, try"), "{line}: {text}");
    text
}

async fn command_outputs(dir: &Path, planted: &Planted, api: &str) -> Vec<(String, String)> {
    // The error about the second endpoint quotes its URL.
    let endpoint = "endpoint {\nname = \"a\"\nurl = sys.env(\"env_whole\")\n}\n";
    std::fs::write(
        dir.join("bad.alloy"),
        format!("prometheus.remote_write \"a\" {{\n{endpoint}{endpoint}}}"),
    )
    .unwrap();
    std::fs::write(dir.join("queries.txt"), "up\n").unwrap();
    // A plan shows the URLs of the destinations and targets that change.
    let changed =
        planted.config.replace("/reject", "/moved").replace("/busy", "/moved").replace("{auth", "{code");
    std::fs::write(dir.join("changed.alloy"), changed).unwrap();

    let variables = planted.variables.iter().map(|(name, value)| format!(" --env={name}={value}"));
    let variables = String::from_iter(variables);
    let plan = format!("plan --stability.level=experimental --examples=100 changed.alloy{variables}");

    let reports = [
        "status",
        "explain 127.0.0.1 requests_total",
        "tap prometheus.scrape.env_param --duration=3s",
        "cardinality",
        "usage recommend --queries=queries.txt --observe=0",
        "cluster nodes",
        "cluster targets",
        "cluster explain 127.0.0.1",
        "cluster delivery",
        "cluster history",
        "cluster simulate --add=1",
        "queue dead-letters",
        "queue replay",
        &plan,
        "plan bad.alloy",
    ];
    let mut lines: Vec<String> = Vec::new();
    for report in reports {
        lines.extend(["", " --output=json"].map(|format| format!("{report} --server={api}{format}")));
    }
    lines.extend(["log-level", "ready", "reload"].map(|command| format!("{command} --server={api}")));
    lines.extend(
        ["list", "verify", "dead-letters"].map(|command| format!("queue {command} --storage.path=data")),
    );
    for file in ["config.alloy", "bad.alloy"] {
        let commands = ["validate --stability.level=experimental", "fmt", "rbac"];
        lines.extend(commands.map(|command| format!("{command} {file}")));
    }

    let help = run(dir, planted, "--help").await;
    let listed = help.split("\nOptions:").next().unwrap().lines().filter_map(|line| line.strip_prefix("  "));
    for name in listed.filter_map(|line| line.split(' ').next()).filter(|name| !name.is_empty()) {
        let is_run = lines.iter().any(|line| line.starts_with(name));
        assert!(is_run || OTHER_COMMANDS.contains(&name), "search the output of `{name}` for secrets");
    }

    let outputs = lines.iter().map(async |line| (line.clone(), run(dir, planted, line).await));
    futures_util::stream::iter(outputs).buffered(4).collect().await
}

#[tokio::test(flavor = "multi_thread")]
async fn no_output_contains_a_secret_of_any_origin_and_use() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (address, requests) = start_server(dir).await;
    let planted = Planted::new(dir, &address);
    assert_eq!(BTreeSet::from_iter(&planted.secrets).len(), ORIGINS.len() * USES.len());

    let collector =
        Collector::with(&planted.config).dir(dir).experimental().envs(planted.variables.clone()).spawn();
    let api = collector.address();

    wait_until("the server has received every secret", TIMEOUT, async || {
        assert!(collector.exit_status().is_none(), "{}", collector.log_tail());
        let requests = requests.lock().unwrap();
        planted.secrets.iter().all(|secret| requests.contains(secret))
    })
    .await;

    let mut outputs = responses(&api, &route_paths(&api).await).await;
    // A component links to its targets, which link to their details, which link to their responses.
    for _ in 0..3 {
        let mut links = detail_links(&outputs);
        outputs.iter().for_each(|(visited, _)| _ = links.remove(visited));
        outputs.extend(responses(&api, &links).await);
    }
    outputs.extend(command_outputs(dir, &planted, &api).await);
    collector.stop().await;
    outputs.push(("log".to_owned(), collector.log()));

    let leak = |(name, text): &(String, String)| {
        let start = text.find(MARK).or_else(|| text.find(ENCODED_MARK))?;
        let excerpt =
            text.floor_char_boundary(start.saturating_sub(100))..text.floor_char_boundary(start + 30);
        Some(format!("{name}: {:?}", &text[excerpt]))
    };
    let leaks: Vec<String> = outputs.iter().filter_map(leak).collect();
    assert!(leaks.is_empty(), "{} outputs contain a secret:\n{}", leaks.len(), leaks.join("\n"));

    // The outputs have the URLs, with their hosts and their ordinary parts.
    for (name, expected) in [
        ("log", format!("http://{address}/reject/xxxxx/push")),
        ("/metrics", format!("url=\"http://{address}/xxxxx\"")),
        ("/api/v1/targets", "xxxxx&module=ordinary".to_owned()),
        ("/api/v1/targets", format!("http://{address}/metrics\"")),
        ("/target/", format!("http://{address}/reject/xxxxx")),
        ("/debug/response", "no handler for /reject/xxxxx".to_owned()),
        ("alloy-support-bundle/collector-component-details", format!("http://{address}/in/xxxxx/page")),
        ("cluster delivery", format!("http://{address}/busy/xxxxx")),
        ("plan", format!("http://{address}/moved/xxxxx")),
    ] {
        let has_text =
            outputs.iter().any(|(output, text)| output.starts_with(name) && text.contains(&expected));
        let named = outputs.iter().find(|(output, _)| output.starts_with(name));
        assert!(has_text, "{name} lacks {expected}: {:.3000}", named.map_or("", |(_, text)| text));
    }
}
