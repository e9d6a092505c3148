//! Modules and authentication settings in the YAML format of `snmp_exporter`
//! (<https://github.com/prometheus/snmp_exporter/tree/main/generator>).

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_snmp::{Auth as Login, AuthProtocol, PrivProtocol, UsmConfig};
use flate2::read::GzDecoder;
use model::re2;
use regex::Regex;
use serde::{Deserialize, Deserializer, de};
use syntax::Secret;

/// The 49 default modules of `snmp_exporter` 0.29 (Apache License 2.0), as JSON and without the MIB
/// descriptions.
const BUILTIN_MODULES: &[u8] = include_bytes!("modules.json.gz");

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub auths: BTreeMap<String, Auth>,
    pub modules: BTreeMap<String, Arc<Module>>,
    version: u32,
}

impl Config {
    pub fn parse(text: &str) -> Result<Self, String> {
        let config: Option<Self> = syntax::from_yaml_config(text, &["auths", "modules"])
            .map_err(|error| format!("invalid snmp_exporter config: {error}"))?;
        let config = config.unwrap_or_default();
        for (name, auth) in &config.auths {
            auth.credentials("")
                .map_err(|error| format!("invalid snmp_exporter config: auth {name}: {error}"))?;
        }
        Ok(config)
    }

    /// Returns the built-in configuration, which is parsed once.
    pub fn builtin() -> Result<Arc<Self>, String> {
        static PARSED: OnceLock<Result<Arc<Config>, String>> = OnceLock::new();
        let read = || {
            let mut text = Vec::new();
            GzDecoder::new(BUILTIN_MODULES).read_to_end(&mut text).map_err(|error| error.to_string())?;
            serde_json::from_slice(&text).map(Arc::new).map_err(|error| error.to_string())
        };
        PARSED.get_or_init(read).clone()
    }

    pub fn is_empty(&self) -> bool {
        self.auths.is_empty() && self.modules.is_empty()
    }
}

/// Authentication settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Auth {
    #[serde(deserialize_with = "secret")]
    community: Secret,
    security_level: String,
    username: String,
    #[serde(deserialize_with = "secret")]
    password: Secret,
    auth_protocol: String,
    priv_protocol: String,
    #[serde(deserialize_with = "secret")]
    priv_password: Secret,
    context_name: String,
    version: u8,
}

impl Default for Auth {
    fn default() -> Self {
        Self {
            community: "public".into(),
            security_level: "noAuthNoPriv".to_owned(),
            username: String::new(),
            password: Secret::default(),
            auth_protocol: "MD5".to_owned(),
            priv_protocol: "DES".to_owned(),
            priv_password: Secret::default(),
            context_name: String::new(),
            version: 2,
        }
    }
}

impl Auth {
    pub fn credentials(&self, context: &str) -> Result<Login, String> {
        match self.version {
            1 => return Ok(Login::v1(self.community.expose().as_bytes().to_vec())),
            2 => return Ok(Login::v2c(self.community.expose().as_bytes().to_vec())),
            3 => {}
            other => return Err(format!("SNMP version must be 1, 2 or 3. Got: {other}")),
        }
        if self.username.is_empty() {
            return Err("auth username is missing, required for SNMPv3".to_owned());
        }
        let user = UsmConfig::new(self.username.clone());
        let user = match &*self.security_level {
            "noAuthNoPriv" => Ok(user),
            "authNoPriv" => user.auth(self.parse_auth_protocol()?, self.password.expose()),
            "authPriv" => user.auth_priv(
                self.parse_auth_protocol()?,
                self.password.expose(),
                self.parse_priv_protocol()?,
                self.priv_password.expose(),
            ),
            _ => return Err("security level must be one of authPriv, authNoPriv or noAuthNoPriv".to_owned()),
        };
        let context = if context.is_empty() { &self.context_name } else { context };
        Ok(user.map_err(|error| error.to_string())?.context_name(context.to_owned()).into())
    }

    fn parse_auth_protocol(&self) -> Result<AuthProtocol, String> {
        if self.password.is_empty() {
            return Err("auth password is missing, required for SNMPv3 with auth".to_owned());
        }
        match &*self.auth_protocol {
            "MD5" => Ok(AuthProtocol::Md5),
            "SHA" => Ok(AuthProtocol::Sha1),
            "SHA224" => Ok(AuthProtocol::Sha224),
            "SHA256" => Ok(AuthProtocol::Sha256),
            "SHA384" => Ok(AuthProtocol::Sha384),
            "SHA512" => Ok(AuthProtocol::Sha512),
            _ => Err("auth protocol must be SHA or MD5".to_owned()),
        }
    }

