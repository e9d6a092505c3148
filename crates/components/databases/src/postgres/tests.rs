//! Tests of connection strings, and of scrapes against a mock server.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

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

/// Maps a query to the cells of a single row. An empty list produces no row.
type Responder = fn(&str) -> Vec<&'static str>;

/// Starts a mock server that accepts every login, and returns its port.
async fn mock_server(respond: Responder) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_session(stream, respond));
        }
    });
    port
}

async fn serve_session(mut stream: TcpStream, respond: Responder) -> std::io::Result<()> {
    read_message(&mut stream).await?;
    stream.write_all(&[message(b'R', &[0; 4]), message(b'Z', b"I")].concat()).await?;
    while stream.read_u8().await? == b'Q' {
        let query = read_message(&mut stream).await?;
        let cells = respond(&String::from_utf8_lossy(&query));
        let mut description = (cells.len() as u16).to_be_bytes().to_vec();
        let mut row = description.clone();
        for cell in &cells {
            // The column's name is followed by 18 bytes of type information.
            description.extend_from_slice(b"value\0");
            description.extend_from_slice(&[0; 18]);
            row.extend_from_slice(&(cell.len() as u32).to_be_bytes());
            row.extend_from_slice(cell.as_bytes());
        }
        let row = if cells.is_empty() { Vec::new() } else { message(b'D', &row) };
        let response = [message(b'T', &description), row, message(b'C', b"SELECT 1\0"), message(b'Z', b"I")];
        stream.write_all(&response.concat()).await?;
    }
    Ok(())
}

