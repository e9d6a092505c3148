//! Call arguments. They are checked against the parameters when a statement is parsed, and passed to the
//! function as typed values at run time.

use std::borrow::Cow;

use jiff::tz::TimeZone;
use otlp::Value;

use super::grok::Grok;
use super::locale::Locale;
use super::pattern::{Pattern, PatternSyntax};
use super::strings::to_camel_case;
use super::time_format::TimeFormat;
use super::time_layout::TimeLayout;
use super::xml::XPath;
use super::{FunctionDef, Implementation, Parameter, ParameterType};
use crate::datum::{Datum, NIL};
use crate::error::{CompileError, RunError, with_suggestion};
use crate::expression::{Compiler, Expression};
use crate::path::{EvalContext, ResolvedPath};
use crate::tree::{Argument as Written, Call, Node, NodeKind};

/// The arguments, one for each parameter.
#[derive(Debug)]
pub(crate) struct Arguments(Vec<Argument>);

#[derive(Debug)]
enum Argument {
    /// An omitted optional argument.
    Missing,
    Value(Expression),
    Values(Vec<Expression>),
    Path(ResolvedPath),
    TextLiteral(Box<str>),
    TextLiteralList(Vec<Box<str>>),
    IntLiteral(i64),
    DoubleLiteral(f64),
    BoolLiteral(bool),
    Pattern(Box<Pattern>),
    Grok(Box<Grok>),
    /// A pattern that is only known at run time.
    Dynamic(Expression, PatternSyntax),
    Function(&'static FunctionDef),
    TimeFormat(Box<TimeFormat>),
    TimeLayout(TimeLayout),
    Zone(TimeZone),
    Locale(Locale),
    XPath(Box<XPath>),
}

impl Arguments {
    pub(crate) fn compile(
        definition: &'static FunctionDef,
        call: &Call,
        compiler: Compiler,
    ) -> Result<Self, CompileError> {
        let mut arguments: Vec<Argument> = definition.parameters.iter().map(|_| Argument::Missing).collect();
        let mut is_named = false;
        for (at, call_argument) in call.arguments.iter().enumerate() {
            let at = match &call_argument.name {
                Some(name) => parameter_index(definition, name, call_argument)?,
                None if is_named => {
                    return Err(CompileError::new(
                        call_argument.value.at,
                        "positional arguments must come before named arguments",
                    ));
                }
                None => at,
            };
            is_named |= call_argument.name.is_some();
            let Some(parameter) = definition.parameters.get(at) else {
                let message = format!(
                    "too many arguments: `{}` takes {}",
                    definition.name,
                    format_parameters(definition)
                );
                return Err(CompileError::new(call_argument.value.at, message));
            };
            arguments[at] = parameter.argument(&call_argument.value, compiler).map_err(|compile_error| {
                // Other errors already name their subject.
                match compile_error.message.strip_prefix("expected ") {
                    Some(description) => CompileError::new(
                        compile_error.at,
                        format!("`{}` of `{}` must be {description}", parameter.name, definition.name),
                    ),
                    None => compile_error,
                }
            })?;
        }
        let missing =
            definition.parameters.iter().zip(&arguments).find(|(parameter, argument)| {
                !parameter.is_optional && matches!(argument, Argument::Missing)
            });
        if let Some((parameter, _)) = missing {
            let message = format!(
                "`{}` requires `{}`: it takes {}",
                definition.name,
                parameter.name,
                format_parameters(definition)
            );
            return Err(CompileError::new(call.at, message));
        }
        let mut arguments = Self(arguments);
        let compile_error =
            |message: String| CompileError::new(call.at, format!("`{}`: {message}", definition.name));
        // A Grok pattern is compiled last, because it depends on the other arguments.
        if let Some(at) =
            definition.parameters.iter().position(|parameter| parameter.kind == ParameterType::Grok)
            && let Some(Datum::Plain(Value::Text(text))) = arguments.constant(at)
        {
            let grok = Grok::new(text, &arguments).map_err(compile_error)?;
            arguments.0[at] = Argument::Grok(Box::new(grok));
        }
        (definition.check)(&arguments).map_err(compile_error)?;
        Ok(arguments)
    }
}

fn parameter_index(
    definition: &'static FunctionDef,
    name: &str,
    call_argument: &Written,
) -> Result<usize, CompileError> {
    // `resolveConflicts` is the same as `resolve_conflicts`.
    let camel_case_name = to_camel_case(name);
    definition
        .parameters
        .iter()
        .position(|parameter| to_camel_case(parameter.name) == camel_case_name)
        .ok_or_else(|| {
            let message = format!("`{}` has no parameter `{name}`", definition.name);
            let names = definition.parameters.iter().map(|parameter| parameter.name);
            CompileError::new(call_argument.value.at, with_suggestion(message, name, names))
        })
}

/// Formats the parameter list for error messages.
fn format_parameters(definition: &FunctionDef) -> String {
    let names = definition.parameters.iter().map(|parameter| {
        if parameter.is_optional { format!("[{}]", parameter.name) } else { parameter.name.to_owned() }
    });
    let names: Vec<String> = names.collect();
    if names.is_empty() { "nothing".to_owned() } else { format!("({})", names.join(", ")) }
}

impl Parameter {
    fn argument(&self, node: &Node, compiler: Compiler) -> Result<Argument, CompileError> {
        let expected = |description: &str| CompileError::new(node.at, format!("expected {description}"));
        Ok(match (self.kind, &node.kind) {
            (ParameterType::Path, NodeKind::Path(path)) => {
                Argument::Path(ResolvedPath::compile(path, compiler)?)
            }
            (ParameterType::Path, _) => return Err(expected("a path")),
            (ParameterType::TextLiteral, NodeKind::Text(text)) => Argument::TextLiteral(text.as_str().into()),
            (ParameterType::TextLiteral, _) => return Err(expected("a string literal")),
            (ParameterType::IntLiteral, NodeKind::Int(number)) => Argument::IntLiteral(*number),
            (ParameterType::IntLiteral, _) => return Err(expected("an integer")),
            (ParameterType::DoubleLiteral, NodeKind::Double(number)) => Argument::DoubleLiteral(*number),
            (ParameterType::DoubleLiteral, _) => return Err(expected("a float literal, such as `2.0`")),
            (ParameterType::BoolLiteral, NodeKind::Bool(flag)) => Argument::BoolLiteral(*flag),
            (ParameterType::BoolLiteral, _) => return Err(expected("`true` or `false`")),
            (ParameterType::TextLiteralList, NodeKind::List(nodes)) => {
                Argument::TextLiteralList(elements(nodes, |node| match &node.kind {
                    NodeKind::Text(text) => Ok(text.as_str().into()),
                    _ => Err(CompileError::new(node.at, "expected a string literal")),
                })?)
            }
            (
                ParameterType::AnyList | ParameterType::TextList | ParameterType::TextLikeList,
                NodeKind::List(nodes),
            ) => {
                let element_type = match self.kind {
                    ParameterType::TextList => ParameterType::Text,
                    ParameterType::TextLikeList => ParameterType::TextLike,
                    _ => ParameterType::Any,
                };
                Argument::Values(elements(nodes, |node| element_type.expression(node, compiler))?)
            }
            (
                ParameterType::TextLiteralList
                | ParameterType::AnyList
                | ParameterType::TextList
                | ParameterType::TextLikeList,
                _,
            ) => {
                return Err(expected("a list literal"));
            }
            (ParameterType::Pattern | ParameterType::Glob, _) => self.pattern(node, compiler)?,
            (ParameterType::Function, NodeKind::Name(name)) => {
                let definition = super::find(name, compiler.context)
                    .map_err(|message| CompileError::new(node.at, message))?;
                if definition.parameters.len() != 1
                    || !matches!(definition.implementation, Implementation::Converter(_))
                {
                    return Err(CompileError::new(
                        node.at,
                        format!("`{name}` is not a converter with one parameter"),
                    ));
                }
                Argument::Function(definition)
            }
            (ParameterType::TimeFormat, NodeKind::Text(text)) => {
                let time_format =
                    TimeFormat::new(text).map_err(|message| CompileError::new(node.at, message))?;
                Argument::TimeFormat(Box::new(time_format))
            }
            (ParameterType::TimeLayout, NodeKind::Text(text)) => Argument::TimeLayout(
                TimeLayout::new(text).map_err(|message| CompileError::new(node.at, message))?,
            ),
            (ParameterType::Locale, NodeKind::Text(tag)) => {
                Argument::Locale(Locale::new(tag).map_err(|message| CompileError::new(node.at, message))?)
            }
            (ParameterType::XPath, NodeKind::Text(text)) if text.is_empty() && self.is_optional => {
                Argument::Missing
            }
            (ParameterType::XPath, NodeKind::Text(text)) => {
                let xpath = XPath::new(text).map_err(|message| CompileError::new(node.at, message))?;
                Argument::XPath(Box::new(xpath))
            }
            (ParameterType::Zone, NodeKind::Text(name)) if name.is_empty() => Argument::Missing,
            (ParameterType::Zone, NodeKind::Text(name)) => {
                let zone = if name == "Local" { Ok(TimeZone::system()) } else { TimeZone::get(name) };
                Argument::Zone(
                    zone.map_err(|_| CompileError::new(node.at, format!("unknown time zone {name:?}")))?,
                )
            }
            (
                ParameterType::TimeFormat
                | ParameterType::TimeLayout
                | ParameterType::Zone
                | ParameterType::Locale
                | ParameterType::XPath,
                _,
            ) => return Err(expected("a string literal")),
            (ParameterType::Function, _) => return Err(expected("a function name")),
            _ => Argument::Value(self.kind.expression(node, compiler)?),
        })
    }

