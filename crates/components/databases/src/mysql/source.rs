//! Parses data source names in the format of the Go driver
//! (<https://github.com/go-sql-driver/mysql#dsn-data-source-name>):
//! `[user[:password]@][net[(address)]]/database[?name=value&…]`.

use std::path::PathBuf;

use mysql_async::{Opts, OptsBuilder, SslOpts};
use net::Environment;

use super::Arguments;

/// Locations of the system's root certificates. The first file that exists is used.
const SYSTEM_ROOTS: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// Parameters that configure only the Go driver. Other parameters are session variables.
const GO_DRIVER_PARAMETERS: [&str; 24] = [
    "allowAllFiles",
    "allowCleartextPasswords",
    "allowFallbackToPlaintext",
    "allowNativePasswords",
    "allowOldPasswords",
    "charset",
    "checkConnLiveness",
    "clientFoundRows",
    "collation",
    "columnsWithAlias",
    "compress",
    "connectionAttributes",
    "interpolateParams",
    "loc",
    "maxAllowedPacket",
    "multiStatements",
    "parseTime",
    "readTimeout",
    "rejectReadOnly",
    "serverPubKey",
    "strict",
    "timeTruncate",
    "timeout",
    "writeTimeout",
];

#[derive(Clone, Debug, PartialEq)]
pub struct DataSource {
    user: String,
    password: String,
    /// `tcp`, `tcp4`, `tcp6` or `unix`.
    network: String,
    address: String,
    database: String,
    tls: TlsMode,
    allows_cleartext: bool,
    /// Statements to run at the start of each session.
    init_statements: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum TlsMode {
    None,
    Verified,
    Unverified,
    /// TLS without verification, or plaintext if the server does not support TLS.
    Preferred,
}

impl DataSource {
    /// Parses a connection string. Errors do not quote it, because it contains a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let invalid =
            |problem: &str| Err(format!("data_source_name {problem}; use user:password@tcp(host:3306)/"));
        let (text, parameters) = match text.rsplit_once('/') {
            Some((start, end)) => (start, end),
            None => return invalid("has no slash before the database"),
        };
        let (database, parameters) = parameters.split_once('?').unwrap_or((parameters, ""));
        let (login, location) = text.rsplit_once('@').unwrap_or(("", text));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (network, address) = match location.split_once('(') {
            Some((network, address)) => match address.strip_suffix(')') {
                Some(address) => (network, address),
                None => return invalid("has an address without a closing parenthesis"),
            },
            None => (location, ""),
        };
        let network = if network.is_empty() { "tcp" } else { network };
        let address = match (network, address) {
            ("tcp" | "tcp4", "") => "127.0.0.1:3306".to_owned(),
            ("tcp6", "") => "[::1]:3306".to_owned(),
            ("unix", _) if cfg!(windows) => {
                return invalid("uses a Unix socket, which is not available on Windows; use tcp");
            }
            ("unix", "") => "/tmp/mysql.sock".to_owned(),
            ("tcp" | "tcp4" | "tcp6", address) if !has_port(address) => format!("{address}:3306"),
            ("tcp" | "tcp4" | "tcp6" | "unix", address) => address.to_owned(),
            _ => return invalid("has a network other than tcp, tcp4, tcp6 or unix"),
        };
        let mut source = Self {
            user: user.to_owned(),
            password: password.to_owned(),
            network: network.to_owned(),
            address,
            database: percent_decode(database),
            tls: TlsMode::None,
            allows_cleartext: false,
            init_statements: Vec::new(),
        };
        for (name, value) in parameters.split('&').filter_map(|parameter| parameter.split_once('=')) {
            source.apply_parameter(name, &percent_decode(value))?;
        }
        Ok(source)
    }

