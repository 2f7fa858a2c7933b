//! `tidemark measure` on Postgres as people run it.

use super::measuring::of;
use super::servers::{Postgres, balancer, certify, output, psql, unprivileged};
use super::{Server, free_port, is_installed, until};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::process::Command;

/// If this fails, a lag beyond `--ages` is not found, the slow standby is not named, or Prometheus does not take the metrics.
#[test]
fn the_lag_of_each_standby_is_found_and_the_slowest_is_named() {
    let Some(primary) = Postgres::primary("") else {
        return;
    };
    let (near, far) = (
        primary.standby(""),
        primary.standby("recovery_min_apply_delay = 4s"),
    );
    let urls = [&primary, &near, &far].map(|server| server.url("postgres"));
    let slowest = format!("The slowest is 127.0.0.1:{}", far.port);
    let ended = of(&urls, "--for 6s --metrics m.prom").measures(&[
        "s after a write",
        &slowest,
        "Postgres 1",
        &urls[0],
    ]);
    let [near_row, far_row] = &ended.replicas()[..] else {
        panic!("{}", ended.said)
    };
    let p50 = |row: &serde_json::Value| row["lag"]["p50"]["ms"].as_f64().unwrap();
    // A busy machine can only add to the lag, or note an acknowledgement late.
    assert!(
        p50(far_row) > 3_000.0 && p50(near_row) < p50(far_row),
        "{}",
        ended.said
    );
    assert!(far_row["own"]["value"].as_f64() > Some(3.0), "{far_row}");
    assert_eq!(primary.tables(), [""; 0]);
    let page = fs::read_to_string(ended.home.path().join("results/latest/report.html")).unwrap();
    assert!(page.contains(&slowest));
    let metrics = ended.home.path().join("m.prom");
    let label = format!(
        "tidemark_replica_lag_seconds{{replica=\"127.0.0.1:{}\",quantile=\"0.99\",store=",
        far.port
    );
    assert!(fs::read_to_string(&metrics).unwrap().contains(&label));
    if is_installed("promtool") {
        let mut promtool = Command::new("promtool");
        output(
            promtool
                .args(["check", "metrics"])
                .stdin(fs::File::open(metrics).unwrap()),
        )
        .unwrap();
    }
}

/// If this fails, different mistakes get the same message, or one of them is only found by writing.
#[test]
fn each_server_that_does_not_fit_gets_its_own_message() {
    let Some(primary) = Postgres::primary("") else {
        return;
    };
    primary.sql("CREATE DATABASE shop");
    let (standby, paused, other) = (
        primary.standby(""),
        primary.standby(""),
        Postgres::primary("").unwrap(),
    );
    let foreign = other.standby("");
    paused.sql("SELECT pg_wal_replay_pause()");
    let url = |server: &Postgres| server.url("postgres");
    let position = || primary.sql("SELECT txid_snapshot_xmax(txid_current_snapshot())");
    let before = position();
    for (urls, part) in [
        (
            [url(&standby), url(&primary)],
            "it is a replica; list its primary first",
        ),
        (
            [url(&primary), url(&other)],
            "it is a primary, not a replica",
        ),
        (
            [url(&primary), url(&foreign)],
            "it is no replica of this primary",
        ),
        (
            [url(&primary), url(&paused)],
            "stands still: its replay is paused",
        ),
        (
            [url(&primary), url(&standby) + "?dbname=shop"],
            "names the database shop",
        ),
        (
            [url(&primary), standby.url("nobody")],
            "role \"nobody\" does not exist",
        ),
        (
            [
                url(&primary),
                url(&primary).replace("127.0.0.1", "localhost"),
            ],
            "leads to the primary itself",
        ),
    ] {
        of(&urls, "").says(6, &[part]);
    }
    let dry = of(&[url(&primary), url(&standby)], "").passes();
    assert!(
        dry.said
            .contains("write 50 times a second for 2s, to the new table public.tidemark_"),
        "{}",
        dry.said
    );
    assert_eq!(position(), before);
    let still = format!(
        "127.0.0.1:{} stands still: its replay is paused",
        paused.port
    );
    let ended = of(&[url(&primary), url(&standby), url(&paused)], "").says(10, &[&still]);
    assert!(ended.replicas()[0]["trouble"].is_null());
    assert_eq!(ended.replicas()[1]["lag"]["p50"]["is_lower_bound"], true);
}

