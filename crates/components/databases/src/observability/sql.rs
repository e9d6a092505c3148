//! A small SQL lexer for redacting statements, finding their tables and deciding whether to explain them.
//!
//! The session that ran a statement may have had other escaping rules than the default
//! (`standard_conforming_strings`, `NO_BACKSLASH_ESCAPES`). Where the end of a string depends on them, the
//! rest of the statement is one [`Kind::Unterminated`] token, so that no part of a literal is taken for code.

use std::collections::HashSet;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Dialect {
    Mysql,
    Postgres,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Space,
    Comment,
    Word,
    QuotedName,
    Text,
    Number,
    /// `$1` in PostgreSQL.
    Parameter,
    Symbol,
    Unterminated,
}

#[derive(Clone, Copy, Debug)]
struct Token<'a> {
    kind: Kind,
    text: &'a str,
}

impl Token<'_> {
    /// Returns whether the token is one of the keywords.
    fn is_any(self, keywords: &[&str]) -> bool {
        self.kind == Kind::Word && keywords.iter().any(|word| word.eq_ignore_ascii_case(self.text))
    }

    fn is_literal(self) -> bool {
        matches!(self.kind, Kind::Text | Kind::Number | Kind::Unterminated)
    }

    fn is_name(self) -> bool {
        matches!(self.kind, Kind::Word | Kind::QuotedName)
    }
}

/// Includes all bytes of non-ASCII characters, so tokens end on character boundaries.
fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || !byte.is_ascii()
}

fn skip_while(bytes: &[u8], start: usize, accept: impl Fn(u8) -> bool) -> usize {
    start + bytes[start..].iter().take_while(|byte| accept(**byte)).count()
}

fn quoted_length(bytes: &[u8], kind: Kind) -> Option<usize> {
    let quote = bytes[0];
    let mut index = 1;
    loop {
        let (byte, next) = (*bytes.get(index)?, bytes.get(index + 1).copied());
        if byte == b'\\' && kind == Kind::Text {
            if next == Some(quote) {
                return None;
            }
            index += 2;
        } else if byte != quote {
            index += 1;
        } else if next == Some(quote) {
            index += 2;
        } else {
            return Some(index + 1);
        }
    }
}

fn block_comment_length(bytes: &[u8], dialect: Dialect) -> Option<usize> {
    let (mut depth, mut index) = (1, 2);
    while depth > 0 {
        let (change, length) = match bytes.get(index..index + 2)? {
            b"*/" => (-1, 2),
            b"/*" if dialect == Dialect::Postgres => (1, 2),
            _ => (0, 1),
        };
        depth += change;
        index += length;
    }
    Some(index)
}

/// Returns the kind and length of the first token of a non-empty text, or `None` if it has no certain end.
fn first_token(text: &str, dialect: Dialect) -> Option<(Kind, usize)> {
    let (bytes, is_mysql) = (text.as_bytes(), dialect == Dialect::Mysql);
    let line_end = || skip_while(bytes, 0, |byte| byte != b'\n' && (is_mysql || byte != b'\r'));
    let quoted = |kind: Kind| Some((kind, quoted_length(bytes, kind)?));
    match bytes {
        [byte, ..] if byte.is_ascii_whitespace() => {
            Some((Kind::Space, skip_while(bytes, 0, |byte| byte.is_ascii_whitespace())))
        }
        [b'-', b'-', rest @ ..] if !is_mysql || rest.first().is_none_or(|byte| *byte <= b' ') => {
            Some((Kind::Comment, line_end()))
        }
        [b'#', ..] if is_mysql => Some((Kind::Comment, line_end())),
        [b'/', b'*', ..] => Some((Kind::Comment, block_comment_length(bytes, dialect)?)),
        [b'\'', ..] => quoted(Kind::Text),
        [b'"', ..] => quoted(if is_mysql { Kind::Text } else { Kind::QuotedName }),
        [b'`', ..] if is_mysql => quoted(Kind::QuotedName),
        [b'$', b'0'..=b'9', ..] if !is_mysql => {
            Some((Kind::Parameter, skip_while(bytes, 1, |byte| byte.is_ascii_digit())))
        }
        [b'$', ..] if !is_mysql => {
            let end = skip_while(bytes, 1, |byte| is_word_byte(byte) && byte != b'$');
            if bytes.get(end) != Some(&b'$') {
                return Some((Kind::Symbol, 1));
            }
            let (tag, body) = text.split_at(end + 1);
            Some((Kind::Text, body.find(tag)? + 2 * tag.len()))
        }
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            Some((Kind::Number, skip_while(bytes, 1, |byte| is_word_byte(byte) || byte == b'.')))
        }
        [byte, ..] if is_word_byte(*byte) => Some((Kind::Word, skip_while(bytes, 0, is_word_byte))),
        [b'<', b'=', b'>', ..] => Some((Kind::Symbol, 3)),
        [b'<' | b'>' | b'!' | b':', b'=', ..] | [b'<', b'>', ..] => Some((Kind::Symbol, 2)),
        _ => Some((Kind::Symbol, 1)),
    }
}

