//! Compiles the `operators` argument and connects the outputs of the operators.

use std::fmt;
use std::sync::Arc;

use syntax::{FromValue, ToValue, ValueError};

use crate::container::Container;
use crate::entry::{Entry, Value};
use crate::expression::{Expression, Templates};
use crate::recombine::Recombine;
use crate::settings::{Settings, convert, mismatch, missing};
use crate::{parsers, record_fields, transformers};

/// Limits the recursion of a pipeline.
const MAX_OPERATORS: usize = 200;

/// Edits an entry. After an error, `on_error` decides whether the entry is forwarded.
pub(crate) type Transform = Box<dyn Fn(&mut Entry<'_>) -> Result<(), String> + Send + Sync>;

type BuildTransform = fn(&mut Settings) -> Result<Transform, String>;

/// The operators that edit one entry at a time.
const TRANSFORMS: &[(&str, BuildTransform)] = &[
    ("add", transformers::add),
    ("assign_keys", transformers::assign_keys),
    ("copy", transformers::copy),
    ("csv_parser", parsers::csv),
    ("flatten", transformers::flatten),
    ("json_array_parser", parsers::json_array),
    ("json_parser", parsers::json),
    ("key_value_parser", parsers::key_value),
    ("move", transformers::move_field),
    ("noop", transformers::noop),
    ("regex_parser", parsers::regex),
    ("regex_replace", transformers::regex_replace),
    ("remove", transformers::remove),
    ("retain", transformers::retain),
    ("sanitize_utf8", transformers::sanitize_utf8),
    ("scope_name_parser", record_fields::scope_name),
    ("severity_parser", record_fields::severity),
    ("syslog_parser", crate::syslog_parser::build),
    ("time_parser", record_fields::time),
    ("trace_parser", record_fields::trace),
    ("unquote", transformers::unquote),
    ("uri_parser", parsers::uri),
];

pub(crate) struct Operator {
    pub id: String,
    pub condition: Option<Expression>,
    pub drops_on_error: bool,
    pub is_quiet: bool,
    /// The indexes of the next operators. For a router, these are the outputs of all routes.
    pub outputs: Vec<usize>,
    pub action: Action,
}

pub(crate) enum Action {
    Transform(Transform),
    /// Drops this fraction of the matching entries.
    Filter(Expression, f64),
    Router(Vec<Route>),
    Recombine(Recombine),
    Container(Container),
}

pub(crate) struct Route {
    /// `None` for the default route.
    condition: Option<Expression>,
    attributes: Templates,
    pub outputs: Vec<usize>,
}

impl Route {
    /// Returns whether the entry takes this route, and if so adds the route's attributes.
    pub fn select(&self, entry: &mut Entry<'_>) -> Result<bool, String> {
        if !self.condition.as_ref().map_or(Ok(true), |condition| condition.matches(entry))? {
            return Ok(false);
        }
        self.attributes.set_attributes(entry).map(|()| true)
    }
}

/// The `operators` argument: a list of objects, each with a `type`.
#[derive(Clone, Default)]
pub struct Operators {
    source: Vec<syntax::Value>,
    compiled: Arc<[Operator]>,
    warnings: Vec<String>,
}

impl Operators {
    /// Returns whether the list is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.source.is_empty()
    }

    /// Returns whether an operator joins the partial lines of container runtimes.
    #[must_use]
    pub fn joins_container_lines(&self) -> bool {
        self.compiled.iter().any(|operator| matches!(operator.action, Action::Container(_)))
    }

    /// Returns a warning for each unknown key, in the form that `#[syntax(warnings)]` expects.
    #[must_use]
    pub fn warnings(&self, attribute: &'static str) -> Vec<(&'static str, String)> {
        self.warnings.iter().map(|warning| (attribute, warning.clone())).collect()
    }

    pub(crate) fn compiled(&self) -> Arc<[Operator]> {
        self.compiled.clone()
    }
}

impl FromValue for Operators {
    fn from_value(value: &syntax::Value) -> Result<Self, ValueError> {
        let source = Vec::<syntax::Value>::from_value(value)?;
        if source.len() > MAX_OPERATORS {
            return Err(ValueError::custom(format!("at most {MAX_OPERATORS} operators are supported")));
        }
        let error_at = |index: usize, error: String| ValueError::custom(error).at_index(index);
        let (mut objects, mut ids) = (Vec::new(), Vec::new());
        for (index, object) in source.iter().enumerate() {
            let (kind, id, settings) = identify(object).map_err(|error| error_at(index, error))?;
            objects.push((kind, settings));
            ids.push(id);
        }
        for (index, (kind, _)) in objects.iter().enumerate() {
            if !ids[..index].contains(&ids[index]) {
                continue;
            }
            if ids[index] != *kind {
                return Err(error_at(index, format!("the id {:?} is used twice", ids[index])));
            }
            // Repeated default IDs are numbered: `move`, `move1`, `move2`.
            let unused =
                (1..=MAX_OPERATORS).map(|number| format!("{kind}{number}")).find(|id| !ids.contains(id));
            ids[index] = unused.unwrap_or_default();
        }
        let (mut compiled, mut warnings) = (Vec::new(), Vec::new());
        for (index, (kind, mut settings)) in objects.into_iter().enumerate() {
            let operator = build(&kind, index, &ids, &mut settings);
            compiled.push(operator.map_err(|error| error_at(index, format!("{kind}: {error}")))?);
            for key in settings.unknown_keys() {
                warnings
                    .push(format!("operator {:?} has no setting `{key}`; correct or remove it", ids[index]));
            }
        }
        if let Some(index) = (0..compiled.len()).find(|index| is_in_cycle(&compiled, *index)) {
            return Err(error_at(index, "the outputs of this operator lead back to it".to_owned()));
        }
        Ok(Self { source, compiled: compiled.into(), warnings })
    }

