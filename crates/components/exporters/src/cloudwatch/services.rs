//! The AWS services: their resource types, and how metrics map to resources.

use std::collections::BTreeMap;

use regex::Regex;

use super::aws::Resource;

/// A table compiled from the AWS documentation of each service's metrics and ARNs.
const SERVICES: &str = include_str!("services.tsv");

/// A service.
#[derive(Clone, Debug)]
pub struct Service {
    pub namespace: String,
    /// The resource types for the tagging API. Empty if that API does not cover the service.
    pub resource_types: Vec<String>,
    patterns: Vec<ArnPattern>,
}

/// Extracts metric dimensions from an ARN.
#[derive(Clone, Debug)]
struct ArnPattern {
    regex: Regex,
    names: Vec<String>,
}

/// Dimensions of a metric by name.
pub type Dimensions = Vec<(String, String)>;

impl Service {
    /// Finds a service by namespace, or by the alias that older configurations use.
    pub fn find(name: &str) -> Option<Self> {
        let rows = || SERVICES.lines().skip(1).map(|row| row.split('\t').collect::<Vec<_>>());
        let row = rows().find(|row| row[0] == name).or_else(|| rows().find(|row| row[1] == name))?;
        Some(Self {
            namespace: row[0].to_owned(),
            resource_types: row
                .get(2)
                .into_iter()
                .flat_map(|resource_types| resource_types.split_whitespace())
                .map(str::to_owned)
                .collect(),
            patterns: row.iter().skip(3).filter_map(|text| ArnPattern::parse(text)).collect(),
        })
    }
}

impl Service {
    /// Whether its resources can be found by their tags.
    pub fn has_resources(&self) -> bool {
        !self.resource_types.is_empty() || super::lookups::has_custom_lookup(&self.namespace)
    }
}

impl ArnPattern {
    /// Parses a pattern. `{A}` captures up to a slash, `{A:}` up to a colon, `{A:/}` up to either, `{A*}` any
    /// text, and `{A=b*}` text that matches `b*`. `?` skips a segment.
    fn parse(text: &str) -> Option<Self> {
        let (mut regex, mut names, mut rest) = (String::new(), Vec::new(), text);
        while let Some(character) = rest.chars().next() {
            rest = &rest[character.len_utf8()..];
            match character {
                '{' => {
                    let (part, after) = rest.split_once('}')?;
                    rest = after;
                    let (name, capture) = match part.split_once('=') {
                        Some((name, glob)) => (name, regex::escape(glob).replace("\\*", ".*")),
                        None => match part.strip_suffix(":/").map(|name| (name, "[^:/]+")) {
                            Some((name, capture)) => (name, capture.to_owned()),
                            None => match part.chars().next_back()? {
                                ':' => (&part[..part.len() - 1], "[^:]+".to_owned()),
                                '*' => (&part[..part.len() - 1], ".+".to_owned()),
                                _ => (part, "[^/]+".to_owned()),
                            },
                        },
                    };
                    names.push(name.to_owned());
                    regex.push_str(&format!("({capture})"));
                }
                '?' => regex.push_str("[^/]+"),
                '^' | '$' => regex.push(character),
                other => regex.push_str(&regex::escape(other.encode_utf8(&mut [0; 4]))),
            }
        }
        Some(Self { regex: Regex::new(&regex).ok()?, names })
    }
}

/// Maps metrics to their resources.
pub struct ResourceIndex<'a> {
    /// By pattern, those with the most dimensions first.
    by_values: Vec<(&'a [String], ResourcesByDimensions<'a>)>,
}

type ResourcesByDimensions<'a> = BTreeMap<Vec<String>, &'a Resource>;

/// The resource of a metric.
#[derive(Debug, PartialEq)]
pub enum MetricOwner<'a> {
    Resource(&'a Resource),
    /// The metric describes the whole service.
    WholeService,
    /// The metric belongs to a resource that was not discovered.
    Undiscovered,
}