fn tokens(mut sql: &str, dialect: Dialect) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    while !sql.is_empty() {
        let (kind, length) = first_token(sql, dialect).unwrap_or((Kind::Unterminated, sql.len()));
        let (text, rest) = sql.split_at(length);
        tokens.push(Token { kind, text });
        sql = rest;
    }
    tokens
}

/// Returns the tokens without spaces and comments.
fn code(sql: &str, dialect: Dialect) -> Vec<Token<'_>> {
    let mut tokens = tokens(sql, dialect);
    tokens.retain(|token| !matches!(token.kind, Kind::Space | Kind::Comment));
    tokens
}

/// What happens to the literals of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Literals {
    /// They are replaced with `?`.
    Redact,
    /// They are left unchanged.
    Keep,
}

/// Removes the comments of a PostgreSQL statement. Column positions, as in `GROUP BY 1, 2`, are never
/// redacted.
pub fn clean_postgres(sql: &str, literals: Literals) -> String {
    let mut cleaned = String::new();
    let (mut in_positions, mut follows_clause) = (false, false);
    let mut follows_comment = false;
    for token in tokens(sql, Dialect::Postgres) {
        // A comment can be the only separator between two words.
        if follows_comment && token.is_name() && cleaned.bytes().next_back().is_some_and(is_word_byte) {
            cleaned.push(' ');
        }
        follows_comment = token.kind == Kind::Comment;
        if matches!(token.kind, Kind::Space | Kind::Comment) {
            cleaned.push_str(if token.kind == Kind::Space { token.text } else { "" });
            continue;
        }
        let is_position = in_positions && token.kind == Kind::Number && token.text.len() <= 2;
        let is_separator = token.text == "," || token.is_any(&["ASC", "DESC"]);
        in_positions = follows_clause && token.is_any(&["BY"]) || is_position || in_positions && is_separator;
        follows_clause = token.is_any(&["GROUP", "ORDER"]);

        let is_redacted = literals == Literals::Redact && token.is_literal() && !is_position;
        cleaned.push_str(if is_redacted { "?" } else { token.text });
    }
    cleaned.trim().to_owned()
}

/// Redacts a condition of a MySQL plan: lowercase tokens between spaces, with `...` for a list of literals.
pub fn redact_mysql(condition: &str) -> String {
    let mut parts: Vec<String> = Vec::new();
    for token in code(condition, Dialect::Mysql) {
        if !token.is_literal() {
            parts.push(token.text.to_lowercase());
        } else if matches!(&parts[..], [.., value, comma] if comma == "," && (value == "?" || value == "..."))
        {
            parts.truncate(parts.len() - 2);
            parts.push("...".to_owned());
        } else {
            parts.push("?".to_owned());
        }
    }
    parts.join(" ")
}

/// Returns the `traceparent` of the last comment, in the format of sqlcommenter.
pub fn traceparent(sql: &str, dialect: Dialect) -> Option<&str> {
    let comment = tokens(sql, dialect).into_iter().rfind(|token| token.kind == Kind::Comment)?;
    let body = comment.text.strip_prefix("/*")?.strip_suffix("*/")?;
    let mut pairs = body.split(',').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case("traceparent"))?;
    Some(value.trim().trim_matches(['\'', '"'])).filter(|value| !value.is_empty())
}

