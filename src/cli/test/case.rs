//! Parses test files.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use syntax::ast::{Block, Body, Expr};
use syntax::{FromValue as _, Scope, Stability, StdlibOptions, Value, eval, stdlib};

/// A test.
pub struct TestCase {
    pub name: String,
    /// The exports of mocked components, by ID.
    pub mocks: HashMap<String, Value>,
    /// Environment variables.
    pub env: Vec<(String, String)>,
    pub sends: Vec<SendStep>,
    pub expects: Vec<Expectation>,
}

/// Data, and the receiver that gets it.
pub struct SendStep {
    pub at: Expr,
    pub data: Vec<(String, String)>,
}

/// An assertion of a test.
pub struct Expectation {
    /// Its location for messages: `file:line`.
    pub location: String,
    pub kind: ExpectKind,
    /// The range of the expected value, for `--update`.
    pub value_range: Range<usize>,
}

/// Kinds of expectations.
pub enum ExpectKind {
    /// Expects lines of one of [`SIGNALS`] at a receiver. With `partial`, additional lines are allowed.
    Lines { at: Expr, data: &'static str, lines: String, partial: bool },
    /// Expects an expression to have a value.
    Equal { value: Expr, expected: Value },
}

/// The attributes that hold test data.
const SIGNALS: [&str; 3] = ["metrics", "logs", "traces"];

/// Parses a test file.
///
/// # Errors
/// The file is invalid. The message has the location.
pub fn read(name: &str, text: &str) -> Result<Vec<TestCase>, String> {
    let (file, diagnostics) = syntax::parse(name, text);
    if diagnostics.has_errors() {
        return Err(diagnostics.to_string());
    }
    let scope = stdlib_scope();
    let reader = TestFileParser { name, scope: &scope };
    let cases: Result<Vec<TestCase>, String> = file.body.blocks().map(|block| reader.case(block)).collect();
    cases.and_then(
        |cases| if cases.is_empty() { Err(format!("{name} has no `test` block")) } else { Ok(cases) },
    )
}

/// Returns the standard library's scope.
pub fn stdlib_scope() -> Scope {
    let version = crate::release::VERSION.to_owned();
    stdlib::root(&StdlibOptions { stability: Stability::Experimental, version })
}

struct TestFileParser<'a> {
    name: &'a str,
    scope: &'a Scope,
}

