//! Parses expressions by precedence climbing, and rejects the syntax that is not supported.

use go_compat::string::{split_literal, unquote};
use ottl::parsing::Pattern;

use super::functions::FUNCTIONS;
use super::literal::parse_number;
use super::operator::BinaryOp;
use super::predicates::{Function, PREDICATE_FUNCTIONS, PredicateCall};
use super::scope::Slot;
use super::time::{self, TIME_FUNCTIONS, TimeExpression, TimeQuery};
use super::{Expression, Pointer};
use crate::entry::{Value, expect_text, text_value};
use crate::field::Root;

/// Limits the depth of the tree, and therefore the recursion of the parser and the evaluator.
const MAX_DEPTH: usize = 100;
const PIPE: u8 = 0;
const COMPARISON: u8 = 3;
const NOT: u8 = 6;
const NEGATION: u8 = 8;

/// The spelling, meaning and precedence of each binary operator. If one spelling is a prefix of
/// another, the longer one comes first.
const OPERATORS: &[(&str, BinaryOp, u8)] = &[
    ("||", BinaryOp::Or, 1),
    ("or", BinaryOp::Or, 1),
    ("&&", BinaryOp::And, 2),
    ("and", BinaryOp::And, 2),
    ("==", BinaryOp::Equal, COMPARISON),
    ("!=", BinaryOp::NotEqual, COMPARISON),
    ("<=", BinaryOp::LessOrEqual, COMPARISON),
    (">=", BinaryOp::GreaterOrEqual, COMPARISON),
    ("<", BinaryOp::Less, COMPARISON),
    (">", BinaryOp::Greater, COMPARISON),
    ("in", BinaryOp::In, COMPARISON),
    ("matches", BinaryOp::Matches, COMPARISON),
    ("contains", BinaryOp::Contains, COMPARISON),
    ("startsWith", BinaryOp::StartsWith, COMPARISON),
    ("endsWith", BinaryOp::EndsWith, COMPARISON),
    ("..", BinaryOp::Range, 4),
    ("+", BinaryOp::Add, 5),
    ("-", BinaryOp::Subtract, 5),
    ("*", BinaryOp::Multiply, 7),
    ("/", BinaryOp::Divide, 7),
    ("%", BinaryOp::Remainder, 7),
    ("??", BinaryOp::Coalesce, 9),
];

pub(super) fn parse(text: &str) -> Result<Expression, String> {
    let mut parser = Parser { rest: text.trim_start(), enclosing: None, variables: Vec::new() };
    let result = match parser.conditional(0) {
        Ok(_) if !parser.rest.is_empty() => Err(parser.unexpected()),
        result => result,
    };
    let column = text[..text.len() - parser.rest.len()].chars().count() + 1;
    result.map_err(|error| format!("column {column}: {error}"))
}

struct Parser<'a> {
    /// The remaining input, without leading whitespace.
    rest: &'a str,
    /// The function of the innermost predicate that is being parsed.
    enclosing: Option<Function>,
    /// The names of the variables in scope, in the order of their slots.
    variables: Vec<&'a str>,
}