/// The lexer's position within one level of parentheses.
#[derive(Clone, Copy, Default)]
struct Level {
    /// Distinguishes a query's `FROM` from that of `EXTRACT(… FROM …)`.
    is_query: bool,
    in_table_list: bool,
}

/// Returns whether the name at `index` defines a common table expression: `name [(columns)] AS (`.
fn defines_common_table(tokens: &[Token<'_>], index: usize) -> bool {
    let previous = tokens[..index].last();
    if !previous.is_some_and(|token| token.text == "," || token.is_any(&["WITH", "RECURSIVE"])) {
        return false;
    }
    let mut rest = &tokens[index + 1..];
    if rest.first().is_some_and(|token| token.text == "(") {
        let columns = rest[1..].iter().take_while(|token| token.is_name() || token.text == ",").count();
        rest = rest.get(columns + 2..).unwrap_or_default();
    }
    let [keyword, body, ..] = rest else { return false };
    keyword.is_any(&["AS"]) && (body.text == "(" || body.is_any(&["MATERIALIZED", "NOT"]))
}

/// Returns the tables of a statement as written, in order and without duplicates.
pub fn tables(sql: &str, dialect: Dialect) -> Vec<String> {
    const MODIFIERS: &[&str] = &[
        "IF",
        "NOT",
        "EXISTS",
        "ONLY",
        "LATERAL",
        "IGNORE",
        "LOW_PRIORITY",
        "HIGH_PRIORITY",
        "DELAYED",
        "INTO",
        "TABLE",
    ];
    const NOT_TABLES: &[&str] =
        &["SELECT", "WITH", "VALUES", "SET", "DUAL", "OUTFILE", "DUMPFILE", "STDIN", "STDOUT", "ON", "OF"];
    const CLAUSES: &[&str] = &[
        "SELECT",
        "WHERE",
        "GROUP",
        "ORDER",
        "HAVING",
        "LIMIT",
        "SET",
        "WINDOW",
        "RETURNING",
        "VALUES",
        "FOR",
        "UPDATE",
    ];
    let tokens = code(sql, dialect);
    let text = |index: usize| tokens.get(index).map_or("", |token| token.text);
    let starts_with = |keywords: &[&str]| tokens.first().is_some_and(|token| token.is_any(keywords));
    // The keywords of these statements are names of privileges.
    if starts_with(&["GRANT", "REVOKE"]) {
        return Vec::new();
    }
    let is_index_statement =
        starts_with(&["CREATE", "DROP"]) && tokens.iter().take(3).any(|token| token.is_any(&["INDEX"]));
    // `known` has the tables in `found` and the common table expressions.
    let (mut found, mut known) = (Vec::new(), HashSet::<String>::new());
    let (mut level, mut outer) = (Level::default(), Vec::new());
    // `Some(true)` if the next name is a table unless it is a function call.
    let mut expected: Option<bool> = None;
    for (index, token) in tokens.iter().copied().enumerate() {
        let follows = |keywords: &[&str]| index > 0 && tokens[index - 1].is_any(keywords);
        if token.is_name() && defines_common_table(&tokens, index) {
            known.insert(token.text.to_owned());
        }
        if expected.is_some() && token.is_any(MODIFIERS) {
            continue;
        }
        let position = expected.take();
        if position.is_some() && token.is_name() && !token.is_any(NOT_TABLES) {
            let (mut name, mut end) = (token.text.to_owned(), index + 1);
            while text(end) == "." && tokens.get(end + 1).is_some_and(|part| part.is_name()) {
                name.extend([".", text(end + 1)]);
                end += 2;
            }
            let is_call = position == Some(true) && text(end) == "(";
            if !is_call && known.insert(name.clone()) {
                found.push(name);
            }
        } else if token.text == "(" {
            outer.push(level);
            expected = position.filter(|in_from| *in_from);
            level = Level { is_query: false, in_table_list: expected.is_some() };
        } else if token.text == ")" {
            level = outer.pop().unwrap_or_default();
        } else if token.is_any(&["FROM"]) && level.is_query && !follows(&["DISTINCT"])
            || token.is_any(&["JOIN", "STRAIGHT_JOIN"]) && !follows(&["SELECT", "FOR"])
            || token.is_any(&["USING"])
                && starts_with(&["DELETE", "MERGE"])
                && outer.is_empty()
                && text(index + 1) != "("
            || token.text == "," && level.in_table_list
        {
            level.in_table_list = true;
            expected = Some(true);
        } else if token.is_any(&["UPDATE"]) && !follows(&["FOR", "KEY", "DO", "ON"]) {
            level = Level { is_query: true, in_table_list: true };
            expected = Some(false);
        } else if token.is_any(&["INTO", "TABLE", "TRUNCATE", "REFERENCES"])
            || token.is_any(&["INSERT", "REPLACE"]) && index == 0
            || token.is_any(&["TABLES"]) && follows(&["LOCK", "DROP"])
            || token.is_any(&["ON"]) && is_index_statement
            || token.is_any(&["VIEW"])
                && follows(&["CREATE", "REPLACE", "ALTER", "DROP", "MATERIALIZED", "DEFINER", "INVOKER"])
        {
            level.in_table_list =
                token.is_any(&["TRUNCATE"]) || follows(&["ANALYZE", "CHECK", "DROP", "LOCK", "OPTIMIZE"]);
            expected = Some(false);
        } else if token.is_any(CLAUSES) || token.is_any(&["DELETE"]) {
            level = Level {
                is_query: level.is_query || token.is_any(&["SELECT", "DELETE"]),
                in_table_list: false,
            };
        }
    }
    found
}

/// Returns the parts of a name from [`tables`] without quotes, and whether each part was quoted.
pub fn name_parts(name: &str, dialect: Dialect) -> Vec<(String, bool)> {
    let mut parts = Vec::new();
    for token in tokens(name, dialect) {
        if token.kind == Kind::QuotedName {
            let (quote, inner) = (&token.text[..1], &token.text[1..token.text.len() - 1]);
            parts.push((inner.replace(&quote.repeat(2), quote), true));
        } else if token.kind == Kind::Word {
            parts.push((token.text.to_owned(), false));
        }
    }
    parts
}

/// Removes the quotes of a name from [`tables`].
pub fn unquote(name: &str, dialect: Dialect) -> String {
    let parts: Vec<String> = name_parts(name, dialect).into_iter().map(|(part, _)| part).collect();
    parts.join(".")
}

/// Returns the statement to append to `EXPLAIN`, or the reason to skip it.
///
/// Only a single read-only query passes. `functions` has further names that the query must not call.
pub fn explainable<'a>(
    sql: &'a str,
    dialect: Dialect,
    functions: &[String],
) -> Result<&'a str, &'static str> {
    const RESERVED: &[&str] = &[
        "INSERT",
        "UPDATE",
        "DELETE",
        "REPLACE",
        "MERGE",
        "UPSERT",
        "CREATE",
        "ALTER",
        "DROP",
        "RENAME",
        "TRUNCATE",
        "BEGIN",
        "COMMIT",
        "ROLLBACK",
        "SAVEPOINT",
        "TRANSACTION",
        "CALL",
        "DO",
        "USE",
        "DATABASE",
        "SCHEMA",
        "REINDEX",
        "ANALYZE",
        "OPTIMIZE",
        "GRANT",
        "REVOKE",
        "LOAD",
        "DELAYED",
        "IGNORE",
        "LOW_PRIORITY",
        "HIGH_PRIORITY",
        "QUICK",
        "SHOW",
        "KILL",
        "COPY",
        "VACUUM",
        "CLUSTER",
        "LISTEN",
        "NOTIFY",
        "DISCARD",
        "PREPARE",
        "EXECUTE",
        "DEALLOCATE",
        "RESET",
        "SET",
        "UNLISTEN",
        "DECLARE",
        "CLOSE",
        "EXPLAIN",
        "INTO",
    ];
    // MySQL can evaluate these while it optimizes a query.
    const SIDE_EFFECTS: &[&str] = &[
        "SLEEP",
        "BENCHMARK",
        "GET_LOCK",
        "RELEASE_LOCK",
        "RELEASE_ALL_LOCKS",
        "LOAD_FILE",
        "MASTER_POS_WAIT",
        "SOURCE_POS_WAIT",
        "WAIT_FOR_EXECUTED_GTID_SET",
    ];
    if sql.ends_with("...") {
        return Err("query is truncated");
    }
    let sql = sql.trim_end_matches(|character: char| character == ';' || character.is_ascii_whitespace());
    let tokens = code(sql, dialect);
    for (index, token) in tokens.iter().enumerate() {
        let is_lock_clause =
            token.is_any(&["UPDATE"]) && index > 0 && tokens[index - 1].is_any(&["FOR", "KEY"]);
        if token.is_any(RESERVED) && !is_lock_clause {
            return Err("query contains reserved word");
        }
        if token.is_name() && tokens.get(index + 1).is_some_and(|next| next.text == "(") {
            let name = token.text.trim_matches('`');
            let mut denied = SIDE_EFFECTS.iter().copied().chain(functions.iter().map(String::as_str));
            if denied.any(|function| function.eq_ignore_ascii_case(name)) {
                return Err("query calls a function that may have side effects");
            }
        }
    }
    let first = tokens.iter().find(|token| token.text != "(");
    // These checks use the raw text, so that they also hold if the server splits it into other tokens.
    let may_hide_code = [";", "\0", "/*!", "/*M!"].iter().any(|marker| sql.contains(*marker));
    if may_hide_code
        || tokens.iter().any(|token| token.kind == Kind::Unterminated)
        || !first.is_some_and(|token| token.is_any(&["SELECT", "WITH", "TABLE", "VALUES"]))
    {
        return Err("query is not a single SELECT statement");
    }
    Ok(sql)
}

