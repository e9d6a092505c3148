//! The servers and files from which the nodes get a scrape job, or the version number in its path.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::Response;
use prost::Message as _;
use proto::collector::GetConfigResponse;
use serde_json::json;
use testkit::server::{Server, build_response};

/// The credential in the configurations, which no response may contain.
pub const PASSWORD: &str = "hunter2";
const POLLING: &str = "poll_frequency = \"3s\"\npoll_timeout = \"2500ms\"";
/// The instance of the module's definition.
const INSTANCE: &str = "team.all \"x\" { }\n";
/// The definition of an outer module, which uses that of the inner one.
const OUTER_DEFINITION: &str = "declare \"all\" {\ninner.all \"x\" { }\n}\n";

/// The block that provides the content. In nested rows, the inner block has the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    RemoteConfig,
    Http,
    Git,
    File,
    /// `import.string` with the content of a `remote.http`.
    String,
    FileInGit,
    HttpInHttp,
    HttpInRemoteConfig,
    HttpSecret,
    S3,
    Vault,
    KubernetesSecret,
    ConfigMap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The server responds with 503, or the file or the repository is gone.
    Unreachable,
    /// The module has a typo, or the secret is not JSON.
    Invalid,
}

/// What a source provides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Version(u32),
    Empty,
    Faulty(Fault),
}

impl Row {
    /// Whether the last valid content is stored.
    pub fn is_cached(self) -> bool {
        !self.is_secret() && !matches!(self, Self::File | Self::String)
    }

    fn is_secret(self) -> bool {
        matches!(self, Self::HttpSecret | Self::S3 | Self::Vault | Self::KubernetesSecret | Self::ConfigMap)
    }

    /// Returns a part of the error that a waiting node must report.
    pub fn cause(self, fault: Fault) -> &'static str {
        match fault {
            Fault::Unreachable if matches!(self, Self::Git | Self::FileInGit) => "polling failed",
            Fault::Unreachable => "503",
            Fault::Invalid if self.is_secret() => "is not valid JSON",
            Fault::Invalid => "scrape_timout",
        }
    }
}

/// Returns a job that scrapes `/NODE/VERSION`. `version` is an expression.
pub fn job(target: SocketAddr, version: &str) -> String {
    format!(
        r#"prometheus.scrape "job" {{
            targets         = [{{__address__ = "{target}"}}]
            metrics_path    = string.format("/%s/%v", sys.env("NODE"), {version})
            scrape_interval = "1s"
            scrape_timeout  = "1s"
            forward_to      = []
        }}
        "#
    )
}

/// The content in each of its forms.
#[derive(Clone, Copy)]
struct Documents {
    row: Row,
    content: Content,
    target: SocketAddr,
}

impl Documents {
    fn pipeline(self) -> String {
        match self.content {
            Content::Version(version) => job(self.target, &version.to_string()),
            Content::Empty => String::new(),
            Content::Faulty(_) => job(self.target, "9").replace("scrape_timeout", "scrape_timout"),
        }
    }

    fn module(self) -> String {
        format!("declare \"all\" {{\n{}}}\n", self.pipeline())
    }

    /// Returns the secret as text and in Base64.
    fn secret(self) -> (&'static str, &'static str) {
        match self.content {
            Content::Version(1) => ("1", "MQ=="),
            Content::Version(_) => ("2", "Mg=="),
            _ => ("{", "ew=="),
        }
    }

    fn respond(self, host: &str, path: &str) -> Response<Bytes> {
        let import = |label: &str| {
            format!("import.http {label:?} {{\nurl = \"http://{host}/module\"\n{POLLING}\n}}\n")
        };
        let remote_config = |content: String| {
            let response = GetConfigResponse { content, ..GetConfigResponse::default() };
            build_response(
                200,
                if path.ends_with("/GetConfig") { response.encode_to_vec() } else { Vec::new() },
            )
        };
        let object = |kind: &str, value: &str| {
            let metadata = json!({"name": "x", "namespace": "a"});
            json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "data": {"version": value}})
                .to_string()
        };
        let (secret, encoded) = self.secret();

        let body = match self.row {
            Row::HttpInRemoteConfig if path != "/module" => return remote_config(import("team") + INSTANCE),
            Row::HttpInHttp if path != "/module" => import("inner") + OUTER_DEFINITION,
            _ if self.content == Content::Faulty(Fault::Unreachable) => return build_response(503, ""),
            Row::RemoteConfig => return remote_config(self.pipeline()),
            Row::HttpSecret | Row::S3 => secret.to_owned(),
            Row::Vault => json!({"data": {"data": {"version": secret}}}).to_string(),
            Row::KubernetesSecret => object("Secret", encoded),
            Row::ConfigMap => object("ConfigMap", secret),
            _ => self.module(),
        };
        build_response(200, body)
    }
}

/// The server or the files of one row.
pub struct Source {
    documents: Arc<Mutex<Documents>>,
    server: Server,
    /// The directory of the module's file, which is also the Git repository.
    repository: PathBuf,
}