/// If this fails, something that `psql` takes is refused, or a TLS mode means something else than there.
#[test]
fn what_psql_takes_is_taken() {
    let Some(mut server) = Postgres::primary("") else {
        return;
    };
    let folder = server.folder.path().to_owned();
    certify(&folder, "server", "localhost");
    certify(&folder, "client", "signed");
    let at = |name: &str| folder.join(name).display().to_string();
    server.sql("CREATE USER app SUPERUSER PASSWORD 'p:a/s?s#'; CREATE USER signed SUPERUSER; CREATE USER bare SUPERUSER; CREATE USER krb");
    let rules = "local all all trust\nhostssl all signed all cert\nhostnossl all bare all trust\nhostnossl all krb all gss\nhostssl all app all scram-sha-256\n";
    fs::write(server.path("data/pg_hba.conf"), rules).unwrap();
    server.restart(&format!(
        "ssl = on\nssl_cert_file = '{}'\nssl_key_file = '{}'\nssl_ca_file = '{}'",
        at("server.crt"),
        at("server.key"),
        at("root.crt")
    ));
    let (port, root, sockets) = (server.port, at("root.crt"), folder.display());
    let app = format!("postgresql://app:p%3Aa%2Fs%3Fs%23@localhost:{port}/postgres");
    let by_number = app.replace("localhost", "127.0.0.1");
    let own = format!("sslcert={}&sslkey={}", at("client.crt"), at("client.key"));
    for url in [
        format!("{app}?application_name=probe&connect_timeout=5"),
        format!("{app}?sslmode=allow"),
        format!("{app}?sslmode=require&channel_binding=require"),
        format!("{app}?sslmode=verify-full&sslrootcert={root}"),
        format!("{by_number}?sslmode=verify-ca&sslrootcert={root}"),
        format!("{}?{own}", server.url("signed")),
        server.url("bare"),
        format!("postgres://localhost:{port}/postgres?user=app&password=p:a/s?s%23"),
        format!("postgres:///postgres?host={sockets}&port={port}&user=postgres"),
        format!(
            "host=localhost port = {port} user=app password='p:a/s?s#' dbname=postgres options='-c search_path=public'"
        ),
    ] {
        output(
            unprivileged("psql", &folder)
                .env("HOME", &folder)
                .args(["-Xwc", "", &url]),
        )
        .unwrap();
        of(&[&url], "").passes();
    }
    for url in [
        format!("{app}?sslmode=disable"),
        format!("{by_number}?sslmode=verify-full&sslrootcert={root}"),
        format!("{app}?sslmode=require&sslrootcert={}", at("client.crt")),
        format!("{app}?sslmode=verify-full"),
        server.url("bare") + "?sslmode=require",
        server.url("signed"),
    ] {
        output(
            unprivileged("psql", &folder)
                .env("HOME", &folder)
                .args(["-Xwc", "", &url]),
        )
        .unwrap_err();
        of(&[&url], "--dry-run").says(6, &["cannot be written to"]);
    }
    let line = format!("other:*:*:app:wrong\r\nlocalhost:{port}:*:app:p\\:a/s?s#\r\n");
    of(&[format!("postgres://app@localhost:{port}")], "")
        .file(".pgpass", &line)
        .passes();
    let service = format!("[other]\nport=1\n\n[shop]\nhost=localhost\nport={port}\n");
    let served = of(&["service=shop"], "").file(".pg_service.conf", &service);
    served
        .env("PGUSER", "app")
        .env("PGPASSWORD", "p:a/s?s#")
        .passes();
    of(
        &[format!(
            "jdbc:postgresql://app:p:a/s?s#@localhost:{port}/postgres?ssl=true&sslrootcert={root}"
        )],
        "",
    )
    .passes();
    of(&[server.url("app")], "").says(6, &["the login was refused", "PGPASSWORD"]);
    of(&[server.url("app:typo")], "").says(
        6,
        &["the login was refused: password authentication failed"],
    );
    of(&[server.url("krb") + "?sslmode=disable"], "").says(6, &["GSSAPI"]);

    let signed_by_itself = "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=db -addext subjectAltName=IP:127.0.0.1 -keyout server.key -out server.crt";
    output(unprivileged("openssl", &folder).args(signed_by_itself.split(' '))).unwrap();
    server.restart("");
    let url = by_number + "?sslmode=verify-full";
    of(&[&url], &format!("--ca {}", at("server.crt"))).measures(&[]);
    of(&[&url], &format!("--ca {root}")).says(6, &["TLS"]);
}

