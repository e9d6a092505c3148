//! Converts Azure Monitor responses to series.

use component::exporter::{Kind, Points};
use serde_json::Value;

use super::Rows;
use super::arguments::{AGGREGATIONS, Arguments, Tag, TagScope};
use crate::cloud_api::{LabelMap, SeriesSet, items, text};

/// The settings and resource metadata of one scrape.
pub(super) struct Converter<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) tags: &'a [Tag],
    pub(super) resources: &'a Rows,
    /// Subscriptions and resource groups.
    pub(super) containers: &'a Rows,
}

impl Converter<'_> {
    /// Adds the newest value of each aggregation in the response for `scope`.
    ///
    /// # Errors
    /// Fails if Azure reports an error for a metric. The other metrics are still added.
    pub(super) fn add(&self, scope: &str, response: &Value, output: &mut SeriesSet) -> Result<(), String> {
        let mut result = Ok(());
        for metric in items(&response["value"]) {
            let (metric_name, code) = (text(&metric["name"]["value"]), text(&metric["errorCode"]));
            if !matches!(code, "" | "Success") {
                result = Err(format!("{scope}: {metric_name}: {code}: {}", text(&metric["errorMessage"])));
            }
            for series in items(&metric["timeseries"]) {
                let mut common = self.labels(scope, series);
                common.insert("metric".to_owned(), metric_name.to_owned());
                common.insert("unit".to_owned(), text(&metric["unit"]).to_owned());
                for aggregation in AGGREGATIONS {
                    let newest =
                        items(&series["data"]).iter().rev().find_map(|point| point[aggregation].as_f64());
                    let Some(value) = newest else { continue };
                    let mut labels = common.clone();
                    labels.insert("aggregation".to_owned(), aggregation.to_owned());
                    let (help, _) = self.expand(&self.arguments.metric_help_template, &labels);
                    let (name, used) = self.expand(&self.arguments.metric_name_template, &labels);
                    labels.retain(|label, _| !used.contains(label));
                    let mut name = name.to_lowercase().replace(['-', ' ', '/', '.'], "_");
                    name.retain(|character| character.is_ascii_alphanumeric() || "_:".contains(character));
                    if name.chars().next().is_none_or(|first| first.is_ascii_digit()) {
                        return Err(format!(
                            "metric_name_template produces the invalid name {name:?}; add a prefix"
                        ));
                    }
                    output.insert(name, &help, Kind::Gauge, labels, None, Points::Single(value));
                }
            }
        }
        result
    }

    /// Returns the labels for the resource and the dimensions of a series.
    fn labels(&self, scope: &str, series: &Value) -> LabelMap {
        let (mut id, mut dimensions) = (scope.to_lowercase(), Vec::new());
        for dimension in items(&series["metadatavalues"]) {
            let (name, value) = (text(&dimension["name"]["value"]), text(&dimension["value"]));
            if name.eq_ignore_ascii_case("microsoft.resourceid") {
                id = value.to_lowercase();
            } else {
                dimensions.push((name, value));
            }
        }
        // The ID has the form /subscriptions/ID/resourcegroups/GROUP/providers/NAMESPACE/TYPE/NAME.
        let segment = |index: usize| id.split('/').nth(index).unwrap_or_default();
        let subscription_id = format!("/subscriptions/{}", segment(2));
        let subscription = self.containers.get(&subscription_id);
        let group = self.containers.get(&format!("{subscription_id}/resourcegroups/{}", segment(4)));
        let mut labels = LabelMap::new();
        for (name, value) in [
            ("resourceID", id.as_str()),
            ("subscriptionID", segment(2)),
            ("subscriptionName", subscription.map_or("", |row| text(&row["name"]))),
            ("resourceGroup", segment(4)),
            ("resourceName", segment(8)),
            ("interval", self.arguments.interval.as_str()),
            ("timespan", self.arguments.timespan.as_str()),
        ] {
            labels.insert(name.to_owned(), value.to_owned());
        }
        for tag in self.tags {
            let value = tag.scopes.iter().find_map(|scope| {
                let row = match scope {
                    TagScope::Resource => self.resources.get(&id),
                    TagScope::Group => group,
                    TagScope::Subscription => subscription,
                };
                Some(text(&row?["tags"][tag.name.as_str()]).trim()).filter(|value| !value.is_empty())
            });
            labels.insert(tag.label.clone(), (tag.convert_case)(value.unwrap_or_default()));
        }
        for (name, value) in &dimensions {
            let mut label = "dimension".to_owned();
            if dimensions.len() > 1 {
                let mut characters = name.chars();
                label.extend(characters.next().map(|first| first.to_ascii_uppercase()));
                label.extend(characters);
                label.retain(|character| character.is_ascii_alphanumeric() || character == '_');
            }
            labels.insert(label, (*value).to_owned());
        }
        labels
    }

    /// Replaces the placeholders of a template. Also returns the names of the labels that it used.
    fn expand(&self, template: &str, labels: &LabelMap) -> (String, Vec<String>) {
        let Arguments { metric_namespace, resource_type, .. } = self.arguments;
        let (mut result, mut used, mut rest) = (String::new(), Vec::new(), template);
        while let Some((before, tail)) = rest.split_once('{')
            && let Some((name, after)) = tail.split_once('}')
        {
            result.push_str(before);
            if name == "type" {
                result.push_str(if metric_namespace.is_empty() { resource_type } else { metric_namespace });
            } else if let Some(value) = labels.get(name) {
                result.push_str(value);
                used.push(name.to_owned());
            }
            rest = after;
        }
        result.push_str(rest);
        (result, used)
    }
}
