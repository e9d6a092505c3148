//! MariaDB, PostgreSQL and Redis, each with a privileged user, a restricted user and a wrong password.

use std::process::Stdio;

use harness::exporters::{TestEnv, assert_same, scrape};
use harness::{TIMEOUT, debian_file, free_port, get, wait_until};
use process_kit::process::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::Command;

/// Runs a command to completion with `input` on standard input.
async fn run_setup(env: &TestEnv, mut command: Command, input: &str) {
    let input = std::fs::File::open(env.write("input", input)).unwrap();
    let output = command.stdin(input).stdout(Stdio::null()).output().await.unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Collectors that are disabled by default and produce metrics on a standalone MariaDB.
const MYSQL_COLLECTORS: &str = "auto_increment.columns binlog_size engine_innodb_status info_schema.clientstats \
    info_schema.innodb_metrics info_schema.processlist info_schema.schemastats info_schema.tables \
    info_schema.tablestats info_schema.userstats mysql.user perf_schema.eventsstatements \
    perf_schema.eventsstatementssum perf_schema.eventswaits perf_schema.file_events perf_schema.file_instances \
    perf_schema.indexiowaits perf_schema.memory_events perf_schema.tableiowaits perf_schema.tablelocks";

async fn start_mariadb(env: &mut TestEnv, port: u16) {
    let shared = debian_file("usr/share/mysql");
    std::fs::create_dir_all(env.path("db/mysql")).unwrap();
    let server = format!(
        "usr/sbin/mariadbd --no-defaults --datadir={} --tmpdir={} --lc-messages-dir={} --skip-name-resolve \
         --innodb-log-file-size=4M --innodb-buffer-pool-size=8M --innodb-use-native-aio=0 --debug-no-sync",
        env.path("db"),
        env.path(""),
        shared.display()
    );
    // Equivalent to mariadb-install-db.
    let tables = ["system_tables", "performance_tables", "system_tables_data"]
        .map(|name| std::fs::read_to_string(shared.join(format!("mysql_{name}.sql"))).unwrap());
    let tables = format!("use mysql;\nset @auth_root_socket=NULL;\n{}", tables.concat());
    run_setup(env, env.unprivileged_command(&format!("{server} --bootstrap")), &tables).await;
    let content = "create database shop;
        create table shop.orders (id int auto_increment primary key, what text);
        insert into shop.orders (what) values ('tea');
        create user little@'127.0.0.1' identified by 'sesame';
        grant all on *.* to everything@'127.0.0.1' identified by 'sesame#?@/ {';\n";
    let server = format!(
        "{server} --bind-address=127.0.0.1 --port={port} --socket={} --init-file={} --performance-schema=ON \
         --log-bin=bin --userstat=1",
        env.path("socket"),
        env.write("content.sql", content)
    );
    env.start("server", env.unprivileged_command(&server));
}

#[tokio::test]
async fn mysql_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    start_mariadb(&mut env, port).await;
    let names: Vec<&str> = MYSQL_COLLECTORS.split(' ').collect();
    let source = |login: &str| format!("{login}@tcp(127.0.0.1:{port})/");
    let logins =
        [("all", "everything:sesame#?@/ {"), ("some", "little:sesame"), ("none", "little:sesame-not")];
    let block = |(label, login)| {
        let source = source(login);
        format!(
            "prometheus.exporter.mysql {label:?} {{\ndata_source_name = {source:?}\nenable_collectors = {names:?}\n}}\n"
        )
    };
    env.start_collector(&logins.map(block).concat(), None).await;
    env.wait_until_up("server", "mysql.all", "mysql_up{}").await;
    let flags: String = names.iter().map(|name| format!(" --collect.{name}")).collect();
    for ((label, login), min_count) in logins.into_iter().zip([2500, 1000, 1]) {
        // Debian's version parses a question mark in a password as the start of the parameters.
        let source = source(login) + "?timeout=60s";
        let reference_url = env.start_reference("mysqld", &flags, Some(("DATA_SOURCE_NAME", &source))).await;
        assert_same(
            &reference_url,
            &env.exporter_url(&format!("mysql.{label}")),
            min_count,
            &["mysql_exporter_"],
        )
        .await;
    }
    let restricted = scrape(&env.exporter_url("mysql.some")).await;
    let success =
        |name: &str| restricted[&format!("mysql_exporter_collector_success{{collector=collect.{name}}}")];
    assert_eq!((success("global_status"), success("slave_status")), (1.0, 0.0));
    assert!(env.health("mysql.some").await.contains("collector slave_status failed"));
    assert!(env.health("mysql.none").await.contains("Access denied"));
    env.assert_tracks_server_state("server", "mysql.all", "mysql_up{}").await;
}

