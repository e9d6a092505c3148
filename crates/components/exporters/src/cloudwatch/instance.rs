//! The `instance` label, which is a hash of the arguments.
//!
//! The hashed text is a released format, because any change to it renames the series of every user. It does
//! not follow the names in the code. Add a new argument to it only when that argument is set.

use std::collections::BTreeMap;
use std::time::Duration;

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::arguments::{
    Arguments, CustomNamespaceJob, Decoupled, Discovery, JobOptions, Metric, Role, StaticJob,
};

/// Returns the value of the `instance` label.
pub(super) fn label(arguments: &Arguments) -> String {
    let digest = Sha256::digest(arguments.hashed_text());
    HEXLOWER.encode(&digest[..16])
}

/// A value that is part of the hashed text.
trait Hashed {
    fn hashed_text(&self) -> String;
}

/// Formats `Name { field: value, field: value }`.
fn record(name: &str, fields: &[(&str, &dyn Hashed)]) -> String {
    let fields: Vec<String> =
        fields.iter().map(|(name, value)| format!("{name}: {}", value.hashed_text())).collect();

    format!("{name} {{ {} }}", fields.join(", "))
}

impl Hashed for Arguments {
    fn hashed_text(&self) -> String {
        record(
            "Arguments",
            &[
                ("sts_region", &self.sts_region),
                ("aws_sdk_version_v2", &self.aws_sdk_version_v2),
                ("fips_disabled", &self.fips_disabled),
                ("debug", &self.debug),
                ("discovery_exported_tags", &self.discovery_exported_tags),
                ("labels_snake_case", &self.labels_snake_case),
                ("discovery", &self.discovery),
                ("fixed", &self.fixed),
                ("custom_namespace", &self.custom_namespace),
                ("decoupled_scraping", &self.decoupled_scraping),
            ],
        )
    }
}

impl Hashed for Decoupled {
    fn hashed_text(&self) -> String {
        record("Decoupled", &[("enabled", &self.enabled), ("scrape_interval", &self.scrape_interval)])
    }
}

impl Hashed for JobOptions {
    fn hashed_text(&self) -> String {
        record(
            "Where",
            &[
                ("regions", &self.regions),
                ("role", &self.role),
                ("custom_tags", &self.custom_tags),
                ("metric", &self.metric),
                ("period", &self.period),
                ("length", &self.length),
                ("delay", &self.delay),
                ("nil_to_zero", &self.nil_to_zero),
            ],
        )
    }
}

impl Hashed for Role {
    fn hashed_text(&self) -> String {
        record("Role", &[("role_arn", &self.role_arn), ("external_id", &self.external_id)])
    }
}

impl Hashed for Discovery {
    fn hashed_text(&self) -> String {
        record(
            "Discovery",
            &[
                ("kind", &self.kind),
                ("place", &self.place),
                ("search_tags", &self.search_tags),
                ("dimension_name_requirements", &self.dimension_name_requirements),
                ("recently_active_only", &self.recently_active_only),
                ("add_cloudwatch_timestamp", &self.add_cloudwatch_timestamp),
            ],
        )
    }
}

impl Hashed for StaticJob {
    fn hashed_text(&self) -> String {
        record(
            "Fixed",
            &[
                ("name", &self.name),
                ("namespace", &self.namespace),
                ("dimensions", &self.dimensions),
                ("place", &self.place),
            ],
        )
    }
}

impl Hashed for CustomNamespaceJob {
    fn hashed_text(&self) -> String {
        record(
            "Custom",
            &[
                ("name", &self.name),
                ("namespace", &self.namespace),
                ("place", &self.place),
                ("dimension_name_requirements", &self.dimension_name_requirements),
                ("recently_active_only", &self.recently_active_only),
                ("add_cloudwatch_timestamp", &self.add_cloudwatch_timestamp),
            ],
        )
    }
}