    fn apply_parameter(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "tls" => {
                self.tls = match value {
                    "true" | "TRUE" | "1" => TlsMode::Verified,
                    "skip-verify" => TlsMode::Unverified,
                    "preferred" => TlsMode::Preferred,
                    "false" | "FALSE" | "0" => TlsMode::None,
                    _ => {
                        return Err(
                            "data_source_name: tls must be true, false, skip-verify or preferred".to_owned()
                        );
                    }
                }
            }
            "allowCleartextPasswords" => self.allows_cleartext = value == "true",
            name if GO_DRIVER_PARAMETERS.contains(&name) => {}
            name if name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_') => {
                self.init_statements.push(format!("SET {name}={value}"));
            }
            _ => return Err(format!("data_source_name: {name:?} is not a valid variable name")),
        }
        Ok(())
    }

    /// Returns this source without TLS, if it allows falling back to plaintext.
    pub fn plaintext_fallback(&self) -> Option<Self> {
        (self.tls == TlsMode::Preferred).then(|| Self { tls: TlsMode::None, ..self.clone() })
    }

    /// Returns the `instance` label, in the format that existing dashboards expect.
    pub fn instance(&self) -> String {
        format!("{}({})/{}", self.network, self.address, self.database)
    }

    /// Returns the hostname, or the path of the socket.
    pub fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(self.address.as_str(), |(host, _)| host.trim_matches(['[', ']']))
    }

    pub fn options(&self, arguments: &Arguments) -> Opts {
        let mut init_statements = self.init_statements.clone();
        if arguments.enable_lock_wait_timeout {
            init_statements.push(format!("SET lock_wait_timeout={}", arguments.lock_wait_timeout));
        }
        if arguments.log_slow_filter {
            init_statements.push("SET log_slow_filter='tmp_table_on_disk,filesort_on_disk'".to_owned());
        }
        let mut options = OptsBuilder::default()
            .user(Some(&self.user).filter(|user| !user.is_empty()))
            .pass(Some(&self.password).filter(|password| !password.is_empty()))
            .db_name(Some(&self.database).filter(|database| !database.is_empty()))
            .enable_cleartext_plugin(self.allows_cleartext)
            .prefer_socket(false)
            .setup(init_statements);
        if self.network == "unix" {
            return options.socket(Some(&self.address)).into();
        }
        let (host, port) = self.address.rsplit_once(':').unwrap_or((&self.address, "3306"));
        options =
            options.ip_or_hostname(host.trim_matches(['[', ']'])).tcp_port(port.parse().unwrap_or(3306));
        if self.tls != TlsMode::None {
            let skip_verify = self.tls != TlsMode::Verified;
            let roots = if skip_verify { Vec::new() } else { root_files(&Environment::from_process()) };
            let tls = SslOpts::default()
                .with_root_certs(roots.into_iter().map(Into::into).collect())
                .with_danger_accept_invalid_certs(skip_verify)
                .with_danger_skip_domain_validation(skip_verify);
            options = options.ssl_opts(tls);
        }
        options.into()
    }
}

/// Returns the files with trusted CAs: `SSL_CERT_FILE`, those in `SSL_CERT_DIR` and the system's bundle.
fn root_files(environment: &Environment) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = environment.get("SSL_CERT_FILE").map(PathBuf::from).into_iter().collect();
    let directories = environment.get("SSL_CERT_DIR").unwrap_or_default();
    for directory in std::env::split_paths(&directories) {
        if let Ok(entries) = std::fs::read_dir(directory) {
            files.extend(entries.flatten().map(|entry| entry.path()));
        }
    }
    // The driver fails the connection if any file is unreadable or has no certificate.
    files.retain(|path| {
        path.is_file()
            && std::fs::read(path)
                .is_ok_and(|pem| String::from_utf8_lossy(&pem).contains("-----BEGIN CERTIFICATE-----"))
    });
    files.extend(SYSTEM_ROOTS.into_iter().map(PathBuf::from).find(|path| path.exists()));
    files
}

fn has_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']'))
    })
}

fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roots_include_certificates_from_the_environment() {
        let directory = tempfile::tempdir().unwrap();
        let (file, certificates) = (directory.path().join("ca.pem"), directory.path().join("certs"));
        std::fs::create_dir(&certificates).unwrap();
        std::fs::write(&file, "-----BEGIN CERTIFICATE-----\n").unwrap();
        std::fs::copy(&file, certificates.join("other.pem")).unwrap();
        std::fs::write(certificates.join("README"), "text").unwrap();
        let mut roots = root_files(&Environment::from_pairs([
            ("SSL_CERT_FILE", file.to_str().unwrap()),
            ("SSL_CERT_DIR", certificates.to_str().unwrap()),
        ]));
        roots.retain(|path| path.starts_with(directory.path()));
        assert_eq!(roots, [file, certificates.join("other.pem")]);
    }
}
