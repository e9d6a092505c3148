//! Parses connection strings, as a URL or as `host=… user=…`, with the parameters of the Go driver
//! (<https://pkg.go.dev/github.com/lib/pq#hdr-Connection_String_Parameters>).

use std::collections::BTreeMap;
use std::path::PathBuf;

use component::ClassifiedError;
use net::{TlsConfig, TlsVersion};
use url::Url;

#[derive(Clone, Debug, PartialEq)]
pub struct DataSource(BTreeMap<String, String>);

/// Whether a connection uses TLS.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SslMode {
    Never,
    /// Use TLS if the server supports it.
    Preferred,
    Always,
}

const FORMAT_HINT: &str = "use postgresql://user:password@host:5432/database, and escape the user and password: %40 for @, %3A \
     for :, %2F for /, %25 for %";

impl DataSource {
    /// Parses a connection string. Errors do not quote it, because it contains a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let source = if text.starts_with("postgres://") || text.starts_with("postgresql://") {
            Self(parse_url(text)?)
        } else {
            Self(
                parse_pairs(text)
                    .ok_or_else(|| format!("data_source_names: invalid connection string; {FORMAT_HINT}"))?,
            )
        };
        source.check()?;
        Ok(source)
    }

    fn check(&self) -> Result<(), String> {
        let ports: Vec<&str> = self.get("port").unwrap_or_default().split(',').collect();
        if ports.iter().any(|port| !port.is_empty() && port.parse::<u16>().is_err()) {
            return Err(format!("data_source_names: the port is not a valid number; {FORMAT_HINT}"));
        }
        if ports.len() > 1 && self.get("host").is_some_and(|hosts| hosts.split(',').count() != ports.len()) {
            return Err("data_source_names: set either one port or one port for each host".to_owned());
        }
        self.min_tls_version()?;
        self.ssl_mode().map(drop)
    }

    /// Returns one source for each entry of the comma-separated host list. A single port applies to all.
    pub fn split_hosts(&self) -> Vec<Self> {
        let ports = self.get("port").unwrap_or_default().split(',').cycle();
        let mut sources = Vec::new();
        for (host, port) in self.host().split(',').zip(ports) {
            let mut source = self.clone();
            source.0.insert("host".to_owned(), host.to_owned());
            source.0.insert("port".to_owned(), port.to_owned());
            sources.push(source);
        }
        sources
    }

    /// Fills in missing parameters from the section that `service` names in the first file that has it
    /// (<https://www.postgresql.org/docs/current/libpq-pgservice.html>).
    pub fn with_service(mut self, files: &[PathBuf]) -> Result<Self, ClassifiedError> {
        let Some(service) = self.0.remove("service").filter(|name| !name.is_empty()) else { return Ok(self) };
        for path in files {
            let content = match std::fs::read(path) {
                Ok(content) => content,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                Err(error) => {
                    return Err(net::classified(error)
                        .context(format_args!("data_source_names: failed to read {}", path.display())));
                }
            };
            if let Some(mut parameters) = parse_service(&String::from_utf8_lossy(&content), &service) {
                parameters.append(&mut self.0);
                let source = Self(parameters);
                source.check()?;
                return Ok(source);
            }
        }
        Err(format!("data_source_names: service {service:?} is not defined in {files:?}").into())
    }

    /// Fills in missing parameters from the libpq environment variables
    /// (<https://www.postgresql.org/docs/current/libpq-envars.html>). The result is used only for connecting;
    /// labels use the configured values.
    pub fn with_env_defaults(&self) -> Self {
        let mut source = self.clone();
        for (name, variable) in [
            ("host", "PGHOST"),
            ("port", "PGPORT"),
            ("user", "PGUSER"),
            ("password", "PGPASSWORD"),
            ("passfile", "PGPASSFILE"),
            ("dbname", "PGDATABASE"),
            ("sslmode", "PGSSLMODE"),
            ("sslrootcert", "PGSSLROOTCERT"),
            ("sslcert", "PGSSLCERT"),
            ("sslkey", "PGSSLKEY"),
            ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
            ("connect_timeout", "PGCONNECT_TIMEOUT"),
        ] {
            if self.get(name).is_none()
                && let Ok(value) = std::env::var(variable)
            {
                source.0.insert(name.to_owned(), value);
            }
        }
        source
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub fn host(&self) -> &str {
        self.get("host").unwrap_or("localhost")
    }

    pub fn user(&self) -> String {
        match self.get("user") {
            Some(user) => user.to_owned(),
            None => std::env::var("USER").unwrap_or_else(|_| "postgres".to_owned()),
        }
    }

    pub fn port(&self) -> u16 {
        self.get("port").and_then(|port| port.parse().ok()).unwrap_or(5432)
    }

    /// Returns `HOST:PORT`, the value of the `server` label.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host(), self.get("port").unwrap_or("5432"))
    }

    /// Returns the `instance` label, in the format that existing dashboards expect.
    pub fn instance(&self) -> String {
        let port = match (self.get("host"), self.get("port")) {
            (_, Some(port)) => format!(":{port}"),
            (None, None) => ":5432".to_owned(),
            (Some(_), None) => String::new(),
        };
        format!("postgresql://{}{port}/{}", self.host(), self.get("dbname").unwrap_or_default())
    }

    pub fn with_database(&self, name: &str) -> Self {
        let mut source = self.clone();
        source.0.insert("dbname".to_owned(), name.to_owned());
        source
    }

    /// Returns the TLS mode. As in the Go driver, the default is `require`.
    pub fn ssl_mode(&self) -> Result<SslMode, String> {
        match self.get("sslmode").unwrap_or("require") {
            "disable" => Ok(SslMode::Never),
            "allow" | "prefer" => Ok(SslMode::Preferred),
            "require" | "verify-ca" | "verify-full" => Ok(SslMode::Always),
            _ => Err("data_source_names: sslmode must be disable, prefer, require, verify-ca or verify-full"
                .to_owned()),
        }
    }

    /// Returns whether the server's certificate must match the hostname.
    pub fn verifies_hostname(&self) -> bool {
        // Anyone can get a certificate from a public CA, so only the hostname identifies the server.
        self.get("sslmode") == Some("verify-full") || self.get("sslrootcert") == Some("system")
    }

    fn min_tls_version(&self) -> Result<Option<TlsVersion>, String> {
        match self.get("ssl_min_protocol_version") {
            // Versions before 1.2 are never used.
            None | Some("TLSv1" | "TLSv1.0" | "TLSv1.1" | "TLSv1.2") => Ok(None),
            Some("TLSv1.3") => Ok(Some(TlsVersion::Tls13)),
            Some(_) => {
                Err("data_source_names: ssl_min_protocol_version must be TLSv1.0 to TLSv1.3".to_owned())
            }
        }
    }

    pub fn tls(&self) -> TlsConfig {
        let file = |name| self.get(name).unwrap_or_default().to_owned();
        let verifies = matches!(self.get("sslmode"), Some("verify-ca" | "verify-full"))
            || self.get("sslrootcert").is_some();
        TlsConfig {
            ca_file: if self.get("sslrootcert") == Some("system") {
                String::new()
            } else {
                file("sslrootcert")
            },
            min_version: self.min_tls_version().unwrap_or_default(),
            cert_file: file("sslcert"),
            key_file: file("sslkey"),
            insecure_skip_verify: !verifies,
            ..TlsConfig::default()
        }
    }

    /// Iterates over the parameters that are session settings for the server.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        const CLIENT_PARAMETERS: &[&str] = &[
            "host",
            "port",
            "user",
            "password",
            "passfile",
            "dbname",
            "sslmode",
            "sslrootcert",
            "sslcert",
            "sslkey",
            "sslsni",
            "sslinline",
            "sslnegotiation",
            "ssl_min_protocol_version",
            "ssl_max_protocol_version",
            "connect_timeout",
            "application_name",
            "fallback_application_name",
            "binary_parameters",
            "target_session_attrs",
            "load_balance_hosts",
            "options",
        ];
        self.0
            .iter()
            .map(|(name, value)| (&**name, &**value))
            .filter(|(name, _)| !CLIENT_PARAMETERS.contains(name))
    }
}