async fn start_postgres(env: &mut TestEnv, port: u16, login: &str) {
    let versions = std::fs::read_dir(debian_file("usr/lib/postgresql")).unwrap();
    let version = versions.flatten().next().unwrap().file_name();
    let programs = format!("usr/lib/postgresql/{}/bin", version.display());
    let password = env.write("password", "sesame");
    let initdb =
        format!("{programs}/initdb -D db -U postgres -A {login} --pwfile={password} --no-sync --no-locale");
    run_setup(env, env.unprivileged_command(&initdb), "").await;
    let server = "-D db -F -c dynamic_shared_memory_type=mmap -c jit=off -c autovacuum=off";
    let content = "create user little password 'sesame#?@{'\nrevoke select on pg_locks from public\n";
    let single_user = format!("{programs}/postgres --single {server} postgres");
    run_setup(env, env.unprivileged_command(&single_user), content).await;
    let server = format!("{programs}/postgres {server} -h 127.0.0.1 -p {port} -c unix_socket_directories=");
    env.start("server", env.unprivileged_command(&server));
}

#[tokio::test]
async fn postgres_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    start_postgres(&mut env, port, "scram-sha-256").await;
    let source = |login: &str| format!("postgresql://{login}@127.0.0.1:{port}/postgres?sslmode=disable");
    let logins =
        [("all", "postgres:sesame"), ("some", "little:sesame%23%3F%40%7B"), ("none", "little:sesame-not")];
    let block = |(label, login)| {
        format!("prometheus.exporter.postgres {label:?} {{ data_source_names = [{:?}] }}\n", source(login))
    };
    env.start_collector(&logins.map(block).concat(), None).await;
    env.wait_until_up("server", "postgres.all", "pg_up{}").await;
    let excluded = [
        "pg_exporter_",
        "pg_scrape_collector_",
        // These describe the exporter's own connection.
        "pg_settings_extra_float_digits",
        "datname=postgres,state=active",
        "datname=postgres,state=idle",
        "pg_stat_database_numbackends{datid=5,",
        // Alloy's version has fewer columns, and omits rows for shared objects and statistics that were never
        // reset.
        "pg_stat_database_active_time",
        "pg_stat_database_idle_in_transaction_time",
        "pg_stat_database_session",
        "pg_stat_database_checksum_",
        "datid=0",
    ];
    for (label, login) in &logins[..2] {
        let reference_url =
            env.start_reference("postgres", "", Some(("DATA_SOURCE_NAME", &source(login)))).await;
        assert_same(&reference_url, &env.exporter_url(&format!("postgres.{label}")), 350, &excluded).await;
        // The exporter keeps its connections open, which would delay the server's shutdown.
        env.processes.last().unwrap().signal(Signal::Kill);
    }
    let restricted = scrape(&env.exporter_url("postgres.some")).await;
    let success = |name: &str| restricted[&format!("pg_scrape_collector_success{{collector={name}}}")];
    assert_eq!((success("database"), success("locks")), (1.0, 0.0));
    assert!(env.health("postgres.some").await.contains("collector locks failed"));
    assert_eq!(scrape(&env.exporter_url("postgres.none")).await["pg_up{}"], 0.0);
    assert!(env.health("postgres.none").await.contains("password authentication failed"));
    env.assert_tracks_server_state("server", "postgres.all", "pg_up{}").await;
}

