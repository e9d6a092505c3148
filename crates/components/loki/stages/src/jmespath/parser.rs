//! A Pratt parser that builds the syntax tree.

use serde_json::Value as Json;

use super::functions::check_call;
use super::lexer::Token;
use super::operator::{BinaryOp, UnaryOp};

/// The maximum nesting depth, which bounds the recursion of the parser and the evaluator.
const MAX_DEPTH: usize = 100;

pub(super) enum Node {
    Current,
    Root,
    Literal(Json),
    Field(String),
    Variable(String),
    Index(i64),
    /// `left.right`, which is null if `left` is null.
    Child(Box<Node>, Box<Node>),
    Unary(UnaryOp, Box<Node>),
    Binary(BinaryOp, Box<Node>, Box<Node>),
    /// Selects elements from the first node and evaluates the second node on each of them.
    Projection(Box<Node>, Selector, Box<Node>),
    List(Vec<Node>),
    Object(Vec<(String, Node)>),
    Call(String, Vec<Node>),
    Let(Vec<(String, Node)>, Box<Node>),
}

pub(super) enum Selector {
    Elements,
    Values,
    Flatten,
    Filter(Box<Node>),
    /// Start, stop and step.
    Slice([Option<i64>; 3]),
}

type Parsed = Result<Node, String>;

/// Returns the syntax tree and a description of the first invalid function call.
pub(super) fn parse(mut tokens: Vec<Token>) -> Result<(Node, Option<String>), String> {
    tokens.reverse();
    let mut parser = Parser { tokens, depth: 0, height: 0, invalid_call: None };
    let root = parser.expression(0)?;
    match parser.advance() {
        Token::End => Ok((root, parser.invalid_call)),
        other => Err(unexpected(&other)),
    }
}

fn unexpected(token: &Token) -> String {
    match token {
        Token::Symbol(symbol) => format!("unexpected {symbol:?}"),
        Token::Name(name) | Token::QuotedName(name) | Token::Variable(name) => format!("unexpected {name:?}"),
        Token::Number(number) => format!("unexpected {number}; enclose a number literal in backticks"),
        Token::Literal(value) => format!("unexpected literal {value}"),
        Token::End => "unexpected end of the expression".to_owned(),
    }
}

/// In go-jmespath, `*` has the binding power of a wildcard even where it multiplies.
fn binding_power(symbol: &str) -> u8 {
    match symbol {
        "|" => 1,
        "||" => 2,
        "&&" => 3,
        "==" | "!=" | "<" | "<=" | ">" | ">=" => 5,
        "+" | "-" | "\u{2212}" => 6,
        "/" | "//" | "%" | "\u{d7}" | "\u{f7}" => 7,
        "[]" => 9,
        "*" => 20,
        "[?" => 21,
        "." => 40,
        "!" => 45,
        "{" => 50,
        "[" => 55,
        "(" => 60,
        _ => 0,
    }
}

struct Parser {
    /// The remaining tokens, in reverse order.
    tokens: Vec<Token>,
    depth: usize,
    /// The height of the subtree that is being built. Operator chains increase it without recursion.
    height: usize,
    invalid_call: Option<String>,
}

impl Parser {
    fn advance(&mut self) -> Token {
        self.tokens.pop().unwrap_or(Token::End)
    }

