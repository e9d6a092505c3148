//! Lists of expressions and of object fields.

use super::Parser;
use crate::ast::{Expr, Ident, ObjectField};
use crate::token::TokenKind;

impl Parser<'_> {
    /// Parses `[ Expr {"," Expr} [","] ]` up to but excluding `closing`. Returns the expressions and their
    /// maximum height.
    pub(super) fn expressions(&mut self, closing: TokenKind) -> (Vec<Expr>, usize) {
        let mut height = 0;
        let expressions = self.list(closing, "missing ',' in expression list", None, |parser| {
            let tree = parser.tree();
            height = height.max(tree.height);
            tree.expr
        });
        (expressions, height)
    }

    /// Parses `[ Key "=" Expr {"," …} [","] ]` up to but excluding `}`. Returns the fields and the maximum
    /// height of their values.
    pub(super) fn fields(&mut self) -> (Vec<ObjectField>, usize) {
        let mut height = 0;
        let help = "object fields must end with a comma; if this is a block, remove the `=` before `{`";
        let fields = self.list(TokenKind::RightBrace, "missing ',' in field list", Some(help), |parser| {
            let (key, literal) = parser.key();
            parser.expect(TokenKind::Assign);
            let tree = parser.tree();
            height = height.max(tree.height);
            ObjectField { key, literal, value: tree.expr }
        });
        (fields, height)
    }

    fn list<T>(
        &mut self,
        closing: TokenKind,
        missing_comma_message: &str,
        help: Option<&str>,
        mut item: impl FnMut(&mut Self) -> T,
    ) -> Vec<T> {
        let mut items = Vec::new();
        while !self.at(closing) && !self.at(TokenKind::Eof) {
            items.push(item(self));
            if self.at(closing) {
                break;
            }
            if !self.at(TokenKind::Comma) {
                self.with_help(|| help.map(str::to_owned), |parser| parser.error_here(missing_comma_message));
            }
            self.advance();
        }
        items
    }

    /// Parses a key and, if it is quoted, its literal. The text between the quotes is not unescaped.
    fn key(&mut self) -> (Ident, Option<std::sync::Arc<str>>) {
        match self.token.kind {
            TokenKind::Identifier => (self.ident(), None),
            TokenKind::String => {
                let mut key = self.ident();
                let literal = key.name.clone();
                key.name = literal.get(1..literal.len() - 1).unwrap_or_default().into();
                (key, Some(literal))
            }
            other => {
                self.error_here(format!(
                    "expected field name (string or identifier), got {}",
                    other.as_str()
                ));
                let key = Ident { name: "".into(), span: self.token.span };
                self.skip_until(|kind| kind == TokenKind::Assign);
                (key, None)
            }
        }
    }
}
