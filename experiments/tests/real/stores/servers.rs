//! Servers of other stores as their own manuals set them up, and certificates for them.

use super::{Server, free_port, is_installed, until};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::fs;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;
use tidemark_store_interface::system::installed;
use tidemark_test_support::missing::missing;

/// Runs a program, and returns what it printed; or its complaint, if it failed.
pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(text(&output.stderr)),
    }
}

/// A folder that servers can use which refuse to be root.
pub(super) fn folder() -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o777)).unwrap();
    folder
}

/// The client of Postgres. Tests start it many times a second. On Debian, the `psql` on the PATH is a script in Perl that only finds the
/// real program, and takes five times its CPU time.
pub(super) fn psql() -> Command {
    let programs = debian_postgres_folders().map(|folder| folder.join("psql"));
    let real = programs.filter(|program| program.exists()).max();
    Command::new(real.unwrap_or_else(|| "psql".into()))
}

/// The folders in which Debian keeps the programs of Postgres, one for each version.
fn debian_postgres_folders() -> impl Iterator<Item = PathBuf> {
    let versions = Path::new("/usr/lib/postgresql").read_dir();
    let versions = versions.into_iter().flatten().flatten();
    versions.map(|version| version.path().join("bin"))
}

/// A program that runs in this folder, and not as root.
pub(super) fn unprivileged(program: &str, folder: &Path) -> Command {
    let program = installed(&[program], debian_postgres_folders().collect()).unwrap();
    let mut command = Command::new(&program);
    if geteuid().is_root() {
        command = Command::new("setpriv");
        command
            .args(["--reuid=65534", "--regid=65534", "--clear-groups"])
            .arg(program);
    }
    command.current_dir(folder);
    command
}

/// Makes `<name>.crt` and `<name>.key` as the manuals of Postgres and MySQL do: with nothing but a common name, and signed by the
/// authority `root.crt`, which is made first.
pub(super) fn certify(folder: &Path, name: &str, common_name: &str) {
    let openssl =
        |words: &str| output(unprivileged("openssl", folder).args(words.split(' '))).unwrap();
    if !folder.join("root.crt").exists() {
        openssl(
            "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=root -keyout root.key -out root.crt",
        );
    }
    openssl(&format!(
        "req -newkey rsa:2048 -nodes -subj /CN={common_name} -keyout {name}.key -out {name}.csr"
    ));
    openssl(&format!(
        "x509 -req -in {name}.csr -days 2 -CA root.crt -CAkey root.key -CAcreateserial -out {name}.crt"
    ));
}

/// Listens on a port, and gives connections to these in turn.
pub(super) fn balancer(ports: Vec<u16>) -> u16 {
    forwarder(ports.into_iter().cycle())
}

/// Forwards each connection to the next of these ports.
pub(super) fn forwarder(ports: impl Iterator<Item = u16> + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for (client, port) in listener.incoming().flatten().zip(ports) {
            let Ok(server) = TcpStream::connect(("127.0.0.1", port)) else {
                continue;
            };
            for (from, to) in [(&client, &server), (&server, &client)] {
                let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                to.set_nodelay(true).unwrap();
                std::thread::spawn(move || {
                    let _ = std::io::copy(&mut from, &mut to);
                    to.shutdown(Shutdown::Both)
                });
            }
        }
    });
    port
}

pub(super) struct Postgres {
    pub(super) port: u16,
    pub(super) folder: TempDir,
    server: Option<Server>,
}

impl Postgres {
    /// `settings` are lines of `postgresql.conf`.
    pub(super) fn primary(settings: &str) -> Option<Self> {
        if !is_installed("postgres") || !is_installed("psql") || !is_installed("openssl") {
            return None;
        }
        let init = ["-D", "data", "-A", "trust", "-U", "postgres", "--no-sync"];
        Some(Self::made("initdb", &init, settings))
    }

    pub(super) fn standby(&self, settings: &str) -> Self {
        let port = self.port.to_string();
        let copy = [
            "-h",
            "127.0.0.1",
            "-p",
            &port,
            "-U",
            "postgres",
            "-D",
            "data",
            "-R",
            "-c",
            "fast",
            "--no-sync",
        ];
        Self::made("pg_basebackup", &copy, settings)
    }

    fn made(program: &str, words: &[&str], settings: &str) -> Self {
        let (port, folder) = (free_port(), folder());
        output(unprivileged(program, folder.path()).args(words)).unwrap();
        let mut this = Self {
            port,
            folder,
            server: None,
        };
        let sockets = this.folder.path().display();
        let usual = format!(
            "port = {port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '{sockets}'\nfsync = off\nshared_buffers = 16MB"
        );
        this.restart(&format!("{usual}\n{settings}"));
        this
    }