    fn parse_priv_protocol(&self) -> Result<PrivProtocol, String> {
        if self.priv_password.is_empty() {
            return Err("priv password is missing, required for SNMPv3 with priv".to_owned());
        }
        match &*self.priv_protocol {
            "DES" => Ok(PrivProtocol::Des),
            "AES" => Ok(PrivProtocol::Aes128),
            "AES192" => Ok(PrivProtocol::Aes192Blumenthal),
            "AES192C" => Ok(PrivProtocol::Aes192Reeder),
            "AES256" => Ok(PrivProtocol::Aes256Blumenthal),
            "AES256C" => Ok(PrivProtocol::Aes256Reeder),
            _ => Err("priv protocol must be DES or AES".to_owned()),
        }
    }
}

/// The OIDs to query and the metrics to derive from them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Module {
    /// Subtrees to walk.
    pub walk: Vec<Oid>,
    /// Single OIDs to get.
    pub get: Vec<Oid>,
    pub metrics: Vec<Metric>,
    #[serde(flatten)]
    pub walk_params: WalkParams,
    /// Filters that restrict which table rows are queried.
    pub filters: Vec<Filter>,
}

/// The request parameters of a walk.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
pub struct WalkParams {
    pub max_repetitions: u32,
    pub retries: u32,
    #[serde(deserialize_with = "duration")]
    pub timeout: Duration,
    pub allow_nonincreasing_oids: bool,
}

impl Default for WalkParams {
    fn default() -> Self {
        Self {
            max_repetitions: 25,
            retries: 3,
            timeout: Duration::from_secs(5),
            allow_nonincreasing_oids: false,
        }
    }
}

/// Restricts `targets` to the rows in which the value at `oid` matches one of `values`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Filter {
    pub oid: Oid,
    #[serde(default)]
    pub targets: Vec<Oid>,
    #[serde(default)]
    pub values: Vec<Pattern>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Metric {
    pub name: String,
    pub oid: Oid,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub help: String,
    #[serde(default)]
    pub indexes: Vec<Index>,
    #[serde(default)]
    pub lookups: Vec<Lookup>,
    #[serde(default)]
    pub regex_extracts: BTreeMap<String, Vec<Extract>>,
    #[serde(default)]
    pub datetime_pattern: String,
    #[serde(default, deserialize_with = "numbered")]
    pub enum_values: EnumNames,
    #[serde(default)]
    pub offset: f64,
    #[serde(default)]
    pub scale: f64,
}

/// The names of enumeration values.
pub type EnumNames = BTreeMap<i64, String>;

/// A part of an OID's index that becomes a label.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Index {
    pub labelname: String,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub fixed_size: usize,
    #[serde(default)]
    pub implied: bool,
    #[serde(default, deserialize_with = "numbered")]
    pub enum_values: EnumNames,
}

/// A label whose value is looked up at another OID.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lookup {
    #[serde(default)]
    pub labels: Vec<String>,
    pub labelname: String,
    #[serde(default)]
    pub oid: Oid,
    #[serde(rename = "type", default)]
    pub kind: String,
}

/// A rule that extracts a number from a string value.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Extract {
    #[serde(default = "first")]
    pub value: String,
    pub regex: AnchoredPattern,
}

fn first() -> String {
    "$1".to_owned()
}

/// An object identifier, such as `1.3.6.1.2.1`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Oid(pub Vec<u32>);

impl<'de> Deserialize<'de> for Oid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let numbers = text.trim_start_matches('.').split('.').map(str::parse).collect::<Result<_, _>>();
        numbers
            .map(Self)
            .map_err(|_| de::Error::custom(format!("invalid OID {text:?}; expected a value such as 1.3.6.1")))
    }
}

/// A regular expression in Go's syntax.
#[derive(Clone, Debug)]
pub struct Pattern(pub Regex);

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        compile_regex(&String::deserialize(deserializer)?).map(Self)
    }
}

/// A regular expression that must match the whole string.
#[derive(Clone, Debug)]
pub struct AnchoredPattern(pub Regex);

impl<'de> Deserialize<'de> for AnchoredPattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        compile_regex(&format!("^(?:{})$", String::deserialize(deserializer)?)).map(Self)
    }
}

fn compile_regex<E: de::Error>(text: &str) -> Result<Regex, E> {
    re2::translate(text).and_then(|pattern| pattern.compile()).map_err(de::Error::custom)
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    syntax::parse_duration(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Secret, D::Error> {
    String::deserialize(deserializer).map(|text| text.as_str().into())
}

/// Deserializes a map with integer keys, which JSON encodes as strings.
fn numbered<'de, D: Deserializer<'de>>(deserializer: D) -> Result<EnumNames, D::Error> {
    let texts: BTreeMap<String, String> = BTreeMap::deserialize(deserializer)?;
    let number = |(number, name): (String, String)| {
        number
            .parse()
            .map(|number| (number, name))
            .map_err(|_| de::Error::custom(format!("{number:?} is not a number")))
    };
    texts.into_iter().map(number).collect()
}