    /// Returns the next token if it is a symbol, and an empty string otherwise.
    fn symbol(&self) -> &'static str {
        if let Some(&Token::Symbol(symbol)) = self.tokens.last() { symbol } else { "" }
    }

    fn accept(&mut self, symbol: &str) -> bool {
        self.symbol() == symbol && self.tokens.pop().is_some()
    }

    fn require(&mut self, symbol: &str) -> Result<(), String> {
        if self.accept(symbol) { Ok(()) } else { Err(unexpected(&self.advance())) }
    }

    fn expression(&mut self, power: u8) -> Parsed {
        let too_deep = || format!("the expression is nested more than {MAX_DEPTH} levels deep");
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(too_deep());
        }
        let sibling_height = std::mem::take(&mut self.height);
        let mut left = self.prefix()?;
        loop {
            self.height += 1;
            if self.height > MAX_DEPTH {
                return Err(too_deep());
            }
            let symbol = self.symbol();
            if binding_power(symbol) <= power {
                break;
            }
            self.advance();
            left = self.infix(symbol, left)?;
        }
        self.height = self.height.max(sibling_height);
        self.depth -= 1;
        Ok(left)
    }

    fn prefix(&mut self) -> Parsed {
        match self.advance() {
            Token::Name(name) if name == "let" && matches!(self.tokens.last(), Some(Token::Variable(_))) => {
                self.bindings()
            }
            Token::Name(name) if self.symbol() == "(" => self.call(name),
            Token::Name(name) | Token::QuotedName(name) => Ok(Node::Field(name)),
            Token::Variable(name) => Ok(Node::Variable(name)),
            Token::Literal(value) => Ok(Node::Literal(value)),
            Token::Symbol("@") => Ok(Node::Current),
            Token::Symbol("$") => Ok(Node::Root),
            Token::Symbol(symbol) if let Some(operator) = UnaryOp::from_symbol(symbol) => {
                Ok(Node::Unary(operator, Box::new(self.expression(binding_power(symbol))?)))
            }
            Token::Symbol("*") => self.projection(Node::Current, Selector::Values, "*"),
            Token::Symbol(symbol @ ("[?" | "[]")) => self.infix(symbol, Node::Current),
            Token::Symbol("{") => self.object(),
            Token::Symbol("[") => match self.tokens.as_slice() {
                [.., Token::Number(_) | Token::Symbol(":")]
                | [.., Token::Symbol("]"), Token::Symbol("*")] => self.brackets(Node::Current),
                _ => self.list(),
            },
            Token::Symbol("(") => {
                let inner = self.expression(0)?;
                self.require(")")?;
                Ok(inner)
            }
            other => Err(unexpected(&other)),
        }
    }

    fn infix(&mut self, symbol: &'static str, left: Node) -> Parsed {
        let power = binding_power(symbol);
        match symbol {
            "." if self.accept("*") => self.projection(left, Selector::Values, "."),
            "." => Ok(Node::Child(Box::new(left), Box::new(self.after_dot(power)?))),
            "[" => self.brackets(left),
            "[]" => self.projection(left, Selector::Flatten, "[]"),
            "[?" => {
                let condition = self.expression(0)?;
                self.require("]")?;
                self.projection(left, Selector::Filter(Box::new(condition)), "[?")
            }
            _ => {
                let operator =
                    BinaryOp::from_symbol(symbol).ok_or_else(|| unexpected(&Token::Symbol(symbol)))?;
                Ok(Node::Binary(operator, Box::new(left), Box::new(self.expression(power)?)))
            }
        }
    }

    /// Parses an index, a slice or a wildcard after the opening bracket.
    fn brackets(&mut self, left: Node) -> Parsed {
        if self.accept("*") {
            self.require("]")?;
            return self.projection(left, Selector::Elements, "*");
        }
        let (mut parts, mut colons) = ([None::<i64>; 3], 0_usize);
        loop {
            match self.advance() {
                Token::Number(number) => parts[colons] = Some(number),
                Token::Symbol(":") if colons < 2 => colons += 1,
                Token::Symbol("]") => break,
                other => return Err(unexpected(&other)),
            }
        }
        if colons > 0 {
            return self.projection(left, Selector::Slice(parts), "*");
        }
        let index = parts[0].ok_or("missing index")?;
        Ok(Node::Child(Box::new(left), Box::new(Node::Index(index))))
    }

    /// Parses the right side of a projection with the binding power of `operator`.
    fn projection(&mut self, left: Node, selector: Selector, operator: &str) -> Parsed {
        let power = binding_power(operator);
        let right = match self.symbol() {
            "[" | "[?" => self.expression(power)?,
            "." => {
                self.advance();
                self.after_dot(power)?
            }
            symbol if binding_power(symbol) < 10 => Node::Current,
            symbol => return Err(unexpected(&Token::Symbol(symbol))),
        };
        Ok(Node::Projection(Box::new(left), selector, Box::new(right)))
    }

    fn after_dot(&mut self, power: u8) -> Parsed {
        if matches!(self.tokens.last(), Some(Token::Name(_) | Token::QuotedName(_) | Token::Symbol("*"))) {
            return self.expression(power);
        }
        match self.advance() {
            Token::Symbol("[") => self.list(),
            Token::Symbol("{") => self.object(),
            other => Err(unexpected(&other)),
        }
    }

    fn list(&mut self) -> Parsed {
        let mut items = vec![self.expression(0)?];
        while !self.accept("]") {
            self.require(",")?;
            items.push(self.expression(0)?);
        }
        Ok(Node::List(items))
    }

    /// go-jmespath treats the commas in objects, calls and bindings as optional.
    fn object(&mut self) -> Parsed {
        let mut fields = Vec::new();
        loop {
            let name = match self.advance() {
                Token::Name(name) | Token::QuotedName(name) => name,
                other => return Err(unexpected(&other)),
            };
            self.require(":")?;
            fields.push((name, self.expression(0)?));
            if !self.accept(",") && self.accept("}") {
                return Ok(Node::Object(fields));
            }
        }
    }

    fn call(&mut self, name: String) -> Parsed {
        self.require("(")?;
        let mut arguments = Vec::new();
        while !self.accept(")") {
            arguments.push(self.expression(0)?);
            self.accept(",");
        }
        if self.invalid_call.is_none() {
            self.invalid_call = check_call(&name, arguments.len()).err();
        }
        Ok(Node::Call(name, arguments))
    }

    fn bindings(&mut self) -> Parsed {
        let mut bindings = Vec::new();
        loop {
            match self.advance() {
                Token::Variable(name) => {
                    self.require("=")?;
                    bindings.push((name, self.expression(0)?));
                    self.accept(",");
                }
                Token::Name(name) if name == "in" => {
                    return Ok(Node::Let(bindings, Box::new(self.expression(0)?)));
                }
                other => return Err(unexpected(&other)),
            }
        }
    }
}
