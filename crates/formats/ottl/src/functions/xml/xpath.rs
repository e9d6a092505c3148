//! Parses XPath 1.0 expressions (<https://www.w3.org/TR/xpath-10/>).

/// The maximum number of operands in an expression, which bounds the recursion over it.
const MAX_OPERANDS: usize = 64;

/// The binary operators, by increasing precedence.
const OPERATORS: [&[(&str, BinaryOp)]; 7] = [
    &[("or", BinaryOp::Or)],
    &[("and", BinaryOp::And)],
    &[("!=", BinaryOp::Compare(Comparison::NotEqual)), ("=", BinaryOp::Compare(Comparison::Equal))],
    &[
        ("<=", BinaryOp::Compare(Comparison::LessOrEqual)),
        (">=", BinaryOp::Compare(Comparison::GreaterOrEqual)),
        ("<", BinaryOp::Compare(Comparison::Less)),
        (">", BinaryOp::Compare(Comparison::Greater)),
    ],
    &[("+", BinaryOp::Add), ("-", BinaryOp::Subtract)],
    &[("*", BinaryOp::Multiply), ("div", BinaryOp::Divide), ("mod", BinaryOp::Remainder)],
    &[("|", BinaryOp::Union)],
];

const AXES: [(&str, Axis); 12] = [
    ("child", Axis::Child),
    ("attribute", Axis::Attribute),
    ("self", Axis::Current),
    ("parent", Axis::Parent),
    ("descendant", Axis::Descendant),
    ("descendant-or-self", Axis::DescendantOrSelf),
    ("ancestor", Axis::Ancestor),
    ("ancestor-or-self", Axis::AncestorOrSelf),
    ("following-sibling", Axis::FollowingSibling),
    ("preceding-sibling", Axis::PrecedingSibling),
    ("following", Axis::Following),
    ("preceding", Axis::Preceding),
];

/// The functions, with their minimum and maximum number of arguments.
const FUNCTIONS: &[(&str, usize, usize)] = &[
    ("true", 0, 0),
    ("false", 0, 0),
    ("last", 0, 0),
    ("position", 0, 0),
    ("not", 1, 1),
    ("boolean", 1, 1),
    ("count", 1, 1),
    ("sum", 1, 1),
    ("number", 0, 1),
    ("floor", 1, 1),
    ("ceiling", 1, 1),
    ("round", 1, 1),
    ("name", 0, 1),
    ("local-name", 0, 1),
    ("namespace-uri", 0, 1),
    ("string", 0, 1),
    ("string-length", 0, 1),
    ("normalize-space", 0, 1),
    ("lower-case", 1, 1),
    ("concat", 2, MAX_OPERANDS),
    ("contains", 2, 2),
    ("starts-with", 2, 2),
    ("ends-with", 2, 2),
    ("substring-before", 2, 2),
    ("substring-after", 2, 2),
    ("substring", 2, 3),
    ("translate", 3, 3),
];

#[derive(Debug)]
pub(in crate::functions) struct XPath(pub(super) Expr);

#[derive(Clone, Copy, Debug)]
pub(super) enum BinaryOp {
    Or,
    And,
    Union,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Compare(Comparison),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Debug)]
pub(super) enum Expr {
    Root,
    Context,
    Text(String),
    Number(f64),
    Binary(Box<Expr>, BinaryOp, Box<Expr>),
    Call(&'static str, Vec<Expr>),
    Matches(Box<Expr>, regex::Regex),
    /// A node set, the predicates that filter it, and the steps from its nodes.
    Path(Box<Expr>, Vec<Expr>, Vec<Step>),
}

#[derive(Debug)]
pub(super) struct Step {
    pub axis: Axis,
    pub test: Test,
    pub predicates: Vec<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Axis {
    Child,
    Attribute,
    Current,
    Parent,
    Descendant,
    DescendantOrSelf,
    Ancestor,
    AncestorOrSelf,
    FollowingSibling,
    PrecedingSibling,
    Following,
    Preceding,
}

#[derive(Debug)]
pub(super) enum Test {
    Node,
    Text,
    Comment,
    Instruction,
    Name(String),
    /// `*` or `prefix:*`, without the asterisk.
    Wildcard(String),
}

impl XPath {
    pub(in crate::functions) fn new(text: &str) -> Result<Self, String> {
        let mut parser = Parser { rest: text, operands: 0 };
        let parsed = parser.binary(0).and_then(|expr| match parser.rest.trim() {
            "" => Ok(Self(expr)),
            rest => Err(format!("unexpected `{rest}`")),
        });
        parsed.map_err(|reason| format!("invalid XPath {text:?}: {reason}"))
    }
}

struct Parser<'t> {
    rest: &'t str,
    operands: usize,
}

fn any_node(axis: Axis) -> Step {
    Step { axis, test: Test::Node, predicates: Vec::new() }
}

/// Splits off a leading name without a colon, which may be empty.
fn split_name(text: &str) -> (&str, &str) {
    if !text.starts_with(|first: char| first.is_alphabetic() || first == '_') {
        return ("", text);
    }
    let end = text.find(|next: char| !next.is_alphanumeric() && !"_-.".contains(next));
    text.split_at(end.unwrap_or(text.len()))
}

impl Parser<'_> {
    fn eat(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_start();
        let is_next = self.rest.starts_with(token);
        if is_next {
            self.rest = &self.rest[token.len()..];
        }
        is_next
    }

    fn require(&mut self, token: &str) -> Result<(), String> {
        if self.eat(token) { Ok(()) } else { Err(format!("missing `{token}`")) }
    }

