//! Tests that need no server.

use super::*;

fn source(text: &str) -> DataSource {
    DataSource::parse(text).unwrap()
}

#[test]
fn parses_url_and_key_value_formats() {
    let url = source("postgresql://me:p%40ss@db:5433/shop?sslmode=disable&search_path=a");
    let pairs =
        source(r"host=db port=5433 user=me password='p@ss' dbname=shop sslmode=disable search_path=a");
    assert_eq!(url, pairs);
    assert_eq!(
        (url.instance(), url.address()),
        ("postgresql://db:5433/shop".to_owned(), "db:5433".to_owned())
    );
    assert_eq!(url.settings().collect::<Vec<_>>(), [("search_path", "a")]);
    assert_eq!(source(r"password='a b\'c' user=x").get("password"), Some("a b'c"));
    assert_eq!(source("postgresql://").instance(), "postgresql://localhost:5432/");
    assert_eq!(source("postgresql:///x?host=/run/postgresql").host(), "/run/postgresql");
}

#[test]
fn invalid_source_error_does_not_leak_password() {
    for text in [
        "hunter2",
        "postgres://a:hunter2@h:x/",
        "host=a port=hunter2",
        "postgres://a:hunter2@h/?sslmode=x",
        "",
    ] {
        let error = DataSource::parse(text).unwrap_err();
        assert!(error.contains("data_source_names") && !error.contains("hunter2"), "{text}: {error}");
    }
}