/// If this fails, a pooler, a balancer or an unusual default gets in the way, or a replica behind a balancer is missed.
#[test]
fn standbys_are_measured_behind_a_pooler_and_a_balancer() {
    let unusual = "default_transaction_isolation = serializable\nbytea_output = escape\nstandard_conforming_strings = off";
    let Some(primary) = Postgres::primary(unusual).filter(|_| is_installed("pgbouncer")) else {
        return;
    };
    primary.sql("CREATE USER reader");
    let standbys = ["", "recovery_min_apply_delay = 1s"].map(|settings| primary.standby(settings));
    let (port, readers) = (
        free_port(),
        balancer(standbys.iter().map(|it| it.port).collect()),
    );
    let settings = format!(
        "[databases]\nmain = host=127.0.0.1 port={0} dbname=postgres user=postgres\ncopy = host=127.0.0.1 port={1} dbname=postgres user=postgres\n\
         scarce = host=127.0.0.1 port={0} dbname=postgres user=postgres pool_mode=session pool_size=4\n\
         [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nauth_type = any\npool_mode = transaction\ndefault_pool_size = 2\nunix_socket_dir =\n",
        primary.port, standbys[0].port
    );
    fs::write(primary.path("pgbouncer.ini"), settings).unwrap();
    let _pooler =
        Server::start(unprivileged("pgbouncer", primary.folder.path()).arg("pgbouncer.ini"));
    until("PgBouncer listens", || {
        std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
    let pooled = ["main", "copy"].map(|name| format!("postgres://127.0.0.1:{port}/{name}"));
    for _ in 0..2 {
        of(&pooled, "").measures(&[&format!("127.0.0.1:{port}/copy showed")]);
    }
    let scarce = of(&[format!("postgres://127.0.0.1:{port}/scarce")], "")
        .passes()
        .said;
    assert!(
        scarce.contains("at most 2 connections") || scarce.contains("at most 1 connection"),
        "{scarce}"
    );
    let urls = [
        primary.url("postgres"),
        format!("postgres://reader@127.0.0.1:{readers}"),
    ];
    let slowest = format!(
        "The slowest is 127.0.0.1:{readers} (127.0.0.1:{})",
        standbys[1].port
    );
    of(&urls, "").measures(&["is a balancer: 2 servers", &slowest]);
    let list = format!(
        "postgres://127.0.0.1:{},127.0.0.1:{},127.0.0.1:{}/?target_session_attrs=any",
        free_port(),
        standbys[0].port,
        primary.port
    );
    let listed = of(&[&list, &list], "").passes();
    assert!(
        listed
            .said
            .contains(&format!("write to   127.0.0.1:{}", primary.port)),
        "{}",
        listed.said
    );
}

/// If this fails, a subscriber is stopped or cannot be measured, or the owner's table or schema cannot be used.
#[test]
fn a_subscriber_is_measured_in_the_owners_table() {
    let Some(primary) = Postgres::primary("wal_level = logical") else {
        return;
    };
    let (subscriber, standby) = (Postgres::primary("").unwrap(), primary.standby(""));
    for server in [&primary, &subscriber] {
        server.sql("CREATE SCHEMA ops; CREATE TABLE ops.beats (k text PRIMARY KEY, v text); CREATE TABLE orders (id int PRIMARY KEY)");
        server.sql("CREATE USER app; GRANT USAGE ON SCHEMA ops TO app; GRANT SELECT, INSERT, UPDATE, DELETE ON ops.beats TO app");
    }
    until("the standby has the user", || {
        standby.ask("app", "").is_ok()
    });
    let physical = [primary.url("app"), standby.url("app")];
    of(&physical, "").says(
        6,
        &["may not create a table in the schema public", "--table"],
    );
    of(&physical, "--table orders").says(6, &["may not read the table orders"]);
    of(&[primary.url("postgres")], "--table orders").says(6, &["is not for measurements"]);
    primary.sql("GRANT CREATE ON SCHEMA ops TO app");
    of(&physical, "--schema ops").measures(&[]);

    primary.sql("CREATE PUBLICATION everything FOR ALL TABLES");
    let source = format!("host=127.0.0.1 port={} user=postgres", primary.port);
    subscriber.sql(&format!(
        "CREATE SUBSCRIPTION copy CONNECTION '{source}' PUBLICATION everything"
    ));
    until("it has copied", || {
        subscriber.sql("SELECT count(*) FROM pg_subscription_rel WHERE srsubstate = 'r'") == "2"
    });
    let logical = [primary.url("app"), subscriber.url("app")];
    of(&physical, "--schema ops").says(6, &["\"everything\" would include"]);
    of(&physical, "--table ops.beats").says(6, &["was never written to"]);
    of(&logical, "").says(6, &["it is a logical subscriber", "--table"]);
    primary.sql("INSERT INTO ops.beats VALUES ('own', 'row')");
    let ended = of(&logical, "--table ops.beats").measures(&[]);
    assert!(ended.replicas()[0]["lag"]["writes"].as_u64() > Some(0));
    assert_eq!(primary.sql("SELECT k FROM ops.beats"), "own");
    primary.sql("INSERT INTO orders VALUES (1)");
    until("the subscriber gets rows", || {
        subscriber.sql("SELECT id FROM orders") == "1"
    });
}

/// If this fails, a killed measurement's table stays for ever, or that of a running one is dropped.
#[test]
fn what_a_killed_measurement_left_is_removed_but_a_suspended_one_is_spared() {
    let Some(primary) = Postgres::primary("") else {
        return;
    };
    let url = [primary.url("postgres")];
    let begin = |tables: usize| {
        let measuring = of(&url, "--for 100s").begin();
        until("it has its table", || primary.tables().len() == tables);
        measuring
    };
    let suspended = begin(1);
    let spared = primary.tables();
    until("it writes", || {
        primary.sql(&format!("SELECT count(*) > 5 FROM {}", spared[0])) == "t"
    });
    suspended.signal(Signal::STOP);
    let killed = begin(2);
    killed.signal(Signal::KILL);
    killed.end();
    until("its last write is done", || {
        primary.sql("SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND application_name = 'tidemark'") == "0"
    });
    of(&url, "").measures(&["Removed what an earlier measurement has left"]);
    assert_eq!(primary.tables(), spared);
    suspended.signal(Signal::CONT);
    suspended.signal(Signal::TERM);
    suspended.says(130, &[]);
    assert_eq!(primary.tables(), [""; 0]);
}

/// If this fails, a measurement makes a standby cancel a long query, or end a backup and stall until then.
#[test]
fn a_long_transaction_on_a_standby_is_left_alone() {
    let Some(primary) = Postgres::primary("") else {
        return;
    };
    let standby = primary.standby("max_standby_streaming_delay = 0");
    let urls = [primary.url("postgres"), standby.url("postgres")];
    let measuring = of(&urls, "--for 100s --rate 100").begin();
    until("the table arrives", || !standby.tables().is_empty());
    let table = standby.tables().remove(0);
    let rows = || {
        standby
            .sql(&format!("SELECT count(*) FROM {table}"))
            .parse::<u32>()
            .unwrap()
    };
    let hold = format!(
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM {table}; SELECT pg_sleep(600)"
    );
    let _backup = Server::start(psql().args(["-Xc", &hold, &urls[1]]));
    let sleepers = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    let is_holding = || standby.sql(&format!("SELECT count(*) {sleepers}")) == "1";
    until("it holds its lock", is_holding);
    let before = rows();
    until("many more rows arrive", || rows() > before + 600);
    measuring.signal(Signal::INT);
    measuring.says(130, &["stays, because", "perhaps a backup"]);
    assert!(is_holding());
    standby.sql(&format!(
        "SELECT pg_terminate_backend(pid, 60000) {sleepers}"
    ));
    of(&urls, "").measures(&["Removed what"]);
    assert_eq!(primary.tables(), [""; 0]);
}

/// If this fails, a stall takes the application's connections, or a failover leaves the table behind.
#[test]
fn a_stall_and_a_failover_leave_the_application_alone() {
    let Some(mut primary) = Postgres::primary("max_connections = 12") else {
        return;
    };
    let standby = primary.standby("");
    primary.sql("CREATE USER app");
    primary.restart("synchronous_standby_names = '*'");
    let streams =
        || primary.sql("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == "1";
    until("the standby streams", streams);
    let measuring = of(
        &[primary.url("postgres"), standby.url("postgres")],
        "--for 100s --rate 100",
    )
    .begin();
    let has_rows =
        |table: &String| standby.sql(&format!("SELECT count(*) > 20 FROM {table}")) == "t";
    until("rows arrive", || standby.tables().iter().any(has_rows));
    let receiver = Pid::from_raw(
        standby
            .sql("SELECT pid FROM pg_stat_wal_receiver")
            .parse()
            .unwrap(),
    )
    .unwrap();
    kill_process(receiver, Signal::STOP).unwrap();
    let waiting = || {
        primary.sql("SELECT count(*) >= 3 FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
            == "t"
    };
    until("writes wait", waiting);
    let logins: Vec<_> = (0..20).map(|_| primary.ask("app", "SELECT 1")).collect();
    kill_process(receiver, Signal::CONT).unwrap();
    assert!(logins.iter().all(Result::is_ok), "{logins:?}");
    primary.stop();
    standby.sql("SELECT pg_promote()");
    measuring.signal(Signal::INT);
    measuring.says(130, &["writes failed at"]);
    assert_eq!(standby.tables(), [""; 0]);
}