    fn binary(&mut self, level: usize) -> Result<Expr, String> {
        let Some(operators) = OPERATORS.get(level) else { return self.operand() };
        let mut left = self.binary(level + 1)?;
        while let Some(&(_, operator)) = operators.iter().find(|(spelling, _)| self.eat(spelling)) {
            left = Expr::Binary(Box::new(left), operator, Box::new(self.binary(level + 1)?));
        }
        Ok(left)
    }

    fn operand(&mut self) -> Result<Expr, String> {
        self.operands += 1;
        if self.operands > MAX_OPERANDS {
            return Err(format!("more than {MAX_OPERANDS} operands; split the expression"));
        }
        if self.eat("-") {
            return Ok(Expr::Binary(
                Box::new(Expr::Number(0.0)),
                BinaryOp::Subtract,
                Box::new(self.operand()?),
            ));
        }
        let (mut predicates, mut steps) = (Vec::new(), Vec::new());
        let start = if let Some(after) = self.rest.strip_prefix('/') {
            if !after.trim_start().starts_with(|next: char| next.is_alphabetic() || "/_*@.".contains(next)) {
                self.rest = after;
            }
            Expr::Root
        } else if let Some(primary) = self.primary()? {
            predicates = self.predicates()?;
            primary
        } else {
            steps.push(self.step()?);
            Expr::Context
        };
        loop {
            if self.eat("//") {
                steps.push(any_node(Axis::DescendantOrSelf));
            } else if !self.eat("/") {
                break;
            }
            steps.push(self.step()?);
        }
        if predicates.is_empty() && steps.is_empty() {
            return Ok(start);
        }
        Ok(Expr::Path(Box::new(start), predicates, steps))
    }

    /// Parses a literal, a call or a parenthesized expression, if one is next.
    fn primary(&mut self) -> Result<Option<Expr>, String> {
        if self.eat("(") {
            let inner = self.binary(0)?;
            self.require(")")?;
            return Ok(Some(inner));
        }
        let text = self.rest;
        if text.starts_with(['"', '\'']) {
            let (literal, rest) = text[1..].split_once(&text[..1]).ok_or("unterminated string")?;
            self.rest = rest;
            return Ok(Some(Expr::Text(literal.to_owned())));
        }
        let end = text.find(|next: char| !next.is_ascii_digit() && next != '.').unwrap_or(text.len());
        if let Ok(number) = text[..end].parse::<f64>() {
            self.rest = &text[end..];
            return Ok(Some(Expr::Number(number)));
        }
        let (name, rest) = split_name(text);
        let Some(rest) = rest.trim_start().strip_prefix('(') else { return Ok(None) };
        if matches!(name, "node" | "text" | "comment" | "processing-instruction") {
            return Ok(None);
        }
        self.rest = rest;
        let mut arguments = Vec::new();
        while !self.eat(")") {
            if !arguments.is_empty() {
                self.require(",")?;
            }
            arguments.push(self.binary(0)?);
        }
        call(name, arguments).map(Some)
    }

    fn step(&mut self) -> Result<Step, String> {
        if self.eat("..") {
            return Ok(any_node(Axis::Parent));
        }
        if self.eat(".") {
            return Ok(Step { predicates: self.predicates()?, ..any_node(Axis::Current) });
        }
        let mut axis = Axis::Child;
        let (name, rest) = split_name(self.rest);
        if let Some(rest) = rest.trim_start().strip_prefix("::") {
            let found = AXES.iter().find(|(other, _)| *other == name);
            axis = found.ok_or_else(|| format!("unsupported axis `{name}`"))?.1;
            self.rest = rest;
        } else if self.eat("@") {
            axis = Axis::Attribute;
        }
        let test = self.test()?;
        Ok(Step { axis, test, predicates: self.predicates()? })
    }

    fn test(&mut self) -> Result<Test, String> {
        if self.eat("*") {
            return Ok(Test::Wildcard(String::new()));
        }
        let (name, rest) = split_name(self.rest);
        if name.is_empty() {
            return Err("missing name".to_owned());
        }
        self.rest = rest;
        if self.eat(":*") {
            return Ok(Test::Wildcard(format!("{name}:")));
        }
        if self.eat(":") {
            let (local, rest) = split_name(self.rest);
            self.rest = rest;
            return Ok(Test::Name(format!("{name}:{local}")));
        }
        if !self.eat("(") {
            return Ok(Test::Name(name.to_owned()));
        }
        self.require(")")?;
        match name {
            "node" => Ok(Test::Node),
            "text" => Ok(Test::Text),
            "comment" => Ok(Test::Comment),
            "processing-instruction" => Ok(Test::Instruction),
            _ => Err(format!("unknown node type `{name}`")),
        }
    }

    fn predicates(&mut self) -> Result<Vec<Expr>, String> {
        let mut predicates = Vec::new();
        while self.eat("[") {
            predicates.push(self.binary(0)?);
            self.require("]")?;
        }
        Ok(predicates)
    }
}

fn call(name: &str, mut arguments: Vec<Expr>) -> Result<Expr, String> {
    if name == "matches" {
        let [_, Expr::Text(pattern)] = arguments.as_slice() else {
            return Err("`matches` takes a value and a string literal".to_owned());
        };
        let pattern = regex::Regex::new(pattern).map_err(|error| error.to_string())?;
        return Ok(Expr::Matches(Box::new(arguments.swap_remove(0)), pattern));
    }
    let Some(&(name, min, max)) = FUNCTIONS.iter().find(|function| function.0 == name) else {
        return Err(format!("unsupported function `{name}`; use the functions of XPath 1.0"));
    };
    if !(min..=max).contains(&arguments.len()) {
        return Err(format!("wrong number of arguments for `{name}`"));
    }
    if arguments.is_empty() && max == 1 {
        arguments.push(Expr::Context);
    }
    Ok(Expr::Call(name, arguments))
}