    fn type_name() -> String {
        "list(map(any))".to_owned()
    }
}

impl ToValue for Operators {
    fn to_value(&self) -> syntax::Value {
        syntax::Value::array(self.source.clone())
    }
}

impl PartialEq for Operators {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl fmt::Debug for Operators {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.compiled.iter().map(|operator| &operator.id)).finish()
    }
}

/// Returns the type, the ID and the other keys of an operator.
fn identify(object: &syntax::Value) -> Result<(String, String, Settings), String> {
    let mut settings = Settings::new(convert(object)?)?;
    let kind = settings.required_text("type")?;
    let id = settings.text("id", &kind)?;
    Ok((kind, id, settings))
}

fn build(kind: &str, index: usize, ids: &[String], settings: &mut Settings) -> Result<Operator, String> {
    let id = ids[index].clone();
    if kind == "router" {
        let routes = routes(ids, settings)?;
        let outputs = routes.iter().flat_map(|route| route.outputs.iter().copied()).collect();
        let action = Action::Router(routes);
        return Ok(Operator { id, condition: None, drops_on_error: false, is_quiet: false, outputs, action });
    }
    let action = match kind {
        "container" => Action::Container(Container::new(settings)?),
        "filter" => filter(settings)?,
        "recombine" => Action::Recombine(Recombine::new(settings)?),
        "file_output" | "stdout" => {
            return Err("this operator is not supported; use otelcol.exporter.debug instead".to_owned());
        }
        _ => {
            let Some((_, build)) = TRANSFORMS.iter().find(|(name, _)| *name == kind) else {
                let names: Vec<&str> = TRANSFORMS.iter().map(|(name, _)| *name).collect();
                let names = names.join(", ");
                return Err(format!(
                    "unknown type; use one of container, filter, recombine, router, {names}"
                ));
            };
            Action::Transform(build(settings)?)
        }
    };
    let (drops_on_error, is_quiet) = match settings.text("on_error", "send")?.as_str() {
        "send" => (false, false),
        "send_quiet" => (false, true),
        "drop" => (true, false),
        "drop_quiet" => (true, true),
        _ => return Err("`on_error` must be send, send_quiet, drop or drop_quiet".to_owned()),
    };
    let mut outputs = outputs("output", ids, settings)?;
    if outputs.is_empty() {
        outputs.push(index + 1);
    }
    Ok(Operator { id, condition: settings.expression("if")?, drops_on_error, is_quiet, outputs, action })
}

fn outputs(key: &str, ids: &[String], settings: &mut Settings) -> Result<Vec<usize>, String> {
    let position = |id: &String| {
        let position = ids.iter().position(|other| other == id);
        position
            .ok_or_else(|| format!("`{key}`: no operator has the id {id:?}; the ids are {}", ids.join(", ")))
    };
    settings.texts(key)?.iter().map(position).collect()
}

fn filter(settings: &mut Settings) -> Result<Action, String> {
    let expression = settings.expression("expr")?.ok_or_else(|| missing("expr"))?;
    let ratio = match settings.take("drop_ratio") {
        None | Some(Value::Int(1)) => 1.0,
        Some(Value::Int(0)) => 0.0,
        Some(Value::Double(ratio)) if (0.0..=1.0).contains(&ratio) => ratio,
        Some(_) => return Err("`drop_ratio` must be a number from 0 to 1".to_owned()),
    };
    Ok(Action::Filter(expression, ratio))
}

fn routes(ids: &[String], settings: &mut Settings) -> Result<Vec<Route>, String> {
    let objects = match settings.take("routes") {
        None => Vec::new(),
        Some(Value::List(objects)) => objects,
        Some(other) => return Err(mismatch("routes", "a list of objects", &other)),
    };
    let mut routes = Vec::new();
    for object in objects {
        routes.push(settings.read_object("routes", object, |route| {
            let condition = Some(route.expression("expr")?.ok_or_else(|| missing("expr"))?);
            let attributes = match route.take("attributes") {
                None => Templates::default(),
                Some(Value::Map(pairs)) => Templates::new(
                    &pairs
                        .iter()
                        .map(|(key, value)| (key.to_string(), value.to_text().into_owned()))
                        .collect(),
                )?,
                Some(other) => return Err(mismatch("attributes", "an object", &other)),
            };
            Ok(Route { condition, attributes, outputs: outputs("output", ids, route)? })
        })?);
    }
    let default = outputs("default", ids, settings)?;
    if !default.is_empty() {
        routes.push(Route { condition: None, attributes: Templates::default(), outputs: default });
    }
    if routes.is_empty() { Err(missing("routes")) } else { Ok(routes) }
}

fn is_in_cycle(operators: &[Operator], start: usize) -> bool {
    let mut is_visited = vec![false; operators.len()];
    let mut pending = operators[start].outputs.clone();
    while let Some(index) = pending.pop() {
        if let Some(operator) = operators.get(index)
            && !std::mem::replace(&mut is_visited[index], true)
        {
            pending.extend_from_slice(&operator.outputs);
        }
    }
    is_visited[start]
}