    fn pattern(&self, node: &Node, compiler: Compiler) -> Result<Argument, CompileError> {
        let syntax =
            if self.kind == ParameterType::Glob { PatternSyntax::Glob } else { PatternSyntax::Regex };
        let expression = ParameterType::Text.expression(node, compiler)?;
        let Expression::Constant(Datum::Plain(Value::Text(text))) = &expression else {
            return Ok(Argument::Dynamic(expression, syntax));
        };
        let pattern = syntax.compile(text).map_err(|message| CompileError::new(node.at, message))?;
        Ok(Argument::Pattern(Box::new(pattern)))
    }
}

fn elements<T>(
    nodes: &[Node],
    read: impl FnMut(&Node) -> Result<T, CompileError>,
) -> Result<Vec<T>, CompileError> {
    nodes.iter().map(read).collect()
}

impl ParameterType {
    fn expression(self, node: &Node, compiler: Compiler) -> Result<Expression, CompileError> {
        let expression = compiler.expression(node)?;
        if let Expression::Constant(datum) = &expression {
            self.accepts(datum.clone()).map_err(|error| CompileError::new(node.at, error.to_string()))?;
        }
        Ok(expression)
    }

    /// Checks that a value has this type.
    fn accepts(self, datum: Datum<'_>) -> Result<(), RunError> {
        match self {
            Self::Text | Self::Grok => datum.into_text().map(drop),
            Self::Int => datum.into_int().map(drop),
            Self::Bool => datum.into_bool().map(drop),
            Self::Double => datum.into_double().map(drop),
            Self::Map => datum.into_map().map(drop),
            Self::List => datum.into_list().map(drop),
            Self::Time => datum.into_time().map(drop),
            Self::Duration => datum.into_duration().map(drop),
            Self::TextLike => datum.to_text().map(drop),
            Self::IntLike => datum.to_int().map(drop),
            Self::DoubleLike => datum.to_double().map(drop),
            Self::BoolLike => datum.to_bool().map(drop),
            Self::BytesLike => datum.to_bytes().map(drop),
            _ => Ok(()),
        }
    }
}

/// Typed accessors for functions, by parameter index.
impl Arguments {
    pub(super) fn is_given(&self, at: usize) -> bool {
        !matches!(self.0.get(at), None | Some(Argument::Missing))
    }