/// Returns the user's and the system's connection service files, in order of precedence.
pub fn service_files() -> Vec<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let user =
        variable("PGSERVICEFILE").or_else(|| std::env::home_dir().map(|home| home.join(".pg_service.conf")));
    let system = variable("PGSYSCONFDIR").map(|directory| directory.join("pg_service.conf"));
    user.into_iter().chain(system).collect()
}

/// Returns the parameters in the section `[service]` of a connection service file.
fn parse_service(content: &str, service: &str) -> Option<BTreeMap<String, String>> {
    let header = format!("[{service}]");
    let mut lines = content.lines().map(str::trim).filter(|line| !line.starts_with('#'));
    lines.find(|line| *line == header)?;
    let pairs = lines.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once('='));
    Some(pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect())
}

fn parse_url(text: &str) -> Result<BTreeMap<String, String>, String> {
    // The URL parser rejects a list of hosts, and a user without a host, so the hosts are parsed separately.
    let (scheme, rest) = text.split_once("://").unwrap_or_default();
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (login, addresses) = authority.split_at(authority.rfind('@').map_or(0, |index| index + 1));
    let (hosts, ports): (Vec<&str>, Vec<&str>) = addresses.split(',').map(split_host_and_port).unzip();
    let url = Url::parse(&format!("{scheme}://{login}placeholder{tail}"))
        .map_err(|error| format!("data_source_names: {error}; {FORMAT_HINT}"))?;
    let decoded = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut parameters: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
    let port = ports.iter().any(|port| !port.is_empty()).then(|| ports.join(","));
    for (name, value) in [
        ("host", Some(decoded(&hosts.join(",")))),
        ("port", port),
        ("user", Some(decoded(url.username()))),
        ("password", url.password().map(decoded)),
        ("dbname", Some(decoded(url.path().trim_start_matches('/')))),
    ] {
        if let Some(value) = value.filter(|value| !value.is_empty()) {
            parameters.insert(name.to_owned(), value);
        }
    }
    Ok(parameters)
}

