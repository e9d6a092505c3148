//! The parser for statements and conditions
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/LANGUAGE.md>).

use crate::error::CompileError;
use crate::lexer::{Token, tokens, unquote};
use crate::tree::{Argument, BoolExpr, Call, Field, Node, NodeKind, Path, Statement};

/// The maximum nesting depth of parentheses and brackets.
const MAX_DEPTH: usize = 64;

/// The maximum number of arithmetic operators in a statement. Each adds a level to the tree.
const MAX_OPERATORS: usize = 256;

/// Reserved words.
const KEYWORDS: [&str; 6] = ["nil", "not", "or", "and", "true", "false"];

/// Parses a statement.
pub(crate) fn statement(text: &str) -> Result<Statement, CompileError> {
    let mut parser = Parser::new(text)?;
    let statement = parser.statement()?;
    parser.expect_end("`where` or end of input")?;
    Ok(statement)
}

/// Parses a condition.
pub(crate) fn condition(text: &str) -> Result<BoolExpr, CompileError> {
    let mut parser = Parser::new(text)?;
    let condition = parser.or()?;
    parser.expect_end("`and`, `or` or end of input")?;
    Ok(condition)
}

/// Parses a value expression.
pub(crate) fn value(text: &str) -> Result<Node, CompileError> {
    let mut parser = Parser::new(text)?;
    let value = parser.value()?;
    parser.expect_end("end of input")?;
    Ok(value)
}

struct Parser<'t> {
    tokens: Vec<(usize, Token<'t>)>,
    next: usize,
    depth: usize,
    /// The number of arithmetic operators so far.
    operators: usize,
}

impl<'t> Parser<'t> {
    fn new(text: &'t str) -> Result<Self, CompileError> {
        Ok(Self { tokens: tokens(text)?, next: 0, depth: 0, operators: 0 })
    }