    /// Starts it with more settings.
    pub(super) fn restart(&mut self, settings: &str) {
        self.stop();
        let file = self.path("data/postgresql.conf");
        fs::write(&file, fs::read_to_string(&file).unwrap() + settings + "\n").unwrap();
        self.server = Some(Server::start(
            unprivileged("postgres", self.folder.path()).args(["-D", "data"]),
        ));
        until("Postgres answers", || {
            self.ask("postgres", "SHOW port").is_ok()
        });
    }

    /// Ends it at once.
    pub(super) fn stop(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = kill_process(Pid::from_child(&server.0), Signal::QUIT);
            let _ = server.0.wait();
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn url(&self, user: &str) -> String {
        format!("postgres://{user}@127.0.0.1:{}/postgres", self.port)
    }

    pub(super) fn sql(&self, statement: &str) -> String {
        self.ask("postgres", statement).unwrap()
    }

    pub(super) fn ask(&self, user: &str, statement: &str) -> Result<String, String> {
        let mut psql = psql();
        psql.args([
            "-XAtqw",
            "-U",
            user,
            "-d",
            "postgres",
            "-p",
            &self.port.to_string(),
            "-h",
        ]);
        output(psql.arg(self.folder.path()).args(["-c", statement]))
    }

    /// Runs a statement in a transaction that stays open.
    pub(super) fn hold(&self, statement: &str) -> Server {
        let hold = format!("BEGIN; {statement}; SELECT pg_sleep(600)");
        let session = Server::start(psql().args(["-Xc", &hold, &self.url("postgres")]));
        until("the transaction is open", || {
            self.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1"
        });
        session
    }

    /// The names of the tables of measurements.
    pub(super) fn tables(&self) -> Vec<String> {
        let names = self.sql("SELECT tablename FROM pg_tables WHERE tablename LIKE 'tidemark\\_%'");
        names.lines().map(str::to_owned).collect()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A server of MySQL or MariaDB.
pub(super) struct MySql {
    pub(super) port: u16,
    pub(super) folder: TempDir,
    client: PathBuf,
    _server: Server,
}

impl MySql {
    /// The folder of MySQL's own programs.
    pub(super) fn programs() -> Option<PathBuf> {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .with_file_name("mysql")
            .join("bin");
        let is_there = folder.join("mysqld").exists();
        if !is_there {
            missing("MySQL", ".ci/stores");
        }
        is_there.then_some(folder)
    }

    pub(super) fn oracle(more: &[&str]) -> Option<Self> {
        let programs = Self::programs()?;
        let (mysqld, small) = (programs.join("mysqld"), "--innodb-redo-log-capacity=8M");
        let more = [&[small, "--mysqlx=OFF"], more].concat();
        Some(Self::start(
            (&mysqld, &["--initialize-insecure", small]),
            (&mysqld, &more),
            programs.join("mysql"),
        ))
    }

    pub(super) fn maria(more: &[&str]) -> Option<Self> {
        let small = "--innodb-log-file-size=8M";
        let install = [
            "--auth-root-authentication-method=normal",
            "--skip-test-db",
            small,
        ];
        let (program, more) = (Path::new("mariadbd"), [&[small], more].concat());
        is_installed("mariadbd").then(|| {
            Self::start(
                (Path::new("mariadb-install-db"), &install),
                (program, &more),
                "mariadb".into(),
            )
        })
    }

    fn start(install: (&Path, &[&str]), server: (&Path, &[&str]), client: PathBuf) -> Self {
        let (port, folder) = (free_port(), folder());
        let command = |(program, more): (&Path, &[&str])| {
            let mut command = Command::new(program);
            // A server that starts deletes all temporary tables in this folder, also those of others.
            command.env("TMPDIR", folder.path());
            command
                .arg("--no-defaults")
                .args(geteuid().is_root().then_some("--user=root"));
            command
                .arg(format!("--datadir={}/data", folder.path().display()))
                .args(more);
            command
        };
        output(&mut command(install)).unwrap();
        let mut server = command(server);
        server.args([
            "--bind-address=127.0.0.1",
            "--socket=socket",
            "--log-bin=log",
            "--sync-binlog=0",
        ]);
        server.args([format!("--port={port}"), format!("--server-id={port}")]);
        let server = Server::start(server.arg("--innodb-flush-log-at-trx-commit=0"));
        let this = Self {
            port,
            folder,
            client,
            _server: server,
        };
        until("the server answers", || this.ask("SELECT 1").is_ok());
        this
    }

    /// Makes it a replica.
    pub(super) fn follow(&self, primary: &Self) {
        let orders = format!(
            "CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={}, MASTER_USER='root'; START SLAVE",
            primary.port
        );
        let renamed = orders
            .replace("MASTER TO", "REPLICATION SOURCE TO")
            .replace("MASTER", "SOURCE")
            .replace("SLAVE", "REPLICA");
        self.sql(if self.client == Path::new("mariadb") {
            &orders
        } else {
            &renamed
        });
    }

    pub(super) fn url(&self, login: &str) -> String {
        format!("mysql://{login}@127.0.0.1:{}/shop", self.port)
    }

    pub(super) fn sql(&self, statements: &str) -> String {
        self.ask(statements).unwrap()
    }

    pub(super) fn ask(&self, statements: &str) -> Result<String, String> {
        let mut client = Command::new(&self.client);
        client.args(["--no-defaults", "-uroot", "-Ne", statements, "-S"]);
        output(client.arg(self.folder.path().join("data/socket")))
    }
}

/// A cluster of etcd.
pub(super) struct Etcd {
    pub(super) urls: Vec<String>,
    _members: Vec<Server>,
    _folder: TempDir,
}

impl Etcd {
    pub(super) fn start(members: usize, more: &[&str]) -> Option<Self> {
        if !is_installed("etcd") || !is_installed("etcdctl") {
            return None;
        }
        let urls =
            || Vec::from_iter((0..members).map(|_| format!("http://127.0.0.1:{}", free_port())));
        let (folder, clients, peers) = (folder(), urls(), urls());
        let all = Vec::from_iter((0..members).map(|it| format!("n{it}={}", peers[it]))).join(",");
        let start = |member: usize| {
            let (client, peer, mut etcd) = (&clients[member], &peers[member], Command::new("etcd"));
            etcd.args(["--name", &format!("n{member}"), "--initial-cluster", &all]);
            etcd.args([
                "--listen-client-urls",
                client,
                "--advertise-client-urls",
                client,
            ]);
            etcd.args([
                "--listen-peer-urls",
                peer,
                "--initial-advertise-peer-urls",
                peer,
            ]);
            Server::start(etcd.args(more).current_dir(folder.path()))
        };
        let this = Self {
            _members: (0..members).map(start).collect(),
            urls: clients
                .iter()
                .map(|url| url.replace("http", "etcd"))
                .collect(),
            _folder: folder,
        };
        until("etcd answers", || this.ask("get ready").is_ok());
        Some(this)
    }

    pub(super) fn ask(&self, words: &str) -> Result<String, String> {
        let mut etcdctl = Command::new("etcdctl");
        etcdctl
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &self.urls[0].replace("etcd", "http")]);
        output(etcdctl.args(words.split(' ')))
    }

    pub(super) fn revision(&self) -> u64 {
        let found: serde_json::Value =
            serde_json::from_str(&self.ask("get ready -w json").unwrap()).unwrap();
        found["header"]["revision"].as_u64().unwrap()
    }
}

/// One server of Redis, or a sentinel.
pub(super) struct RedisServer {
    pub(super) port: u16,
    pub(super) folder: TempDir,
    pub(super) server: Server,
}

impl RedisServer {
    /// `settings` are lines of `redis.conf`.
    pub(super) fn start(settings: &str) -> Option<Self> {
        if !is_installed("redis-server") {
            return None;
        }
        let (port, folder) = (free_port(), folder());
        let is_sentinel = settings.starts_with("sentinel");
        let usual = if is_sentinel {
            ""
        } else {
            "save ''\nrepl-diskless-sync-delay 0"
        };
        let text = format!("port {port}\nbind 127.0.0.1\n{usual}\n{settings}\n");
        fs::write(folder.path().join("redis.conf"), text).unwrap();
        let mut server = Command::new("redis-server");
        server
            .arg("redis.conf")
            .args(is_sentinel.then_some("--sentinel"));
        let server = Server::start(server.current_dir(folder.path()));
        until("Redis listens", || {
            TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        Some(Self {
            port,
            folder,
            server,
        })
    }

    pub(super) fn replica(&self, settings: &str) -> Self {
        let replica =
            Self::start(&format!("replicaof 127.0.0.1 {}\n{settings}", self.port)).unwrap();
        until("the replica follows", || {
            replica.ask("INFO replication").contains("link_status:up")
        });
        replica
    }

    pub(super) fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    pub(super) fn ask(&self, words: &str) -> String {
        let mut client = Command::new("redis-cli");
        output(
            client
                .args(["-p", &self.port.to_string()])
                .args(words.split(' ')),
        )
        .unwrap_or_default()
    }
}