/// Splits `host:port` or `[address]:port`. Both parts are optional.
fn split_host_and_port(address: &str) -> (&str, &str) {
    match address.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, port)) => (host, port.strip_prefix(':').unwrap_or(port)),
        None => address.split_once(':').unwrap_or((address, "")),
    }
}

/// Parses `key=value` pairs such as `host=db password='a b\'c'`.
fn parse_pairs(text: &str) -> Option<BTreeMap<String, String>> {
    let mut pairs = BTreeMap::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (name, value_text) = rest.split_once('=')?;
        let value_text = value_text.trim_start();
        let is_quoted = value_text.starts_with('\'');
        let (mut value, mut is_escaped, mut end) = (String::new(), false, value_text.len());
        for (index, character) in value_text.char_indices().skip(usize::from(is_quoted)) {
            match character {
                _ if is_escaped => {
                    value.push(character);
                    is_escaped = false;
                }
                '\\' => is_escaped = true,
                '\'' if is_quoted => {
                    end = index + 1;
                    break;
                }
                character if character.is_whitespace() && !is_quoted => {
                    end = index;
                    break;
                }
                _ => value.push(character),
            }
        }
        pairs.insert(name.trim().to_owned(), value);
        rest = value_text[end..].trim_start();
    }
    (!pairs.is_empty()).then_some(pairs)
}
