//! The parser for statements and conditions
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/LANGUAGE.md>).

use crate::error::Fault;
use crate::lexer::{Token, tokens, unquoted};
use crate::tree::{Argument, Call, Field, Is, Logic, Node, Path, Statement};

/// The maximum nesting depth of parentheses and brackets.
const MAX_DEPTH: usize = 64;

/// The maximum number of arithmetic operators in a statement. Each adds a level to the tree.
const MAX_SIGNS: usize = 256;

/// Reserved words.
const KEYWORDS: [&str; 6] = ["nil", "not", "or", "and", "true", "false"];

/// Parses a statement.
pub(crate) fn statement(text: &str) -> Result<Statement, Fault> {
    let mut parser = Parser::new(text)?;
    let statement = parser.statement()?;
    parser.end("`where` or end of input")?;
    Ok(statement)
}

/// Parses a condition.
pub(crate) fn condition(text: &str) -> Result<Logic, Fault> {
    let mut parser = Parser::new(text)?;
    let condition = parser.or()?;
    parser.end("`and`, `or` or end of input")?;
    Ok(condition)
}

struct Parser<'t> {
    tokens: Vec<(usize, Token<'t>)>,
    next: usize,
    depth: usize,
    /// The number of arithmetic operators so far.
    signs: usize,
}

impl<'t> Parser<'t> {
    fn new(text: &'t str) -> Result<Self, Fault> {
        Ok(Self { tokens: tokens(text)?, next: 0, depth: 0, signs: 0 })
    }

