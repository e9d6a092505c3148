//! What an object in a document inherits from those around it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use super::data_source::{DataSource, TypesByVariable};
use super::{items, keda_query};
use crate::query::{Consumer, Query};
use crate::variables::Variables;

/// The circumstances of the queries in an object.
#[derive(Clone, Default)]
pub(super) struct Context {
    /// Everything but the text.
    pub(super) query: Query,
    pub(super) data_source: DataSource,
    /// Whether the object is a text panel or part of one, such as its options.
    pub(super) is_in_text_panel: bool,
    data_source_types: Arc<TypesByVariable>,
}

impl Context {
    /// Returns the context of a whole document.
    pub(super) fn new(origin: &str) -> Self {
        let query = Query { origin: origin.to_owned(), ..Query::default() };

        Self { query, ..Self::default() }
    }

    /// Returns the context of an object's own queries and of its fields.
    pub(super) fn within(&self, object: &Value) -> Self {
        let mut context = self.clone();
        if let Some(name) =
            ["title", "alert", "record", "name"].into_iter().find_map(|key| object[key].as_str())
        {
            context.query.origin = format!("{} > {name}", self.query.origin);
        }

        let has_any = |keys: &[&str]| keys.iter().any(|key| !object[key].is_null());
        if object["templating"].is_object() || object["variables"].is_array() {
            context.read_variables(object);
        } else if has_any(&["panels", "targets", "condition", "refId"]) {
            context.query.variables.get_or_insert_default();
        }

        let is_rule = has_any(&["alert", "record", "condition"])
            && !matches!(self.query.consumer, Consumer::Rule { .. });
        // Like a rule, an autoscaler acts on the result at the current time.
        if object["rules"].is_array() || is_rule || keda_query(object).is_some() {
            let offset =
                object["query_offset"].as_str().and_then(model::duration::parse).unwrap_or(Duration::ZERO);
            context.query.consumer = Consumer::Rule { offset };
        } else if object["exemplar"] == true {
            context.query.consumer = Consumer::Explorer;
        }

        // Schema version 2 has the type of a panel in `vizConfig`.
        let panel_types = [&object["type"], &object["vizConfig"]["kind"], &object["vizConfig"]["group"]];
        context.is_in_text_panel |= panel_types.into_iter().any(|panel_type| panel_type == "text");

        context.data_source = self.data_source.within(object, &context.data_source_types);
        context
    }

    /// Returns the same context for an object that does not inherit the data source.
    pub(super) fn with_default_data_source(&self) -> Self {
        Self { data_source: DataSource::default(), ..self.clone() }
    }

    /// Returns the context of the page that a link opens. It has its own data source, but the link can
    /// contain variables.
    pub(super) fn behind_link(&self) -> Self {
        let mut context = self.with_default_data_source();
        context.query.consumer = Consumer::Viewer;
        context.query.variables.get_or_insert_default();
        context
    }

    fn read_variables(&mut self, dashboard: &Value) {
        let mut known = Variables::default();
        let mut data_sources = BTreeMap::new();

        let lists = [&dashboard["__inputs"], &dashboard["templating"]["list"], &dashboard["variables"]];
        for variable in lists.into_iter().flat_map(items) {
            // Schema version 2 has kinds such as `CustomVariable`, with the fields in `spec`.
            let kind =
                variable["type"].as_str().or(variable["kind"].as_str()).unwrap_or_default().to_lowercase();
            let variable = variable.get("spec").unwrap_or(variable);
            let name = variable["name"].as_str().unwrap_or_default().to_owned();
            let definition =
                ["query", "pluginId", "value"].into_iter().find_map(|key| variable[key].as_str());

            let options = match (kind.trim_end_matches("variable"), definition) {
                ("constant", Some(value)) => vec![value.to_owned()],
                ("textbox" | "text", Some(number)) if number.parse::<f64>().is_ok() => {
                    vec![number.to_owned()]
                }
                ("custom" | "interval", Some(list)) => options(list, variable),
                ("datasource", Some(kind)) => {
                    data_sources.insert(name, kind.to_owned());
                    continue;
                }
                ("adhoc" | "groupby", _) => {
                    self.query.consumer = Consumer::Explorer;
                    continue;
                }
                _ => continue,
            };
            known.0.insert(name, options);
        }

        self.query.variables = Some(Arc::new(known));
        self.data_source_types = Arc::new(data_sources);
    }
}

/// Returns the values of a custom variable, whose `list` has entries such as `value` and `text : value`.
fn options(list: &str, variable: &Value) -> Vec<String> {
    let escaped = list.replace("\\,", "\0");
    let listed = escaped
        .split(',')
        .filter_map(|entry| entry.rsplit(" : ").next())
        .map(|value| value.trim().replace('\0', ","));

    let stored = items(&variable["options"])
        .iter()
        .map(|option| &option["value"])
        .chain([&variable["allValue"], &variable["current"]["value"]]);
    let stored =
        stored.filter_map(Value::as_str).filter(|value| !value.is_empty() && !value.starts_with("$__"));

    let mut options: Vec<String> = listed.chain(stored.map(str::to_owned)).collect();
    options.sort_unstable();
    options.dedup();
    options
}