impl Hashed for Metric {
    fn hashed_text(&self) -> String {
        record(
            "Metric",
            &[
                ("name", &self.name),
                ("statistics", &self.statistics),
                ("period", &self.period),
                ("length", &self.length),
                ("nil_to_zero", &self.nil_to_zero),
                ("add_cloudwatch_timestamp", &self.add_cloudwatch_timestamp),
            ],
        )
    }
}

impl Hashed for bool {
    fn hashed_text(&self) -> String {
        self.to_string()
    }
}

impl Hashed for Option<bool> {
    fn hashed_text(&self) -> String {
        self.map_or_else(|| "None".to_owned(), |value| format!("Some({value})"))
    }
}

impl Hashed for String {
    /// Formats a Rust string literal.
    fn hashed_text(&self) -> String {
        let mut text = String::from('"');
        for character in self.chars() {
            match character {
                '\'' => text.push(character),
                _ => text.extend(character.escape_debug()),
            }
        }

        text.push('"');
        text
    }
}

impl Hashed for Duration {
    /// Formats a decimal number of the largest unit that the duration reaches, such as `300s` or `1.5ms`.
    fn hashed_text(&self) -> String {
        let nanoseconds = self.as_nanos();
        let (unit, decimals) = match nanoseconds {
            1_000_000_000.. => ("s", 9),
            1_000_000.. => ("ms", 6),
            1_000.. => ("µs", 3),
            _ => ("ns", 0),
        };

        let scale = 10_u128.pow(decimals);
        let number = format!("{}.{:02$}", nanoseconds / scale, nanoseconds % scale, decimals as usize);

        format!("{}{unit}", number.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl<T: Hashed> Hashed for Vec<T> {
    fn hashed_text(&self) -> String {
        let items: Vec<String> = self.iter().map(Hashed::hashed_text).collect();
        format!("[{}]", items.join(", "))
    }
}

impl<T: Hashed> Hashed for BTreeMap<String, T> {
    fn hashed_text(&self) -> String {
        let entries: Vec<String> = self
            .iter()
            .map(|(key, value)| format!("{}: {}", key.hashed_text(), value.hashed_text()))
            .collect();
        format!("{{{}}}", entries.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn label_of(source: &str) -> String {
        label(&syntax::decode_str(source, &syntax::Scope::new()).unwrap())
    }

    #[test]
    fn label_of_default_arguments_is_stable() {
        let job = "namespace = \"n\"\nregions = [\"r\"]\nmetric {\nname = \"m\"\nstatistics = [\"Sum\"]\n}";
        let source = format!(
            "sts_region = \"r\"\nstatic \"s\" {{\ndimensions = {{}}\n{job}\n}}\n\
             custom_namespace \"c\" {{\n{job}\n}}"
        );

        assert_eq!(label_of(&source), "1cff47a89179f845fc7b2ff95c42af4b");
    }

    #[test]
    fn label_of_all_kinds_of_values_is_stable() {
        let source = r#"
            sts_region              = "eu-west-1"
            fips_disabled           = false
            labels_snake_case       = true
            discovery_exported_tags = { "AWS/EC2" = ["Name", "team"], "AWS/SQS" = [] }

            decoupled_scraping {
                scrape_interval = "1m30.5s"
            }

            discovery {
                type                        = "AWS/EC2"
                regions                     = ["eu-west-1", "us-east-2"]
                search_tags                 = { env = "prod\\d+" }
                custom_tags                 = { a = "it's \"größer\"\t\u0301\u200b", b = "" }
                dimension_name_requirements = ["InstanceId"]
                recently_active_only        = true
                period                      = "1500us"
                length                      = "10m"
                delay                       = "20us"
                nil_to_zero                 = false

                role {
                    role_arn    = "arn:aws:iam::1:role/a"
                    external_id = "x"
                }

                metric {
                    name                     = "CPUUtilization"
                    statistics               = ["Average", "p99"]
                    period                   = "100ns"
                    add_cloudwatch_timestamp = true
                }
            }
        "#;

        assert_eq!(label_of(source), "e62e79415348c2421541db7bbc180c04");
    }
}