async fn read_message(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let length = stream.read_u32().await? as usize;
    let mut body = vec![0_u8; length - 4];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

fn message(tag: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![tag];
    bytes.extend_from_slice(&(body.len() as u32 + 4).to_be_bytes());
    bytes.extend_from_slice(body);
    bytes
}

#[tokio::test]
async fn disable_default_metrics_keeps_settings() {
    let port = mock_server(|query| {
        if query.contains("pg_settings") { vec!["max_connections", "100", "", "integer"] } else { vec!["1"] }
    })
    .await;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("queries.yaml");
    std::fs::write(&path, "shop:\n  query: SELECT 1\n").unwrap();
    let config = format!(
        "data_source_names = [\"host=127.0.0.1 port={port} password=p sslmode=disable\"]\n\
         disable_default_metrics = true\ncustom_queries_config_path = {path:?}"
    );
    let arguments: Arguments = syntax::decode_str(&config, &syntax::Scope::new()).unwrap();
    let setup =
        Setup::detached("prometheus.exporter.postgres.a", directory.path(), component::Services::default());
    let exporter = Postgres::new(&arguments, &setup).map_err(|error| error.to_string()).unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    let context = SourceContext { is_first: true, is_new_server: true, deadline };
    let (mut is_up, mut out) = (false, Families::default());
    assert!(exporter.collect_source(&exporter.sources[0], context, &mut is_up, &mut out).await.unwrap());
    let names: Vec<String> = out.0.iter().map(|family| family.name.to_string()).collect();
    assert_eq!(names, ["pg_exporter_user_queries_load_error", "pg_settings_max_connections", "shop_value"]);
}

#[test]
fn parses_sockets_and_host_lists() {
    assert_eq!(source("postgresql://me@/shop?host=/run/pg"), source("user=me dbname=shop host=/run/pg"));
    assert_eq!(source("postgresql://me:p@:5433/shop"), source("user=me password=p dbname=shop port=5433"));
    for (text, expected) in [
        ("postgresql://me@/shop?host=a,b&port=1,2", "a:1 b:2"),
        ("postgresql://me@a:1,[::1]:2,c/shop", "a:1 ::1:2 c:5432"),
        ("postgresql://%2Frun%2Fpg/shop", "/run/pg:5432"),
        ("host=a,b port=1", "a:1 b:1"),
    ] {
        let addresses: Vec<String> = source(text).split_hosts().iter().map(DataSource::address).collect();
        assert_eq!(addresses.join(" "), expected);
    }
    assert!(DataSource::parse("host=a,b,c port=1,2").is_err());
}

#[tokio::test]
async fn connects_to_first_matching_host() {
    let primary = mock_server(|query| vec![if query.contains("recovery") { "f" } else { "1" }]).await;
    let standby = mock_server(|query| vec![if query.contains("recovery") { "t" } else { "2" }]).await;
    let directory = tempfile::tempdir().unwrap();
    let dialer = Arc::new(Dialer::new(&net::TlsConfig::default()).unwrap());
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    for (wanted, version) in [("any", 1), ("primary", 1), ("standby", 2), ("prefer-standby", 2)] {
        // The first host is a directory without a socket.
        let hosts = source(&format!(
            "host='{},127.0.0.1,127.0.0.1' port=1,{primary},{standby} password=p sslmode=disable \
             target_session_attrs={wanted}",
            directory.path().display()
        ));
        assert_eq!(Connection::open(&hosts, &dialer, deadline).await.unwrap().version, version, "{wanted}");
    }
}

#[tokio::test]
async fn abandoned_query_is_canceled() {
    /// The code of a CancelRequest, which takes the place of the protocol version.
    const CANCEL_REQUEST: u32 = 80_877_102;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let client = tokio::spawn(async move {
        let source = source(&format!("host=127.0.0.1 port={port} password=p sslmode=disable"));
        let dialer = Arc::new(Dialer::new(&net::TlsConfig::default()).unwrap());
        let deadline = tokio::time::Instant::now() + Duration::from_secs(3600);
        Connection::open(&source, &dialer, deadline).await.map(drop)
    });

    // The server accepts the login, and never responds to the first query.
    let (mut session, _) = listener.accept().await.unwrap();
    read_message(&mut session).await.unwrap();
    session.write_all(&[message(b'R', &[0; 4]), message(b'Z', b"I")].concat()).await.unwrap();
    assert_eq!(session.read_u8().await.unwrap(), b'Q');
    client.abort();

    let accepted = tokio::time::timeout(Duration::from_secs(30), listener.accept()).await;
    let (mut cancellation, _) = accepted.expect("the query was not canceled").unwrap();
    assert!(read_message(&mut cancellation).await.unwrap().starts_with(&CANCEL_REQUEST.to_be_bytes()));
}

#[test]
fn tls_parameters_configure_the_client() {
    let secure = source("host=db sslrootcert=system ssl_min_protocol_version=TLSv1.3");
    let expected = net::TlsConfig { min_version: Some(net::TlsVersion::Tls13), ..net::TlsConfig::default() };
    assert_eq!(secure.tls(), expected);
    assert!(secure.verifies_hostname());
    assert_eq!(secure.settings().count(), 0);
    assert!(DataSource::parse("ssl_min_protocol_version=1.3").is_err());
}

#[test]
fn service_file_supplies_missing_parameters() {
    let directory = tempfile::tempdir().unwrap();
    let files = [directory.path().join("missing"), directory.path().join("services")];
    let content = "[a]\nhost=a\n\n[mon]\n# port=1\nhost=db\nuser=me\n[b]\nport=2\n";
    std::fs::write(&files[1], content).unwrap();
    let resolved = source("postgresql://?service=mon&user=you").with_service(&files);
    assert_eq!(resolved.unwrap(), source("host=db user=you"));
    assert!(source("service=other").with_service(&files).unwrap_err().message.contains("is not defined"));
}

#[tokio::test]
async fn undefined_service_fails_only_the_scrape() {
    let port = mock_server(|_| vec!["1"]).await;
    let config = format!("data_source_names = [\"service=not-defined host=127.0.0.1 port={port}\"]");
    let arguments: Arguments = syntax::decode_str(&config, &syntax::Scope::new()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let setup =
        Setup::detached("prometheus.exporter.postgres.a", directory.path(), component::Services::default());
    let exporter = Postgres::new(&arguments, &setup).map_err(|error| error.to_string()).unwrap();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    let context = SourceContext { is_first: true, is_new_server: true, deadline };
    let (mut is_up, mut out) = (false, Families::default());
    let outcome = exporter.collect_source(&exporter.sources[0], context, &mut is_up, &mut out).await;
    assert!(outcome.unwrap_err().message.contains("not-defined"));
    assert!(!is_up);
}