impl<'a> ResourceIndex<'a> {
    /// Indexes each resource under the first pattern that matches its ARN.
    pub fn new(service: &'a Service, resources: &'a [Resource]) -> Self {
        let mut unmatched: Vec<&Resource> = resources.iter().collect();
        let mut by_values = Vec::new();
        for pattern in &service.patterns {
            let mut matched = BTreeMap::new();
            unmatched.retain(|resource| match pattern.regex.captures(&resource.arn) {
                Some(parts) => {
                    let values = parts.iter().skip(1).flatten().map(|part| part.as_str().to_owned());
                    matched.insert(values.collect(), *resource);
                    false
                }
                None => true,
            });
            if !matched.is_empty() {
                by_values.push((&pattern.names[..], matched));
            }
        }
        by_values.sort_by_key(|(names, _)| std::cmp::Reverse(names.len())); // stable
        Self { by_values }
    }

    pub fn lookup(&self, dimensions: &Dimensions) -> MetricOwner<'a> {
        let mut owner = MetricOwner::WholeService;
        for (names, resources) in &self.by_values {
            let value = |name: &String| {
                dimensions.iter().find(|(dimension, _)| dimension == name).map(|(_, value)| value.clone())
            };
            let Some(values) = names.iter().map(value).collect::<Option<Vec<_>>>() else { continue };
            let normalized: Vec<String> =
                names.iter().zip(&values).map(|(name, value)| normalize_dimension(name, value)).collect();
            if let Some(resource) = resources.get(&normalized).or_else(|| resources.get(&values)) {
                return MetricOwner::Resource(resource);
            }
            owner = MetricOwner::Undiscovered;
        }
        owner
    }
}

/// Normalizes a dimension value to match ARNs. Amazon MQ appends a node number to the broker, and SageMaker
/// ARNs have lowercase component names.
fn normalize_dimension(name: &str, value: &str) -> String {
    match name {
        "Broker" => match value.rsplit_once('-') {
            Some((name, number)) if number.bytes().all(|byte| byte.is_ascii_digit()) => name.to_owned(),
            _ => value.to_owned(),
        },
        "InferenceComponentName" => value.to_lowercase(),
        _ => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resources(arns: &[&str]) -> Vec<Resource> {
        arns.iter().map(|arn| Resource { arn: (*arn).to_owned(), tags: Vec::new() }).collect()
    }

    fn owner<'a>(index: &ResourceIndex<'a>, dimensions: &[(&str, &str)]) -> String {
        let dimensions =
            dimensions.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        match index.lookup(&dimensions) {
            MetricOwner::Resource(resource) => resource.arn.clone(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn all_services_parse() {
        for row in SERVICES.lines().skip(1) {
            let columns: Vec<&str> = row.split('\t').collect();
            let service = Service::find(columns[0]).unwrap();
            assert_eq!(service.patterns.len(), columns.len().saturating_sub(3), "{row}");
        }
        assert_eq!(Service::find("ec2").unwrap().namespace, "AWS/EC2");
    }

    #[test]
    fn metrics_map_to_their_resource() {
        let service = Service::find("AWS/ApplicationELB").unwrap();
        let balancer = "arn:aws:elasticloadbalancing:eu:1:loadbalancer/app/web/5";
        let group = "arn:aws:elasticloadbalancing:eu:1:targetgroup/g/7";
        let resources = resources(&[balancer, group]);
        let index = ResourceIndex::new(&service, &resources);
        assert_eq!(owner(&index, &[("LoadBalancer", "app/web/5")]), balancer);
        assert_eq!(owner(&index, &[("TargetGroup", "targetgroup/g/7"), ("LoadBalancer", "x")]), group);
        assert_eq!(owner(&index, &[("LoadBalancer", "app/other/5")]), "Undiscovered");
        assert_eq!(owner(&index, &[]), "WholeService");
    }

    #[test]
    fn dimension_values_are_normalized_to_match_arns() {
        let service = Service::find("AWS/AmazonMQ").unwrap();
        let resources = resources(&["arn:aws:mq:eu:1:broker:orders:b-1"]);
        assert_eq!(
            owner(&ResourceIndex::new(&service, &resources), &[("Broker", "orders-2")]),
            resources[0].arn
        );
    }
}