    fn peek_at(&self, ahead: usize) -> Token<'t> {
        self.tokens.get(self.next + ahead).map_or(Token::End, |(_, token)| *token)
    }

    fn peek(&self) -> Token<'t> {
        self.peek_at(0)
    }

    fn offset(&self) -> usize {
        self.tokens.get(self.next).or(self.tokens.last()).map_or(0, |(at, _)| *at)
    }

    fn take(&mut self, token: Token<'_>) -> bool {
        let is_match = self.peek() == token;
        self.next += usize::from(is_match);
        is_match
    }

    fn take_symbol(&mut self, symbol: &'static str) -> bool {
        self.take(Token::Symbol(symbol))
    }

    fn expect_symbol(&mut self, symbol: &'static str, alternatives: &str) -> Result<(), CompileError> {
        if self.take_symbol(symbol) { Ok(()) } else { self.expected(&format!("{alternatives}`{symbol}`")) }
    }

    fn expect_end(&self, expected: &str) -> Result<(), CompileError> {
        if self.peek() == Token::End { Ok(()) } else { self.expected(expected) }
    }

    fn expected<T>(&self, description: &str) -> Result<T, CompileError> {
        let rest = self.tokens.get(self.next..).unwrap_or_default();
        if rest.iter().any(|(_, token)| *token == Token::Symbol("=>")) {
            return Err(CompileError::new(self.offset(), "lambda functions (`=>`) are not supported"));
        }
        Err(CompileError::new(self.offset(), format!("expected {description}, found {}", self.peek())))
    }

    /// Runs `read` one nesting level deeper, enforcing the depth limit.
    fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, CompileError>,
    ) -> Result<T, CompileError> {
        if self.depth == MAX_DEPTH {
            return Err(CompileError::new(self.offset(), format!("more than {MAX_DEPTH} levels of nesting")));
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }

    fn statement(&mut self) -> Result<Statement, CompileError> {
        let at = self.offset();
        let Token::Word(name) = self.peek() else { return self.expected("a function name") };
        if KEYWORDS.contains(&name) || self.peek_at(1) != Token::Symbol("(") {
            return Err(CompileError::new(
                at,
                format!("expected a function call such as `set(…)`, found `{name}`"),
            ));
        }
        if name.starts_with(|letter: char| letter.is_ascii_uppercase()) {
            let message = format!("`{name}` is a converter; a statement must start with an editor");
            return Err(CompileError::new(at, message));
        }
        let edit = self.call(name)?;
        if let Some(key) = edit.keys.first() {
            return Err(CompileError::new(
                key.at,
                format!("`{name}` returns no value and cannot be indexed"),
            ));
        }
        let condition = if self.take(Token::Word("where")) { Some(self.or()?) } else { None };
        Ok(Statement { edit, condition })
    }

    fn or(&mut self) -> Result<BoolExpr, CompileError> {
        let mut terms = vec![self.and()?];
        while self.take(Token::Word("or")) {
            terms.push(self.and()?);
        }
        Ok(if terms.len() == 1 { terms.remove(0) } else { BoolExpr::Or(terms) })
    }

    fn and(&mut self) -> Result<BoolExpr, CompileError> {
        let mut terms = vec![self.not()?];
        while self.take(Token::Word("and")) {
            terms.push(self.not()?);
        }
        Ok(if terms.len() == 1 { terms.remove(0) } else { BoolExpr::And(terms) })
    }

    fn not(&mut self) -> Result<BoolExpr, CompileError> {
        if self.take(Token::Word("not")) {
            return Ok(BoolExpr::Not(Box::new(self.primary()?)));
        }
        self.primary()
    }

    /// Parses a primary condition: a comparison, a boolean literal, a call or a parenthesized condition.
    fn primary(&mut self) -> Result<BoolExpr, CompileError> {
        if self.peek() == Token::Symbol("(") && !self.is_arithmetic() {
            self.next += 1;
            let inner = self.nested(Self::or)?;
            self.expect_symbol(")", "`and`, `or` or ")?;
            return Ok(inner);
        }
        let left = self.value()?;
        if let Token::Symbol(symbol @ ("==" | "!=" | "<" | "<=" | ">" | ">=")) = self.peek() {
            self.next += 1;
            return Ok(BoolExpr::Comparison(left, symbol, self.value()?));
        }
        match left.kind {
            _ if self.peek() == Token::Symbol("=") => self.expected("`==`"),
            NodeKind::Bool(_) | NodeKind::Call(_) => Ok(BoolExpr::Plain(left)),
            _ => self.expected("a comparison such as `… == true`"),
        }
    }

    /// Returns whether the parentheses at the current position enclose arithmetic instead of a condition,
    /// which is the case if an operator follows them.
    fn is_arithmetic(&self) -> bool {
        let mut depth = 0;
        for (index, (_, token)) in self.tokens.iter().enumerate().skip(self.next) {
            match token {
                Token::Symbol("(") => depth += 1,
                Token::Symbol(")") if depth == 1 => {
                    return matches!(
                        self.tokens.get(index + 1),
                        Some((
                            _,
                            Token::Symbol("==" | "!=" | "<" | "<=" | ">" | ">=" | "+" | "-" | "*" | "/")
                        ))
                    );
                }
                Token::Symbol(")") => depth -= 1,
                _ => {}
            }
        }
        false
    }

    fn value(&mut self) -> Result<Node, CompileError> {
        let at = self.offset();
        let node = |kind| Ok(Node { at, kind });
        let kind = match self.peek() {
            Token::Word("nil") => NodeKind::Nil,
            Token::Word(flag @ ("true" | "false")) => NodeKind::Bool(flag == "true"),
            Token::Text(quoted) => {
                NodeKind::Text(unquote(quoted).map_err(|message| CompileError::new(at, message))?)
            }
            Token::Bytes(digits) => NodeKind::Bytes(crate::write::from_hex(digits).ok_or_else(|| {
                CompileError::new(
                    at,
                    format!("`0x{digits}` has an odd number of digits: write two digits per byte"),
                )
            })?),
            Token::Word(name) if self.is_name(name) => NodeKind::Name(name.to_owned()),
            Token::Symbol("[") => {
                self.next += 1;
                let list = self.nested(Self::list)?;
                return node(NodeKind::List(list));
            }
            Token::Symbol("{") => {
                self.next += 1;
                let map = self.nested(Self::map)?;
                return node(NodeKind::Map(map));
            }
            _ => return self.sum(),
        };
        self.next += 1;
        node(kind)
    }

    /// Returns whether a word is an enum symbol or the name of a function that is not called.
    fn is_name(&self, name: &str) -> bool {
        name.starts_with(|letter: char| letter.is_ascii_uppercase()) && self.peek_at(1) != Token::Symbol("(")
    }

    /// Parses a list through `]`. As in the reference implementation, commas between the first values are
    /// optional.
    fn list(&mut self) -> Result<Vec<Node>, CompileError> {
        let mut values = Vec::new();
        while !matches!(self.peek(), Token::Symbol("," | "]") | Token::End) {
            values.push(self.value()?);
        }
        while self.take_symbol(",") {
            values.push(self.value()?);
        }
        self.expect_symbol("]", "`,` or ")?;
        Ok(values)
    }

    /// Parses a map through `}`.
    fn map(&mut self) -> Result<Vec<(String, Node)>, CompileError> {
        let mut pairs = Vec::new();
        while let Token::Text(quoted) = self.peek() {
            let key = unquote(quoted).map_err(|message| CompileError::new(self.offset(), message))?;
            self.next += 1;
            self.expect_symbol(":", "")?;
            pairs.push((key, self.value()?));
            self.take_symbol(",");
        }
        self.expect_symbol("}", "a quoted key or ")?;
        Ok(pairs)
    }

    fn sum(&mut self) -> Result<Node, CompileError> {
        let mut left = self.product()?;
        while let Token::Symbol(symbol @ ("+" | "-")) = self.peek() {
            self.take_operator()?;
            let right = self.product()?;
            left = binary_node(left, symbol, right);
        }
        Ok(left)
    }

    /// Consumes an arithmetic operator, enforcing the limit on their number.
    fn take_operator(&mut self) -> Result<(), CompileError> {
        self.operators += 1;
        if self.operators > MAX_OPERATORS {
            return Err(CompileError::new(
                self.offset(),
                format!("more than {MAX_OPERATORS} arithmetic operators in one statement"),
            ));
        }
        self.next += 1;
        Ok(())
    }

    fn product(&mut self) -> Result<Node, CompileError> {
        let mut left = self.factor()?;
        while let Token::Symbol(symbol @ ("*" | "/")) = self.peek() {
            self.take_operator()?;
            let right = self.factor()?;
            left = binary_node(left, symbol, right);
        }
        Ok(left)
    }

    fn factor(&mut self) -> Result<Node, CompileError> {
        let at = self.offset();
        let is_negative = self.peek() == Token::Symbol("-");
        if is_negative || self.peek() == Token::Symbol("+") {
            self.next += 1;
        }
        let node = if self.take_symbol("(") {
            let inner = self.nested(Self::sum)?;
            self.expect_symbol(")", "")?;
            inner
        } else {
            self.operand()?
        };
        let kind = match node.kind {
            kind if !is_negative => return Ok(Node { kind, ..node }),
            NodeKind::Int(number) => NodeKind::Int(number.wrapping_neg()),
            NodeKind::Double(number) => NodeKind::Double(-number),
            kind => NodeKind::Negated(Box::new(Node { kind, ..node })),
        };
        Ok(Node { at, kind })
    }

    /// Parses a number, a path or a call.
    fn operand(&mut self) -> Result<Node, CompileError> {
        let at = self.offset();
        let kind = match self.peek() {
            Token::Int(digits) => {
                self.next += 1;
                NodeKind::Int(
                    int(digits).ok_or_else(|| {
                        CompileError::new(at, format!("`{digits}` is not a 64-bit integer"))
                    })?,
                )
            }
            Token::Double(digits) => {
                self.next += 1;
                NodeKind::Double(
                    digits
                        .parse()
                        .map_err(|_| CompileError::new(at, format!("`{digits}` is not a number")))?,
                )
            }
            Token::Word(name) if !KEYWORDS.contains(&name) && self.peek_at(1) == Token::Symbol("(") => {
                let is_editor = name.starts_with(|letter: char| letter.is_ascii_lowercase());
                if is_editor {
                    let message =
                        format!("`{name}` returns no value: converter names start with an uppercase letter");
                    return Err(CompileError::new(at, message));
                }
                NodeKind::Call(self.call(name)?)
            }
            Token::Word(name) if !KEYWORDS.contains(&name) => NodeKind::Path(self.path()?),
            _ => return self.expected("a value"),
        };
        Ok(Node { at, kind })
    }

    fn path(&mut self) -> Result<Path, CompileError> {
        let start = self.offset();
        let mut fields = Vec::new();
        loop {
            let at = self.offset();
            let Token::Word(name) = self.peek() else { return self.expected("a name") };
            if name.contains(|letter: char| letter.is_ascii_uppercase()) {
                return Err(CompileError::new(at, format!("path names must be lowercase, found `{name}`")));
            }
            self.next += 1;
            fields.push(Field { at, name: name.to_owned(), keys: self.keys()? });
            if !self.take_symbol(".") {
                return Ok(Path { at: start, fields });
            }
        }
    }

    fn keys(&mut self) -> Result<Vec<Node>, CompileError> {
        let mut keys = Vec::new();
        while self.take_symbol("[") {
            keys.push(self.nested(Self::key)?);
            self.expect_symbol("]", "")?;
        }
        Ok(keys)
    }

    fn key(&mut self) -> Result<Node, CompileError> {
        match self.peek() {
            Token::Text(_) => self.value(),
            Token::Int(_) => self.operand(),
            _ => self.sum(),
        }
    }

    fn call(&mut self, name: &str) -> Result<Call, CompileError> {
        let at = self.offset();
        self.next += 2; // the name and its parenthesis
        let arguments = self.nested(Self::arguments)?;
        Ok(Call { at, name: name.to_owned(), arguments, keys: self.keys()? })
    }

    /// Parses arguments through `)`.
    fn arguments(&mut self) -> Result<Vec<Argument>, CompileError> {
        let mut arguments = Vec::new();
        if self.take_symbol(")") {
            return Ok(arguments);
        }
        loop {
            let name = match (self.peek(), self.peek_at(1)) {
                (Token::Word(name), Token::Symbol("=")) => {
                    self.next += 2;
                    Some(name.to_owned())
                }
                _ => None,
            };
            arguments.push(Argument { name, value: self.value()? });
            if self.take_symbol(")") {
                return Ok(arguments);
            }
            self.expect_symbol(",", "`)` or ")?;
        }
    }
}

fn binary_node(left: Node, symbol: &str, right: Node) -> Node {
    let symbol = symbol.chars().next().unwrap_or_default();
    Node { at: left.at, kind: NodeKind::Arithmetic(Box::new(left), symbol, Box::new(right)) }
}

/// Parses an integer. As in Go, a leading 0 means octal.
fn int(digits: &str) -> Option<i64> {
    match digits.strip_prefix('0') {
        Some(octal) if !octal.is_empty() => i64::from_str_radix(octal, 8).ok(),
        _ => digits.parse().ok(),
    }
}