impl Source {
    /// Starts a source that provides version 1.
    pub async fn start(row: Row, dir: &Path, target: SocketAddr) -> Self {
        let documents = Arc::new(Mutex::new(Documents { row, content: Content::Version(1), target }));
        let served = documents.clone();
        let server = Server::start(move |request| {
            let host = request.headers().get("host").and_then(|host| host.to_str().ok()).unwrap_or_default();
            served.lock().unwrap().respond(host, request.uri().path())
        });

        let source = Self { documents, server: server.await, repository: dir.join("repository") };
        std::fs::create_dir(&source.repository).unwrap();
        let import = "import.file \"inner\" { filename = file.path_join(module_path, \"module.alloy\") }\n";
        std::fs::write(source.repository.join("outer.alloy"), import.to_owned() + OUTER_DEFINITION).unwrap();

        source.set(Content::Version(1));
        source
    }

    pub fn set(&self, content: Content) {
        let documents = {
            let mut documents = self.documents.lock().unwrap();
            documents.content = content;
            *documents
        };

        let hidden = self.repository.with_extension("hidden");
        if content == Content::Faulty(Fault::Unreachable) {
            return std::fs::rename(&self.repository, hidden).unwrap();
        }

        // The nodes must see neither a partial file nor the previous content.
        let directory = if hidden.exists() { &hidden } else { &self.repository };
        std::fs::write(directory.join("next"), documents.module()).unwrap();
        std::fs::rename(directory.join("next"), directory.join("module.alloy")).unwrap();
        if matches!(documents.row, Row::Git | Row::FileInGit) {
            commit(directory);
        }
        std::fs::rename(directory, &self.repository).unwrap();
    }

    /// Returns the configuration of the nodes.
    pub fn config(&self) -> String {
        let Documents { row, target, .. } = *self.documents.lock().unwrap();
        let (url, repository) = (self.server.url(""), self.repository.display());

        let import_http = |path: &str| {
            format!(
                "import.http \"team\" {{\nurl = \"{url}/{path}?token={PASSWORD}\"\n{POLLING}\n}}\n{INSTANCE}"
            )
        };
        let import_git = |path: &str| {
            let settings = format!("repository = \"{repository}\"\npath = {path:?}\npull_frequency = \"2s\"");
            format!("import.git \"team\" {{\n{settings}\n}}\n{INSTANCE}")
        };
        let secret = |name: &str, settings: &str, export: &str| {
            let version = format!("encoding.from_json(convert.nonsensitive({name}.x.{export}))");
            format!("{name} \"x\" {{\n{settings}\n}}\n{}", job(target, &version))
        };
        let page = format!("url = \"{url}/module?token={PASSWORD}\"\n{POLLING}");
        let object = format!("namespace = \"a\"\nname = \"x\"\n{POLLING}\nclient {{ api_server = {url:?} }}");

        match row {
            Row::RemoteConfig | Row::HttpInRemoteConfig => {
                format!(
                    "remotecfg {{\nurl = {url:?}\npoll_frequency = \"10s\"\nbearer_token = {PASSWORD:?}\n}}\n"
                )
            }
            Row::Http => import_http("module"),
            Row::HttpInHttp => import_http("outer"),
            Row::Git => import_git("module.alloy"),
            Row::FileInGit => import_git("outer.alloy"),
            Row::File => {
                let settings = format!("filename = \"{repository}/module.alloy\"\npoll_frequency = \"1s\"");
                format!("import.file \"team\" {{\n{settings}\n}}\n{INSTANCE}")
            }
            Row::String => {
                let import = "import.string \"team\" { content = remote.http.x.content }";
                format!("remote.http \"x\" {{\n{page}\n}}\n{import}\n{INSTANCE}")
            }
            Row::HttpSecret => secret("remote.http", &format!("{page}\nis_secret = true"), "content"),
            Row::S3 => {
                let client =
                    format!("endpoint = {url:?}\nregion = \"r\"\nkey = \"k\"\nsecret = {PASSWORD:?}");
                let settings = "path = \"s3://bucket/x\"\npoll_frequency = \"31s\"\nis_secret = true";
                secret("remote.s3", &format!("{settings}\nclient {{\n{client}\n}}"), "content")
            }
            Row::Vault => {
                let settings = format!("server = {url:?}\npath = \"kv/x\"\nreread_frequency = \"2s\"");
                let blocks =
                    format!("client_options {{ max_retries = 0 }}\nauth.token {{ token = {PASSWORD:?} }}");
                secret("remote.vault", &format!("{settings}\n{blocks}"), "data.version")
            }
            Row::KubernetesSecret => secret("remote.kubernetes.secret", &object, "data.version"),
            Row::ConfigMap => secret("remote.kubernetes.configmap", &object, "data.version"),
        }
    }
}

fn commit(repository: &Path) {
    for arguments in [&["init", "-b", "main"][..], &["add", "."], &["commit", "-m", "change"]] {
        let mut git = Command::new("git");
        git.current_dir(repository).args(["-c", "user.name=a", "-c", "user.email=a@example.org"]);

        let output = git.args(arguments).output().expect("git is missing; run `apt-get install git`");
        assert!(output.status.success(), "{output:?}");
    }
}