    fn peek_at(&self, ahead: usize) -> Token<'t> {
        self.tokens.get(self.next + ahead).map_or(Token::End, |(_, token)| *token)
    }

    fn peek(&self) -> Token<'t> {
        self.peek_at(0)
    }

    fn at(&self) -> usize {
        self.tokens.get(self.next).or(self.tokens.last()).map_or(0, |(at, _)| *at)
    }

    fn take(&mut self, token: Token<'_>) -> bool {
        let is_it = self.peek() == token;
        self.next += usize::from(is_it);
        is_it
    }

    fn sign(&mut self, sign: &'static str) -> bool {
        self.take(Token::Sign(sign))
    }

    fn need(&mut self, sign: &'static str, or: &str) -> Result<(), Fault> {
        if self.sign(sign) { Ok(()) } else { self.expected(&format!("{or}`{sign}`")) }
    }

    fn end(&self, expected: &str) -> Result<(), Fault> {
        if self.peek() == Token::End { Ok(()) } else { self.expected(expected) }
    }

    fn expected<T>(&self, what: &str) -> Result<T, Fault> {
        let rest = self.tokens.get(self.next..).unwrap_or_default();
        if rest.iter().any(|(_, token)| *token == Token::Sign("=>")) {
            return Err(Fault::new(self.at(), "lambda functions (`=>`) are not supported"));
        }
        Err(Fault::new(self.at(), format!("expected {what}, found {}", self.peek())))
    }

    /// Runs `read` one nesting level deeper, enforcing the depth limit.
    fn within<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Fault>) -> Result<T, Fault> {
        if self.depth == MAX_DEPTH {
            return Err(Fault::new(self.at(), format!("more than {MAX_DEPTH} levels of nesting")));
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }

    fn statement(&mut self) -> Result<Statement, Fault> {
        let at = self.at();
        let Token::Word(name) = self.peek() else { return self.expected("a function name") };
        if KEYWORDS.contains(&name) || self.peek_at(1) != Token::Sign("(") {
            return Err(Fault::new(at, format!("expected a function call such as `set(…)`, found `{name}`")));
        }
        if name.starts_with(|letter: char| letter.is_ascii_uppercase()) {
            let message = format!("`{name}` is a converter; a statement must start with an editor");
            return Err(Fault::new(at, message));
        }
        let edit = self.call(name)?;
        if let Some(key) = edit.keys.first() {
            return Err(Fault::new(key.at, format!("`{name}` returns no value and cannot be indexed")));
        }
        let condition = if self.take(Token::Word("where")) { Some(self.or()?) } else { None };
        Ok(Statement { edit, condition })
    }

    fn or(&mut self) -> Result<Logic, Fault> {
        let mut terms = vec![self.and()?];
        while self.take(Token::Word("or")) {
            terms.push(self.and()?);
        }
        Ok(if terms.len() == 1 { terms.remove(0) } else { Logic::Or(terms) })
    }

    fn and(&mut self) -> Result<Logic, Fault> {
        let mut terms = vec![self.not()?];
        while self.take(Token::Word("and")) {
            terms.push(self.not()?);
        }
        Ok(if terms.len() == 1 { terms.remove(0) } else { Logic::And(terms) })
    }

    fn not(&mut self) -> Result<Logic, Fault> {
        if self.take(Token::Word("not")) {
            return Ok(Logic::Not(Box::new(self.single()?)));
        }
        self.single()
    }

    /// Parses a primary condition: a comparison, a boolean literal, a call or a parenthesized condition.
    fn single(&mut self) -> Result<Logic, Fault> {
        if self.peek() == Token::Sign("(") && !self.is_sum() {
            self.next += 1;
            let inner = self.within(Self::or)?;
            self.need(")", "`and`, `or` or ")?;
            return Ok(inner);
        }
        let left = self.value()?;
        if let Token::Sign(sign @ ("==" | "!=" | "<" | "<=" | ">" | ">=")) = self.peek() {
            self.next += 1;
            return Ok(Logic::Compared(left, sign, self.value()?));
        }
        match left.is {
            _ if self.peek() == Token::Sign("=") => self.expected("`==`"),
            Is::Bool(_) | Is::Call(_) => Ok(Logic::Plain(left)),
            _ => self.expected("a comparison such as `… == true`"),
        }
    }

    /// Returns whether the parentheses at the current position enclose arithmetic instead of a condition,
    /// which is the case if an operator follows them.
    fn is_sum(&self) -> bool {
        let mut depth = 0;
        for (index, (_, token)) in self.tokens.iter().enumerate().skip(self.next) {
            match token {
                Token::Sign("(") => depth += 1,
                Token::Sign(")") if depth == 1 => {
                    return matches!(
                        self.tokens.get(index + 1),
                        Some((_, Token::Sign("==" | "!=" | "<" | "<=" | ">" | ">=" | "+" | "-" | "*" | "/")))
                    );
                }
                Token::Sign(")") => depth -= 1,
                _ => {}
            }
        }
        false
    }

    fn value(&mut self) -> Result<Node, Fault> {
        let at = self.at();
        let node = |is| Ok(Node { at, is });
        let is = match self.peek() {
            Token::Word("nil") => Is::Nil,
            Token::Word(flag @ ("true" | "false")) => Is::Bool(flag == "true"),
            Token::Text(quoted) => Is::Text(unquoted(quoted).map_err(|message| Fault::new(at, message))?),
            Token::Bytes(digits) => Is::Bytes(bytes(digits).ok_or_else(|| {
                Fault::new(at, format!("`0x{digits}` has an odd number of digits: write two digits per byte"))
            })?),
            Token::Word(name) if self.is_name(name) => Is::Name(name.to_owned()),
            Token::Sign("[") => {
                self.next += 1;
                let list = self.within(Self::list)?;
                return node(Is::List(list));
            }
            Token::Sign("{") => {
                self.next += 1;
                let map = self.within(Self::map)?;
                return node(Is::Map(map));
            }
            _ => return self.sum(),
        };
        self.next += 1;
        node(is)
    }

    /// Returns whether a word is an enum symbol or the name of a function that is not called.
    fn is_name(&self, name: &str) -> bool {
        name.starts_with(|letter: char| letter.is_ascii_uppercase()) && self.peek_at(1) != Token::Sign("(")
    }

    /// Parses a list through `]`. As in the reference implementation, commas between the first values are
    /// optional.
    fn list(&mut self) -> Result<Vec<Node>, Fault> {
        let mut values = Vec::new();
        while !matches!(self.peek(), Token::Sign("," | "]") | Token::End) {
            values.push(self.value()?);
        }
        while self.sign(",") {
            values.push(self.value()?);
        }
        self.need("]", "`,` or ")?;
        Ok(values)
    }

    /// Parses a map through `}`.
    fn map(&mut self) -> Result<Vec<(String, Node)>, Fault> {
        let mut pairs = Vec::new();
        while let Token::Text(quoted) = self.peek() {
            let key = unquoted(quoted).map_err(|message| Fault::new(self.at(), message))?;
            self.next += 1;
            self.need(":", "")?;
            pairs.push((key, self.value()?));
            self.sign(",");
        }
        self.need("}", "a quoted key or ")?;
        Ok(pairs)
    }

    fn sum(&mut self) -> Result<Node, Fault> {
        let mut left = self.product()?;
        while let Token::Sign(sign @ ("+" | "-")) = self.peek() {
            self.calculates()?;
            let right = self.product()?;
            left = combined(left, sign, right);
        }
        Ok(left)
    }

    /// Consumes an arithmetic operator, enforcing the limit on their number.
    fn calculates(&mut self) -> Result<(), Fault> {
        self.signs += 1;
        if self.signs > MAX_SIGNS {
            return Err(Fault::new(
                self.at(),
                format!("more than {MAX_SIGNS} arithmetic operators in one statement"),
            ));
        }
        self.next += 1;
        Ok(())
    }

    fn product(&mut self) -> Result<Node, Fault> {
        let mut left = self.factor()?;
        while let Token::Sign(sign @ ("*" | "/")) = self.peek() {
            self.calculates()?;
            let right = self.factor()?;
            left = combined(left, sign, right);
        }
        Ok(left)
    }

    fn factor(&mut self) -> Result<Node, Fault> {
        let at = self.at();
        let is_negative = self.peek() == Token::Sign("-");
        if is_negative || self.peek() == Token::Sign("+") {
            self.next += 1;
        }
        let node = if self.sign("(") {
            let inner = self.within(Self::sum)?;
            self.need(")", "")?;
            inner
        } else {
            self.operand()?
        };
        let is = match node.is {
            is if !is_negative => return Ok(Node { is, ..node }),
            Is::Int(number) => Is::Int(number.wrapping_neg()),
            Is::Double(number) => Is::Double(-number),
            is => Is::Negated(Box::new(Node { is, ..node })),
        };
        Ok(Node { at, is })
    }

    /// Parses a number, a path or a call.
    fn operand(&mut self) -> Result<Node, Fault> {
        let at = self.at();
        let is = match self.peek() {
            Token::Int(digits) => {
                self.next += 1;
                Is::Int(
                    int(digits)
                        .ok_or_else(|| Fault::new(at, format!("`{digits}` is not a 64-bit integer")))?,
                )
            }
            Token::Double(digits) => {
                self.next += 1;
                Is::Double(digits.parse().map_err(|_| Fault::new(at, format!("`{digits}` is not a number")))?)
            }
            Token::Word(name) if !KEYWORDS.contains(&name) && self.peek_at(1) == Token::Sign("(") => {
                let is_editor = name.starts_with(|letter: char| letter.is_ascii_lowercase());
                if is_editor {
                    let message =
                        format!("`{name}` returns no value: converter names start with an uppercase letter");
                    return Err(Fault::new(at, message));
                }
                Is::Call(self.call(name)?)
            }
            Token::Word(name) if !KEYWORDS.contains(&name) => Is::Path(self.path()?),
            _ => return self.expected("a value"),
        };
        Ok(Node { at, is })
    }

    fn path(&mut self) -> Result<Path, Fault> {
        let start = self.at();
        let mut fields = Vec::new();
        loop {
            let at = self.at();
            let Token::Word(name) = self.peek() else { return self.expected("a name") };
            if name.contains(|letter: char| letter.is_ascii_uppercase()) {
                return Err(Fault::new(at, format!("path names must be lowercase, found `{name}`")));
            }
            self.next += 1;
            fields.push(Field { at, name: name.to_owned(), keys: self.keys()? });
            if !self.sign(".") {
                return Ok(Path { at: start, fields });
            }
        }
    }

    fn keys(&mut self) -> Result<Vec<Node>, Fault> {
        let mut keys = Vec::new();
        while self.sign("[") {
            keys.push(self.within(Self::key)?);
            self.need("]", "")?;
        }
        Ok(keys)
    }

    fn key(&mut self) -> Result<Node, Fault> {
        match self.peek() {
            Token::Text(_) => self.value(),
            Token::Int(_) => self.operand(),
            _ => self.sum(),
        }
    }

    fn call(&mut self, name: &str) -> Result<Call, Fault> {
        let at = self.at();
        self.next += 2; // the name and its parenthesis
        let arguments = self.within(Self::arguments)?;
        Ok(Call { at, name: name.to_owned(), arguments, keys: self.keys()? })
    }

    /// Parses arguments through `)`.
    fn arguments(&mut self) -> Result<Vec<Argument>, Fault> {
        let mut arguments = Vec::new();
        if self.sign(")") {
            return Ok(arguments);
        }
        loop {
            let name = match (self.peek(), self.peek_at(1)) {
                (Token::Word(name), Token::Sign("=")) => {
                    self.next += 2;
                    Some(name.to_owned())
                }
                _ => None,
            };
            arguments.push(Argument { name, value: self.value()? });
            if self.sign(")") {
                return Ok(arguments);
            }
            self.need(",", "`)` or ")?;
        }
    }
}

fn combined(left: Node, sign: &str, right: Node) -> Node {
    let sign = sign.chars().next().unwrap_or_default();
    Node { at: left.at, is: Is::Sum(Box::new(left), sign, Box::new(right)) }
}

/// Parses an integer. As in Go, a leading 0 means octal.
fn int(digits: &str) -> Option<i64> {
    match digits.strip_prefix('0') {
        Some(octal) if !octal.is_empty() => i64::from_str_radix(octal, 8).ok(),
        _ => digits.parse().ok(),
    }
}

fn bytes(digits: &str) -> Option<Vec<u8>> {
    let pairs = digits.as_bytes().chunks(2);
    pairs
        .map(|pair| {
            u8::from_str_radix(std::str::from_utf8(pair).ok().filter(|pair| pair.len() == 2)?, 16).ok()
        })
        .collect()
}