impl TestFileParser<'_> {
    fn error_at(&self, block: &Block, message: &str) -> String {
        format!("{}:{}: {message}", self.name, block.header_span().start.line)
    }

    /// Rejects unknown attributes, so that a typo cannot make a test pass.
    fn check_names(&self, block: &Block, allowed: &[&str]) -> Result<(), String> {
        let unknown = block.body.attributes().find(|attribute| !allowed.contains(&&*attribute.name.name));
        match unknown {
            Some(unknown) => Err(self.error_at(
                block,
                &format!("unknown attribute {}; expected one of {}", unknown.name.name, allowed.join(", ")),
            )),
            None => Ok(()),
        }
    }

    fn case(&self, block: &Block) -> Result<TestCase, String> {
        let name = match (&*block.full_name(), &block.label) {
            ("test", Some(label)) => label.name.to_string(),
            ("test", None) => return Err(self.error_at(block, "a test needs a name: test \"name\" { … }")),
            (other, _) => return Err(self.error_at(block, &format!("unknown block {other}; expected test"))),
        };
        self.check_names(block, &["env"])?;
        let mut case =
            TestCase { name, mocks: HashMap::new(), env: Vec::new(), sends: Vec::new(), expects: Vec::new() };
        for inner in block.body.blocks() {
            match &*inner.full_name() {
                "given" => {
                    for component in inner.body.blocks() {
                        case.mocks.insert(component.id(), self.values(&component.body)?);
                    }
                }
                "send" => case.sends.push(self.send(inner)?),
                "expect" => case.expects.push(self.expect(inner)?),
                other => {
                    return Err(self.error_at(
                        inner,
                        &format!("unknown block {other}; expected one of given, send, expect"),
                    ));
                }
            }
        }
        if let Some(env) = block.body.attributes().find(|attribute| &*attribute.name.name == "env") {
            let variables = BTreeMap::<String, String>::from_value(&self.eval(&env.value)?);
            case.env.extend(variables.map_err(|error| self.error_at(block, &error.to_string()))?);
        }
        if case.expects.is_empty() {
            return Err(self.error_at(block, "the test has no expect block"));
        }
        Ok(case)
    }

    fn eval(&self, expression: &Expr) -> Result<Value, String> {
        eval(expression, self.scope).map_err(|error| error.to_string())
    }

    fn values(&self, body: &Body) -> Result<Value, String> {
        let values = body
            .attributes()
            .map(|attribute| Ok((attribute.name.name.to_string(), self.eval(&attribute.value)?)));
        Ok(Value::object(values.collect::<Result<_, String>>()?))
    }

    fn attribute<'b>(&self, block: &'b Block, name: &str) -> Option<&'b Expr> {
        block
            .body
            .attributes()
            .find(|attribute| &*attribute.name.name == name)
            .map(|attribute| &attribute.value)
    }

    fn text(&self, block: &Block, expression: &Expr) -> Result<String, String> {
        String::from_value(&self.eval(expression)?).map_err(|error| self.error_at(block, &error.to_string()))
    }

    fn send(&self, block: &Block) -> Result<SendStep, String> {
        self.check_names(block, &["at", "metrics", "logs", "traces"])?;
        let at = self
            .attribute(block, "at")
            .ok_or_else(|| self.error_at(block, "missing `at`, which must name the receiver"))?;
        let mut data = Vec::new();
        for name in SIGNALS {
            if let Some(expression) = self.attribute(block, name) {
                data.push((name.to_owned(), self.text(block, expression)?));
            }
        }
        if data.is_empty() {
            return Err(self.error_at(block, "the send block has no data: set metrics, logs or traces"));
        }
        Ok(SendStep { at: at.clone(), data })
    }

    fn expect(&self, block: &Block) -> Result<Expectation, String> {
        let location = format!("{}:{}", self.name, block.header_span().start.line);
        if let Some(value) = self.attribute(block, "value") {
            self.check_names(block, &["value", "equals"])?;
            let equals =
                self.attribute(block, "equals").ok_or_else(|| self.error_at(block, "`equals` is missing"))?;
            let kind = ExpectKind::Equal { value: value.clone(), expected: self.eval(equals)? };
            return Ok(Expectation { location, kind, value_range: equals.span.range() });
        }
        let at =
            self.attribute(block, "at").ok_or_else(|| self.error_at(block, "`at` or `value` is missing"))?;
        self.check_names(block, &["at", "metrics", "logs", "traces", "partial"])?;
        let mut expected_expr =
            SIGNALS.into_iter().filter_map(|name| Some((name, self.attribute(block, name)?)));
        let (first, second) = (expected_expr.next(), expected_expr.next());
        if second.is_some() {
            return Err(self.error_at(block, "an expect block may set only one of metrics, logs and traces"));
        }
        let (data, expected_expr) = first.ok_or_else(|| {
            self.error_at(block, "the expect block has no data: set metrics, logs or traces")
        })?;
        let partial = self.attribute(block, "partial").map(|expression| self.eval(expression)).transpose()?;
        let partial = match partial {
            None | Some(Value::Bool(false)) => false,
            Some(Value::Bool(true)) => true,
            Some(other) => {
                return Err(self.error_at(block, &format!("partial must be true or false, got {other}")));
            }
        };
        let kind =
            ExpectKind::Lines { at: at.clone(), data, lines: self.text(block, expected_expr)?, partial };
        Ok(Expectation { location, kind, value_range: expected_expr.span.range() })
    }
}