/// Returns the highest parameter number of a PostgreSQL statement.
pub fn parameter_count(sql: &str) -> usize {
    let parameters = tokens(sql, Dialect::Postgres).into_iter().filter(|token| token.kind == Kind::Parameter);
    parameters.filter_map(|token| token.text[1..].parse::<u16>().ok()).max().map_or(0, usize::from)
}

/// Quotes a string. The result is a single literal under all escaping rules.
pub fn literal(text: &str, dialect: Dialect) -> String {
    let prefix = if dialect == Dialect::Postgres { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Quotes an identifier.
pub fn identifier(name: &str, dialect: Dialect) -> String {
    match dialect {
        Dialect::Mysql => format!("`{}`", name.replace('`', "``")),
        Dialect::Postgres => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}

/// Analyzes a statement in both dialects, for fuzzing.
pub fn fuzz(sql: &str) {
    drop((clean_postgres(sql, Literals::Redact), redact_mysql(sql), parameter_count(sql)));
    for dialect in [Dialect::Mysql, Dialect::Postgres] {
        let _ = (traceparent(sql, dialect), explainable(sql, dialect, &[]));
        for table in tables(sql, dialect) {
            drop(unquote(&table, dialect));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Dialect::{Mysql, Postgres};
    use super::*;

    #[test]
    fn redacts_literals_and_comments() {
        for (sql, expected) in [
            ("ALTER USER a PASSWORD 'it''s' -- secret", "ALTER USER a PASSWORD ?"),
            ("DO $x$ secret $$ é $x$", "DO ?"),
            ("/* a /* secret */ b */ SELECT $1, 1.5e3, 0xFF, t1.\"é'\"", "SELECT $1, ?, ?, t1.\"é'\""),
            ("SELECT a GROUP BY 1, 2 LIMIT 7", "SELECT a GROUP BY 1, 2 LIMIT ?"),
            (r"SELECT 'a\\', 'b\' secret', 'c'", "SELECT ?, ?"),
            ("SELECT/**/a/* secret */FROM/**/b/**/;", "SELECT a FROM b;"),
            ("SELECT 'secret", "SELECT ?"),
            ("SELECT /* secret", "SELECT ?"),
        ] {
            assert_eq!(clean_postgres(sql, Literals::Redact), expected);
        }
        assert_eq!(clean_postgres("SELECT 'a' /* b */", Literals::Keep), "SELECT 'a'");
        assert_eq!(
            redact_mysql("(`a`.`B` >= DATE'2020-01-01' and c in (1,\"x\",0x41))"),
            "( `a` . `b` >= date ? and c in ( ... ) )"
        );
    }

    #[test]
    fn finds_tables() {
        for (sql, expected) in [
            (
                "SELECT extract(day FROM d), x FROM a, s.b AS c JOIN \"D\" ON f(x, y) ORDER BY x, y",
                "a s.b \"D\"",
            ),
            ("WITH w AS (SELECT 1 FROM a) SELECT x FROM w, f(1), (SELECT x, y FROM b) t FOR UPDATE", "a b"),
            ("INSERT INTO a (x, y) VALUES ($1, $2) ON CONFLICT (x) DO UPDATE SET x = 1, y = 2", "a"),
            ("UPDATE ONLY a SET x = 1, y = 2 FROM b", "a b"),
            ("ANALYZE TABLE a, b", "a b"),
            ("CREATE VIEW a AS SELECT x, y FROM b", "a b"),
            ("DELETE FROM a WHERE x IS DISTINCT FROM y", "a"),
            ("CREATE TABLE IF NOT EXISTS a (x int, y int)", "a"),
            ("CREATE TABLE a AS (SELECT x FROM b)", "a b"),
            ("CREATE UNIQUE INDEX i ON a USING btree (x, y)", "a"),
            ("CREATE TRIGGER t AFTER UPDATE ON a FOR EACH ROW DELETE FROM b", "b"),
            ("WITH RECURSIVE w (x, y) AS (TABLE a), v AS MATERIALIZED (TABLE b) SELECT x FROM w, v", "a b"),
            ("DELETE FROM a USING b, c JOIN d USING (x)", "a b c d"),
            ("MERGE INTO a USING b ON x = y WHEN NOT MATCHED THEN INSERT (x) VALUES (1)", "a b"),
            ("GRANT SELECT, UPDATE ON a, b TO c", ""),
            ("INSERT a (x) VALUES (1)", "a"),
            ("REPLACE DELAYED INTO a (x) VALUES (1)", "a"),
            ("LOCK TABLES a READ, b WRITE", "a b"),
            ("SELECT x FROM a FORCE INDEX FOR JOIN (PRIMARY) JOIN b USING (x)", "a b"),
        ] {
            assert_eq!(tables(sql, Postgres).join(" "), expected, "{sql}");
        }
    }

    #[test]
    fn explains_only_a_single_query() {
        let functions = ["bump".to_owned()];
        for sql in ["SELECT 'delete' FROM a FOR UPDATE;", "(SELECT 1) UNION (SELECT 2)", "/* a */ TABLE a"] {
            assert!(explainable(sql, Mysql, &functions).is_ok(), "{sql}");
        }
        for sql in [
            "ANALYZE SELECT 1",
            "FOR CONNECTION 1",
            "SELECT 1; FLUSH TABLES",
            "SELECT 1 INTO OUTFILE 'a'",
            "/*! ANALYZE */ SELECT 1",
            "WITH a AS (DELETE FROM b) SELECT 1",
            "SELECT * FROM (SELECT shop.`bump` ()) a",
            "SELECT sleep(1)",
            r"SELECT 'a\' , 'b'",
            "SELECT a FROM ...",
            "",
        ] {
            assert!(explainable(sql, Mysql, &functions).is_err(), "{sql}");
        }
        assert_eq!(parameter_count("SELECT $2, '$9', $1"), 2);
    }

    #[test]
    fn reads_traceparent_only_from_comments() {
        assert_eq!(traceparent("SELECT 1 /* a='b',traceparent='00-1' */", Mysql), Some("00-1"));
        assert_eq!(traceparent("SELECT '/*traceparent=secret*/'", Mysql), None);
    }

    #[test]
    fn finds_many_tables_without_duplicates() {
        let names: Vec<String> = (0..20_000).map(|number| format!("s.t{number}")).collect();
        let list = names.join(",");
        assert_eq!(tables(&format!("SELECT 1 FROM {list},{list}"), Postgres), names);
    }
}