    /// Returns whether the argument is an empty list.
    pub(super) fn is_empty(&self, at: usize) -> bool {
        matches!(self.0.get(at), Some(Argument::Values(elements)) if elements.is_empty())
    }

    /// Returns the value of a constant argument, for validation at parse time.
    pub(super) fn constant(&self, at: usize) -> Option<&Datum<'static>> {
        if let Some(Argument::Value(Expression::Constant(datum))) = self.0.get(at) {
            Some(datum)
        } else {
            None
        }
    }

    /// Iterates over the constants in a list argument.
    pub(super) fn constants(&self, at: usize) -> impl Iterator<Item = &Datum<'static>> {
        let elements =
            if let Some(Argument::Values(elements)) = self.0.get(at) { elements.as_slice() } else { &[] };
        elements
            .iter()
            .filter_map(|value| if let Expression::Constant(datum) = value { Some(datum) } else { None })
    }

    /// Evaluates an argument of any type. An omitted argument yields `nil`.
    pub(super) fn value<'v>(
        &'v self,
        at: usize,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Datum<'v>, RunError> {
        if let Some(Argument::Value(expression)) = self.0.get(at) {
            expression.eval(eval_context)
        } else {
            Ok(NIL)
        }
    }

    pub(super) fn text<'v>(
        &'v self,
        at: usize,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Cow<'v, str>, RunError> {
        self.value(at, eval_context)?.into_text()
    }

    pub(super) fn int<'v>(&'v self, at: usize, eval_context: EvalContext<'_, 'v>) -> Result<i64, RunError> {
        self.value(at, eval_context)?.into_int()
    }

    /// Evaluates the elements of a list argument.
    pub(super) fn values<'v>(
        &'v self,
        at: usize,
        eval_context: EvalContext<'_, 'v>,
    ) -> impl Iterator<Item = Result<Datum<'v>, RunError>> {
        let elements =
            if let Some(Argument::Values(elements)) = self.0.get(at) { elements.as_slice() } else { &[] };
        elements.iter().map(move |expression| expression.eval(eval_context))
    }

    pub(super) fn path(&self, at: usize) -> Result<&ResolvedPath, RunError> {
        if let Some(Argument::Path(path)) = self.0.get(at) {
            Ok(path)
        } else {
            Err("missing path argument".into())
        }
    }

    pub(super) fn text_literal(&self, at: usize) -> Option<&str> {
        if let Some(Argument::TextLiteral(text_literal)) = self.0.get(at) { Some(text_literal) } else { None }
    }

    pub(super) fn text_literals(&self, at: usize) -> &[Box<str>] {
        if let Some(Argument::TextLiteralList(text_literals)) = self.0.get(at) { text_literals } else { &[] }
    }

    pub(super) fn int_literal(&self, at: usize) -> Option<i64> {
        if let Some(Argument::IntLiteral(number)) = self.0.get(at) { Some(*number) } else { None }
    }

    pub(super) fn double_literal(&self, at: usize) -> Option<f64> {
        if let Some(Argument::DoubleLiteral(number)) = self.0.get(at) { Some(*number) } else { None }
    }

    pub(super) fn bool_literal(&self, at: usize) -> Option<bool> {
        if let Some(Argument::BoolLiteral(flag)) = self.0.get(at) { Some(*flag) } else { None }
    }

    pub(super) fn time_format(&self, at: usize) -> Result<&TimeFormat, RunError> {
        if let Some(Argument::TimeFormat(time_format)) = self.0.get(at) {
            Ok(time_format)
        } else {
            Err("missing format argument".into())
        }
    }

    pub(super) fn time_layout(&self, at: usize) -> Result<&TimeLayout, RunError> {
        if let Some(Argument::TimeLayout(layout)) = self.0.get(at) {
            Ok(layout)
        } else {
            Err("missing format argument".into())
        }
    }

    pub(super) fn locale(&self, at: usize) -> Locale {
        if let Some(Argument::Locale(locale)) = self.0.get(at) { *locale } else { Locale::ENGLISH }
    }

    pub(super) fn xpath(&self, at: usize) -> Option<&XPath> {
        if let Some(Argument::XPath(xpath)) = self.0.get(at) { Some(xpath) } else { None }
    }

    pub(super) fn zone(&self, at: usize) -> Option<&TimeZone> {
        if let Some(Argument::Zone(zone)) = self.0.get(at) { Some(zone) } else { None }
    }

    /// Returns the compiled Grok pattern, or `None` if it is only known at run time.
    pub(super) fn grok(&self, at: usize) -> Option<&Grok> {
        if let Some(Argument::Grok(grok)) = self.0.get(at) { Some(grok) } else { None }
    }

    pub(super) fn pattern<'v>(
        &'v self,
        at: usize,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<Cow<'v, Pattern>, RunError> {
        match self.0.get(at) {
            Some(Argument::Pattern(pattern)) => Ok(Cow::Borrowed(pattern)),
            Some(Argument::Dynamic(expression, syntax)) => {
                let text = expression.eval(eval_context)?.into_text()?;
                Ok(Cow::Owned(syntax.compile(&text)?))
            }
            _ => Err("missing pattern argument".into()),
        }
    }

    /// Applies the function argument at `at` to `text`. Returns `text` unchanged if the argument is omitted.
    pub(super) fn apply_function<'t>(
        &self,
        at: usize,
        text: Cow<'t, str>,
        eval_context: EvalContext<'_, '_>,
    ) -> Result<Cow<'t, str>, RunError> {
        let Some(Argument::Function(FunctionDef {
            implementation: Implementation::Converter(function), ..
        })) = self.0.get(at)
        else {
            return Ok(text);
        };
        let input = Expression::Constant(text.into_owned().into());
        let arguments = Self(vec![Argument::Value(input)]);
        let result =
            function(&arguments, EvalContext { entry: eval_context.entry, scratch: eval_context.scratch })?;
        Ok(result.into_text()?.into_owned().into())
    }
}
