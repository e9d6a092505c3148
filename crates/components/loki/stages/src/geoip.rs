//! `stage.geoip`: looks up IP addresses in a MaxMind database.

use std::collections::BTreeMap;
use std::net::IpAddr;

use component::{BuildError, ErrorKind};
use maxminddb::{MaxMindDbError, Reader};
use serde_json::Value as Json;
use syntax::Block;

use super::jmespath::Expression;
use super::row::{Row, Value};
use super::stage::{BuildContext, Edit};

syntax::text_enum! {
    /// The type of a MaxMind database.
    pub enum Database {
        /// City, subdivision, country, continent and location.
        City = "city",
        /// Autonomous system number and organization.
        Asn = "asn",
        /// Country and continent.
        Country = "country",
        /// Only the values of `custom_lookups`.
        Custom = "",
    }
}

/// Looks up an IP address in a MaxMind database and extracts the results as `geoip_*` values.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "GeoIp::check")]
pub struct GeoIp {
    /// Path of the MaxMind database file.
    #[syntax(required)]
    pub db: String,
    /// Name of the extracted value that contains the IP address.
    #[syntax(required)]
    pub source: String,
    /// Type of the database, which determines the extracted values: `city`, `asn` or `country`. Required
    /// unless `custom_lookups` is set.
    pub db_type: Option<Database>,
    /// Additional values to extract. Maps each name to a JMESPath expression that is evaluated on the
    /// database record.
    pub custom_lookups: BTreeMap<String, Option<String>>,
}

/// The names of the extracted values, with their JSON pointers into a GeoIP2 record.
const CITY: &[(&str, &str)] = &[
    ("geoip_city_name", "/city/names/en"),
    ("geoip_country_name", "/country/names/en"),
    ("geoip_country_code", "/country/iso_code"),
    ("geoip_continent_name", "/continent/names/en"),
    ("geoip_continent_code", "/continent/code"),
    ("geoip_postal_code", "/postal/code"),
    ("geoip_timezone", "/location/time_zone"),
];
const COUNTRY: &[(&str, &str)] = &[
    ("geoip_country_name", "/country/names/en"),
    ("geoip_country_code", "/country/iso_code"),
    ("geoip_continent_name", "/continent/names/en"),
    ("geoip_continent_code", "/continent/code"),
];
const ASN: &[(&str, &str)] = &[
    ("geoip_autonomous_system_number", "/autonomous_system_number"),
    ("geoip_autonomous_system_organization", "/autonomous_system_organization"),
];

impl GeoIp {
    fn check(&self) -> Result<(), String> {
        if self.db.is_empty() || self.source.is_empty() {
            return Err("db and source must not be empty".to_owned());
        }
        if matches!(self.db_type, None | Some(Database::Custom)) && self.custom_lookups.is_empty() {
            return Err("db_type or custom_lookups is required".to_owned());
        }
        self.lookups().map(drop)
    }

    /// Returns a warning if an expression has an invalid function call.
    pub(super) fn lint(&self) -> Option<String> {
        let warning = self.lookups().ok()?.into_iter().find_map(|(_, lookup)| lookup.into_warning())?;
        Some(format!("stage.geoip: {warning}"))
    }

    fn lookups(&self) -> Result<Vec<(String, Expression)>, String> {
        let lookup = |(name, expression): (&String, &Option<String>)| {
            let text = super::labels::source(name, expression);
            Expression::compile(text).map(|compiled| (name.clone(), compiled))
        };
        self.custom_lookups.iter().map(lookup).collect()
    }

    pub(super) fn build(&self, _: &BuildContext<'_>) -> Result<GeoIpStage, BuildError> {
        let reader = Reader::open_readfile(&self.db).map_err(|error| {
            let kind = match &error {
                MaxMindDbError::Io(cause) => ErrorKind::of_io(cause),
                _ => ErrorKind::Other,
            };
            kind.error(format!("failed to read db {}: {error}", self.db))
        })?;

        Ok(GeoIpStage {
            reader,
            source: self.source.clone(),
            database: self.db_type,
            lookups: self.lookups().map_err(BuildError::new)?,
        })
    }
}

pub(super) struct GeoIpStage {
    reader: Reader<Vec<u8>>,
    source: String,
    database: Option<Database>,
    lookups: Vec<(String, Expression)>,
}

impl Edit for GeoIpStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let address = row.text(&self.source).and_then(|text| parse_address(&text));
        let result = address.and_then(|address| self.reader.lookup(address).ok()?.decode::<Json>().ok()?);
        let Some(record) = result else { return true };
        let fields = match self.database {
            Some(Database::City) => CITY,
            Some(Database::Country) => COUNTRY,
            Some(Database::Asn) => ASN,
            Some(Database::Custom) | None => &[],
        };
        for (name, pointer) in fields {
            if let Some(value) = record.pointer(pointer).and_then(to_known_value) {
                row.extract(*name, value);
            }
        }
        let location =
            ["latitude", "longitude"].map(|name| record["location"][name].as_f64().unwrap_or_default());
        if self.database == Some(Database::City) && location.iter().any(|degrees| *degrees != 0.0) {
            row.extract("geoip_location_latitude", Value::Number(location[0]));
            row.extract("geoip_location_longitude", Value::Number(location[1]));
        }
        if self.database == Some(Database::City)
            && let Some(last) = record["subdivisions"].as_array().and_then(|parts| parts.last())
        {
            for (name, pointer) in
                [("geoip_subdivision_name", "/names/en"), ("geoip_subdivision_code", "/iso_code")]
            {
                if let Some(value) = last.pointer(pointer).and_then(to_known_value) {
                    row.extract(name, value);
                }
            }
        }
        for (name, lookup) in &self.lookups {
            let result = lookup.search(&record);
            if let Some(value) = result.as_ref().and_then(to_value) {
                row.extract(name, value);
            }
        }
        true
    }
}

/// Parses an address. IPv4-mapped addresses become IPv4, because not every database has an alias for them.
fn parse_address(text: &str) -> Option<IpAddr> {
    text.trim().parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

/// Converts a standard field, in which an empty string or zero means unknown.
fn to_known_value(value: &Json) -> Option<Value<'static>> {
    if value.as_str() == Some("") || value.as_u64() == Some(0) { None } else { to_value(value) }
}

fn to_value(value: &Json) -> Option<Value<'static>> {
    Some(match value {
        Json::Null => return None,
        Json::String(text) => text.clone().into(),
        Json::Number(number) => Value::Number(number.as_f64()?),
        Json::Bool(is_true) => Value::Bool(*is_true),
        other => other.to_string().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::parse_address;

    #[test]
    fn ipv4_mapped_address_is_looked_up_as_ipv4() {
        assert_eq!(parse_address("::ffff:192.0.2.1").unwrap().to_string(), "192.0.2.1");
        assert_eq!(parse_address("2001:db8::1").unwrap().to_string(), "2001:db8::1");
    }
}