/// Opens a session that locks the table `orders`, using a PostgreSQL startup message and a simple query.
async fn open_locking_session(port: u16) -> TcpStream {
    let message = |text: &[u8]| [&(text.len() as u32 + 4).to_be_bytes(), text].concat();
    let query = b"create table orders (id int); commit; begin; lock orders\0";
    let request = [message(b"\0\x03\0\0user\0postgres\0\0"), b"Q".to_vec(), message(query)].concat();
    let mut session = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    session.write_all(&request).await.unwrap();
    let mut response = Vec::new();
    while !String::from_utf8_lossy(&response).contains("LOCK TABLE") {
        assert!(session.read_buf(&mut response).await.unwrap() > 0, "{}", String::from_utf8_lossy(&response));
    }
    session
}

#[tokio::test]
async fn postgres_handles_locked_table_and_unresponsive_server() {
    let (mut env, port) = (TestEnv::new(), free_port());
    start_postgres(&mut env, port, "trust").await;
    let unresponsive = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let source = |port: u16, database: &str| {
        format!("postgresql://postgres@127.0.0.1:{port}/{database}?sslmode=disable")
    };
    let data_sources = [
        source(unresponsive.local_addr().unwrap().port(), "a"),
        source(port, "postgres"),
        source(port, "template1"),
    ];
    let config = format!(
        "prometheus.exporter.postgres \"one\" {{ data_source_names = {:?} }}\n\
         prometheus.exporter.postgres \"several\" {{ data_source_names = {data_sources:?} }}",
        &data_sources[1..2]
    );
    env.start_collector(&config, None).await;
    env.wait_until_up("server", "postgres.one", "pg_up{}").await;
    let session = open_locking_session(port).await;
    wait_until("other collectors succeed and no query is left waiting", TIMEOUT, async || {
        let metrics = env.scrape_with_short_timeout("postgres.one").await;
        let success =
            |name: &str| metrics.get(&format!("pg_scrape_collector_success{{collector={name}}}")).copied();
        let has_lock_waits = metrics.keys().any(|name| name.contains("wait_event_type=Lock"));
        (success("stat_user_tables"), success("wal"), has_lock_waits) == (Some(0.0), Some(1.0), false)
    })
    .await;
    drop(session);
    let page = async || get(&env.exporter_url("postgres.several")).await.1;
    wait_until("the responsive server is exposed once", TIMEOUT, async || {
        page().await.matches("\npg_static{").count() == 1
    })
    .await;
    env.process("server").stop(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn redis_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    let config = format!(
        "bind 127.0.0.1\nport {port}\nsave \"\"\nrequirepass sesame\nuser little on >sesame +@all -config -slowlog\n"
    );
    env.start("server", env.command(&format!("usr/bin/redis-server {}", env.write("redis.conf", &config))));
    let logins =
        [("all", "default", "sesame"), ("some", "little", "sesame"), ("none", "little", "sesame-not")];
    let block = |(label, user, password)| {
        format!(
            "prometheus.exporter.redis {label:?} {{\nredis_addr = \"127.0.0.1:{port}\"\nredis_user = {user:?}\n\
             redis_password = {password:?}\n}}\n"
        )
    };
    env.start_collector(&logins.map(block).concat(), None).await;
    env.wait_until_up("server", "redis.all", "redis_up{}").await;
    for ((label, user, password), min_count) in logins.into_iter().zip([100, 80, 1]) {
        let flags = format!("--redis.addr=127.0.0.1:{port} --redis.user={user} --redis.password={password}");
        let reference_url = env.start_reference("redis", &flags, None).await;
        // Memory usage includes the buffers of the querying client.
        let excluded = [
            "redis_exporter_",
            "redis_instance_info",
            "redis_db_keys",
            "redis_memory_used",
            "cap_reached_total TYPE",
        ];
        assert_same(&reference_url, &env.exporter_url(&format!("redis.{label}")), min_count, &excluded).await;
    }
    env.assert_tracks_server_state("server", "redis.all", "redis_up{}").await;
}