fn is_name_character(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

fn deeper(depth: usize) -> Result<usize, String> {
    if depth < MAX_DEPTH { Ok(depth + 1) } else { Err("the expression is too complex; split it".to_owned()) }
}

impl<'a> Parser<'a> {
    fn advance(&mut self, length: usize) -> &'a str {
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest.trim_start();
        token
    }

    /// Consumes a symbol or a whole word if it is next.
    fn accept(&mut self, token: &str) -> bool {
        let Some(after) = self.rest.strip_prefix(token) else { return false };
        let is_whole = !token.ends_with(is_name_character) || !after.starts_with(is_name_character);
        if is_whole {
            self.advance(token.len());
        }
        is_whole
    }

    fn require(&mut self, token: &str) -> Result<(), String> {
        if self.accept(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&self) -> String {
        match self.rest.chars().next() {
            None => "the expression is incomplete".to_owned(),
            Some(next) => format!(
                "unexpected {next:?}; only a subset of the Expr language is supported, so use \
                 otelcol.processor.transform for other syntax"
            ),
        }
    }

    fn name(&mut self) -> Result<&'a str, String> {
        match self.rest.find(|next: char| !is_name_character(next)).unwrap_or(self.rest.len()) {
            0 => Err(self.unexpected()),
            length => Ok(self.advance(length)),
        }
    }

    fn conditional(&mut self, depth: usize) -> Result<Expression, String> {
        let depth = deeper(depth)?;
        if self.accept("let") {
            return self.declaration(depth);
        }

        let condition = self.binary(PIPE, depth)?;
        if !self.accept("?") {
            return Ok(condition);
        }
        let then = self.conditional(depth)?;
        self.require(":")?;
        Ok(Expression::Conditional(condition.into(), then.into(), self.conditional(depth)?.into()))
    }

    /// Parses the rest of `let name = value; body` after the keyword.
    fn declaration(&mut self, depth: usize) -> Result<Expression, String> {
        if self.rest.starts_with(|next: char| next.is_ascii_digit()) {
            return Err(self.unexpected());
        }

        let name = self.name()?;
        if self.named_value(name).is_some() {
            return Err(format!("`{name}` is already defined; choose another name"));
        }

        self.require("=")?;
        let value = self.conditional(depth)?;
        if let Expression::Time(_) = value {
            return Err("a variable cannot hold a time or a duration; repeat its expression".to_owned());
        }
        self.require(";")?;

        let slot = Slot(self.variables.len());
        self.variables.push(name);
        let body = self.conditional(depth)?;
        self.variables.pop();

        Ok(Expression::Let { slot, value: value.into(), body: body.into() })
    }

    /// Parses the rest of `value | f(b)`, which is another spelling of `f(value, b)`.
    fn piped_call(&mut self, value: Expression, depth: usize) -> Result<Expression, String> {
        let name = self.name()?;
        self.require("(")?;
        self.call(name, Some(value), depth)
    }

    fn binary(&mut self, min_precedence: u8, mut depth: usize) -> Result<Expression, String> {
        depth = deeper(depth)?;
        let mut left = self.unary(depth)?;
        let mut was_ordering = false;
        loop {
            // A pipe passes everything to its left, and its result is the left operand of any next operator.
            if min_precedence == PIPE && !self.rest.starts_with("||") && self.accept("|") {
                depth = deeper(depth)?;
                left = self.piped_call(left, depth)?;
                was_ordering = false;
                continue;
            }

            let start = self.rest;
            let is_negated = self.accept("not");
            let found = OPERATORS.iter().find(|(spelling, ..)| self.accept(spelling));
            let Some(&(_, operator, precedence)) = found.filter(|found| found.2 >= min_precedence) else {
                self.rest = start;
                return Ok(left);
            };
            let is_ordering = operator.is_ordering();
            if is_ordering && was_ordering {
                return Err("chained comparisons are not supported; join them with `and`".to_owned());
            }
            if is_negated && !operator.can_be_negated() {
                return Err(format!("`not` cannot precede `{operator}`"));
            }
            was_ordering = is_ordering;
            depth = deeper(depth)?;
            left = match (operator, self.binary(precedence + 1, depth)?) {
                (BinaryOp::Matches, Expression::Literal(Value::Text(pattern))) => {
                    Expression::Matches(left.into(), Pattern::new(&pattern)?.regex)
                }
                (BinaryOp::Matches, _) => {
                    return Err("the pattern after `matches` must be a string literal".to_owned());
                }
                (BinaryOp::Range, right) => Expression::Range(left.into(), right.into()),
                (_, right)
                    if matches!((&left, &right), (Expression::Time(_), _) | (_, Expression::Time(_))) =>
                {
                    time::compile_binary(operator, left, right)?
                }
                (_, right) => Expression::Binary(operator, left.into(), right.into()),
            };
            if is_negated {
                left = Expression::Not(left.into());
            }
        }
    }

    fn unary(&mut self, mut depth: usize) -> Result<Expression, String> {
        if self.accept("!") || self.accept("not") {
            return Ok(Expression::Not(self.binary(NOT, depth)?.into()));
        }
        if self.accept("-") {
            let zero = Expression::Literal(Value::Int(0));
            return Ok(Expression::Binary(
                BinaryOp::Subtract,
                zero.into(),
                self.binary(NEGATION, depth)?.into(),
            ));
        }
        let mut value = self.primary(depth)?;
        // After `?.`, nil passes through the rest of the chain.
        let mut is_optional = false;
        loop {
            let is_optional_access = self.accept("?.");
            is_optional |= is_optional_access;

            value = if self.accept("[") {
                self.subscript(value, is_optional, depth)?
            } else if is_optional_access || (!self.rest.starts_with("..") && self.accept(".")) {
                let name = self.name()?;
                match value {
                    Expression::Time(receiver) => self.time_method(receiver, name, depth)?,
                    _ => Expression::Member(
                        value.into(),
                        Expression::Literal(text_value(name)).into(),
                        is_optional,
                    ),
                }
            } else {
                return Ok(value);
            };
            depth = deeper(depth)?;
        }
    }

    /// Parses the arguments of a method of a time or a duration.
    fn time_method(
        &mut self,
        receiver: Box<TimeExpression>,
        name: &str,
        depth: usize,
    ) -> Result<Expression, String> {
        self.require("(")?;
        if name != "In" {
            return time::compile_method(*receiver, name, self.list(")", depth)?);
        }

        let is_zone = self.accept("timezone") && self.accept("(") && self.rest.starts_with(['"', '\'', '`']);
        if !is_zone {
            return Err("In() needs a literal zone, as in In(timezone('Europe/Zurich'))".to_owned());
        }
        let zone = time::load_zone(expect_text(&self.string()?)?)?;

        self.require(")")?;
        self.require(")")?;
        Ok(TimeExpression::InZone(receiver, zone).into())
    }

    /// Parses the rest of `parent[key]` or `parent[from:to]` after the opening bracket.
    fn subscript(
        &mut self,
        parent: Expression,
        is_optional: bool,
        depth: usize,
    ) -> Result<Expression, String> {
        let first = self.optional_bound(':', depth)?;

        let expression = if self.accept(":") {
            let to = self.optional_bound(']', depth)?;
            Expression::Slice { parent: parent.into(), from: first.into(), to: to.into() }
        } else {
            Expression::Member(parent.into(), first.into(), is_optional)
        };

        self.require("]")?;
        Ok(expression)
    }

    /// Parses an expression, or returns nil if `terminator` is next.
    fn optional_bound(&mut self, terminator: char, depth: usize) -> Result<Expression, String> {
        if self.rest.starts_with(terminator) {
            return Ok(Expression::Literal(Value::Empty));
        }
        self.conditional(depth)
    }

    fn primary(&mut self, depth: usize) -> Result<Expression, String> {
        if self.accept("(") {
            let inner = self.conditional(depth)?;
            return self.require(")").map(|()| inner);
        }
        if self.accept("[") {
            return self.list("]", depth).map(Expression::List);
        }
        if self.accept("{") {
            return self.map(depth);
        }
        match self.rest.chars().next() {
            Some('"' | '\'' | '`') => return self.string().map(Expression::Literal),
            Some('0'..='9') => return self.number().map(Expression::Literal),
            Some('#' | '.') => return self.pointer().map(Expression::Pointer),
            _ => {}
        }
        let name = self.name()?;
        if self.accept("(") {
            return self.call(name, None, depth);
        }

        self.named_value(name).ok_or_else(|| {
            format!(
                "`{name}` is not supported; the variables are body, attributes, resource and those of `let`"
            )
        })
    }

    /// Returns the constant or the variable with this name.
    fn named_value(&self, name: &str) -> Option<Expression> {
        if let Some(position) = self.variables.iter().position(|variable| *variable == name) {
            return Some(Expression::Variable(Slot(position)));
        }

        Some(match name {
            "nil" => Expression::Literal(Value::Empty),
            "true" | "false" => Expression::Literal(Value::Bool(name == "true")),
            "$" => Expression::Root(Root::Body),
            _ => Expression::Root(Root::for_name(name)?),
        })
    }

    /// Parses `#`, `#index` or `#acc`. `.name` is short for `#.name`, and its dot is left to the caller.
    fn pointer(&mut self) -> Result<Pointer, String> {
        let Some(function) = self.enclosing else {
            return Err("`#` and `.name` are allowed only in a predicate, as in any(list, # > 1)".to_owned());
        };

        if self.accept("#index") {
            return Ok(Pointer::Index);
        }
        if self.accept("#acc") {
            return match function {
                Function::Reduce => Ok(Pointer::Accumulator),
                _ => Err("`#acc` is allowed only in the predicate of reduce()".to_owned()),
            };
        }

        self.accept("#");
        Ok(Pointer::Element)
    }

    /// Parses the arguments of a function. `piped` becomes the first one.
    fn call(&mut self, name: &str, piped: Option<Expression>, depth: usize) -> Result<Expression, String> {
        if let Some(&(_, function)) = PREDICATE_FUNCTIONS.iter().find(|function| function.0 == name) {
            return self.predicate_call(name, function, piped, depth);
        }

        if TIME_FUNCTIONS.contains(&name) {
            return time::compile_call(name, piped.into_iter().chain(self.list(")", depth)?).collect());
        }

        let Some(&(name, min, max)) = FUNCTIONS.iter().find(|function| function.0 == name) else {
            let mut names: Vec<&str> = FUNCTIONS.iter().map(|function| function.0).collect();
            names.extend(PREDICATE_FUNCTIONS.iter().map(|function| function.0));
            names.extend(TIME_FUNCTIONS);
            names.sort_unstable();
            return Err(format!(
                "{name}() is not supported; use one of {}, or otelcol.processor.transform",
                names.join(", ")
            ));
        };
        let arguments: Vec<Expression> = piped.into_iter().chain(self.list(")", depth)?).collect();
        if !(min..=max).contains(&arguments.len()) {
            return Err(format!("{name}() with {} arguments is not supported", arguments.len()));
        }

        // A function would get the text of a time, so its result would differ from Expr's.
        if name != "string" && arguments.iter().any(|argument| matches!(argument, Expression::Time(_))) {
            return Err(format!(
                "{name}() does not accept a time or a duration; convert it with Format(), Unix() or Seconds()"
            ));
        }
        Ok(Expression::Call(name, arguments))
    }

    /// Like [`Parser::call`], for a function whose second argument is a predicate.
    fn predicate_call(
        &mut self,
        name: &str,
        function: Function,
        piped: Option<Expression>,
        depth: usize,
    ) -> Result<Expression, String> {
        let mut arguments = Vec::from_iter(piped);
        while !self.accept(")") {
            let is_predicate = arguments.len() == 1;
            arguments.push(if is_predicate {
                self.predicate(function, depth)?
            } else {
                self.conditional(depth)?
            });

            if !self.accept(",") {
                self.require(")")?;
                break;
            }
        }

        let count = arguments.len();
        let mut arguments = arguments.into_iter();
        let Some(list) = arguments.next().filter(|_| function.argument_counts().contains(&count)) else {
            return Err(format!("{name}() with {count} arguments is not supported"));
        };

        let predicate = match (function, arguments.next()) {
            (Function::SortBy, Some(Expression::Time(key))) => TimeQuery::SortKey(*key).into(),
            (_, predicate) => predicate.unwrap_or(Expression::Pointer(Pointer::Element)),
        };
        let call = PredicateCall { function, list, predicate, option: arguments.next() };
        Ok(Expression::Predicate(call.into()))
    }

    /// Parses a predicate, whose braces are optional.
    fn predicate(&mut self, function: Function, depth: usize) -> Result<Expression, String> {
        let outer = self.enclosing.replace(function);

        let has_braces = self.accept("{");
        let predicate = self.conditional(depth)?;
        if has_braces {
            self.require("}")?;
        }

        self.enclosing = outer;
        Ok(predicate)
    }

    fn list(&mut self, end: &str, depth: usize) -> Result<Vec<Expression>, String> {
        let mut items = Vec::new();
        while !self.accept(end) {
            items.push(self.conditional(depth)?);
            if !self.accept(",") {
                self.require(end)?;
                break;
            }
        }
        Ok(items)
    }

    /// Parses the rest of a map literal after the opening brace.
    fn map(&mut self, depth: usize) -> Result<Expression, String> {
        let mut pairs = Vec::new();

        while !self.accept("}") {
            let key = self.map_key(depth)?;
            self.require(":")?;
            pairs.push((key, self.conditional(depth)?));

            if !self.accept(",") {
                self.require("}")?;
                break;
            }
        }
        Ok(Expression::Map(pairs))
    }

    /// Parses a key. A name or a number stands for its own text, and an expression needs parentheses.
    fn map_key(&mut self, depth: usize) -> Result<Expression, String> {
        let key = match self.rest.chars().next() {
            Some('(') => return self.conditional(depth),
            Some('"' | '\'' | '`') => self.string()?,
            Some('0'..='9') => text_value(self.advance(self.number_length())),
            _ => text_value(self.name()?),
        };
        Ok(Expression::Literal(key))
    }

    fn string(&mut self) -> Result<Value<'static>, String> {
        let (literal, _) = split_literal(self.rest).ok_or("the string has no closing quote")?;
        let text = unquote(literal).map_err(|error| error.to_string())?;

        self.advance(literal.len());
        Ok(text.into())
    }

    fn number(&mut self) -> Result<Value<'static>, String> {
        let token = &self.rest[..self.number_length()];
        let value = parse_number(token).ok_or_else(|| format!("`{token}` is not a valid number"))?;

        self.advance(token.len());
        Ok(value)
    }

    /// Returns the length of the number that is next. It ends before the `..` of a range.
    fn number_length(&self) -> usize {
        let length = self.rest.find(|next: char| !is_name_character(next) && next != '.');
        let token = &self.rest[..length.unwrap_or(self.rest.len())];
        token.find("..").unwrap_or(token.len())
    }
}
