//! The error of an SQL query.

use std::fmt::Display;

use component::ClassifiedError;
use tokio_postgres::error::SqlState;

/// A failed query. `Code` is the type of the server's error codes.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{cause}")]
pub struct QueryError<Code> {
    /// The server's error code, or one for each of several servers. Empty if no server rejected the query.
    pub codes: Vec<Code>,
    /// The message and its kind.
    pub cause: ClassifiedError,
}

impl<Code: PartialEq> QueryError<Code> {
    /// Returns whether the server rejected the query with one of `codes`.
    pub fn has_any_code(&self, codes: &[Code]) -> bool {
        self.codes.iter().any(|code| codes.contains(code))
    }

    /// Changes the message to `context: message`.
    pub fn context(self, context: impl Display) -> Self {
        Self { codes: self.codes, cause: self.cause.context(context) }
    }

    /// Combines the errors of several servers into one, whose message lists them.
    pub fn join(errors: Vec<Self>) -> Self {
        let mut codes = Vec::new();
        let mut causes = Vec::new();

        for error in errors {
            codes.extend(error.codes);
            causes.push(error.cause);
        }

        Self { codes, cause: ClassifiedError::join(&causes) }
    }
}

impl<Code> From<String> for QueryError<Code> {
    fn from(message: String) -> Self {
        Self::from(ClassifiedError::from(message))
    }
}

impl<Code> From<ClassifiedError> for QueryError<Code> {
    fn from(cause: ClassifiedError) -> Self {
        Self { codes: Vec::new(), cause }
    }
}

impl<Code> From<QueryError<Code>> for ClassifiedError {
    fn from(error: QueryError<Code>) -> Self {
        error.cause
    }
}

/// A failed MySQL query, with the server's error number.
pub type MysqlError = QueryError<u16>;

impl From<mysql_async::Error> for MysqlError {
    fn from(error: mysql_async::Error) -> Self {
        let codes = match &error {
            mysql_async::Error::Server(rejection) => vec![rejection.code],
            _ => Vec::new(),
        };

        Self { codes, cause: net::classified(error) }
    }
}

/// A failed PostgreSQL query or login, with the server's SQLSTATE.
pub type PostgresError = QueryError<SqlState>;

impl From<tokio_postgres::Error> for PostgresError {
    fn from(error: tokio_postgres::Error) -> Self {
        let codes = error.code().into_iter().cloned().collect();

        // The driver's own message for a rejection is only "db error".
        let cause = match error.as_db_error() {
            Some(rejection) => format!("{} ({})", rejection.message(), rejection.code().code()).into(),
            None => net::classified(error),
        };

        Self { codes, cause }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use component::ErrorKind;
    use mysql_async::{Error, IoError, ServerError};

    use super::*;

    #[test]
    fn code_does_not_depend_on_the_quoted_statement() {
        let rejection =
            ServerError { code: 1064, message: "near 'ERROR 1044'".into(), state: "42000".into() };
        let error = MysqlError::from(Error::Server(rejection));

        assert!(error.has_any_code(&[1064]));
        assert!(!error.has_any_code(&[1044]));
    }

    #[test]
    fn failure_of_an_open_connection_keeps_its_kind() {
        let cause = io::Error::from(io::ErrorKind::HostUnreachable);
        let error = MysqlError::from(Error::Io(IoError::Io(cause)));

        assert!(error.codes.is_empty());
        assert_eq!(error.cause.kind, ErrorKind::HostUnreachable);
    }
}
