//! Tests the PostgreSQL image under sidecar conditions: a non-root user, a read-only root file
//! system and mounted volumes.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use anyhow::ensure;
use dmq_harness::image::Archive;
use dmq_harness::local::wait_until;
use tempfile::TempDir;

const REFERENCE: &str = "docker.io/library/postgres:15";

/// The script that the operator runs in the sidecar container.
const SIDECAR: &str = include_str!("../../crates/operator-core/src/desired/sidecar.sh");
/// What the operator runs first if the sidecar has another user than the image's own.
const ANY_USER: &str = include_str!("../../crates/operator-core/src/desired/sidecar_any_user.sh");

/// The sidecar's environment.
const SIDECAR_VARIABLES: [(&str, &str); 4] = [
    ("DATA_ROOT", "/var/lib/postgresql/data"),
    ("SOCKET_DIR", "/var/run/postgresql"),
    ("POSTGRES_HOST_AUTH_METHOD", "trust"),
    ("POSTGRES_INITDB_ARGS", "--locale=C --encoding=UTF8"),
];

/// Emulates a container runtime, with a read-only image, empty `/tmp` and `/run`, limited shared
/// memory, a data volume and no network. The socket directory is also mounted so that the test can
/// access it.
const CONTAINER: &str = r#"
set -eu
root=$1 data=$2 sockets=$3 user=$4
shift 4
mount --bind "$root" "$root"
mount -o remount,ro,bind "$root"
mount --rbind /dev "$root/dev"
mount -t tmpfs -o mode=1777,size=64m tmpfs "$root/dev/shm"
mount --rbind /proc "$root/proc"
mount -t tmpfs -o mode=1777 tmpfs "$root/tmp"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mkdir "$root/run/postgresql"
mount --bind "$sockets" "$root/run/postgresql"
mount --bind "$data" "$root/var/lib/postgresql/data"
exec chroot --userspec="$user" --groups="${user#*:}" "$root" "$@"
"#;

/// An unpacked image with its volumes.
struct Container {
    image: TempDir,
    data: TempDir,
    sockets: TempDir,
    /// The UID and GID, separated by a colon.
    user: String,
}

impl Container {
    fn new() -> anyhow::Result<Self> {
        let [image, data, sockets] = [TempDir::new()?, TempDir::new()?, TempDir::new()?];
        Archive::of(REFERENCE)?.unpack(image.path())?;
        for name in ["dev", "proc", "run", "tmp"] {
            std::fs::create_dir_all(image.path().join(name))?;
        }
        for (dir, mode) in [(&image, 0o755), (&data, 0o777), (&sockets, 0o777)] {
            std::fs::set_permissions(dir.path(), PermissionsExt::from_mode(mode))?;
        }
        Ok(Self {
            image,
            data,
            sockets,
            user: "999:999".to_owned(),
        })
    }

    /// Builds a command that runs in the container with the image's environment plus `variables`.
    fn command(&self, variables: &[(&str, &str)], words: &[&str]) -> anyhow::Result<Command> {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--net", "--propagation", "private", "sh", "-c"])
            .args([CONTAINER, "container"])
            .args([self.image.path(), self.data.path(), self.sockets.path()])
            .arg(&self.user)
            .args(words)
            .env_clear();
        let run = Archive::of(REFERENCE)?.run()?;
        for variable in run["Env"].as_array().into_iter().flatten() {
            let pair = variable.as_str().and_then(|text| text.split_once('='));
            command.envs(pair);
        }
        command.envs(variables.iter().copied());
        Ok(command)
    }

    fn start(&self, variables: &[(&str, &str)], words: &[&str]) -> anyhow::Result<Server> {
        let mut all = vec!["docker-entrypoint.sh"];
        all.extend(words);
        self.spawn(variables, &all)
    }

    fn spawn(&self, variables: &[(&str, &str)], words: &[&str]) -> anyhow::Result<Server> {
        let log = std::fs::File::create(self.log())?;
        let child = self
            .command(variables, words)?
            .stdout(log.try_clone()?)
            .stderr(log)
            .stdin(Stdio::null())
            .spawn()?;
        Ok(Server(child))
    }

    fn log(&self) -> std::path::PathBuf {
        self.sockets.path().join("log")
    }

    fn read_log(&self) -> String {
        std::fs::read_to_string(self.log()).unwrap_or_default()
    }

    /// Runs one statement over the Unix socket.
    fn query(&self, user: &str, database: &str, sql: &str) -> anyhow::Result<Output> {
        let words = [
            "psql",
            "-XAt",
            "-v",
            "ON_ERROR_STOP=1",
            "-U",
            user,
            "-d",
            database,
            "-c",
            sql,
        ];
        Ok(self.command(&[], &words)?.output()?)
    }

    /// Retries the statement until it succeeds and returns its output. Fails if the server exits.
    async fn result(
        &self,
        server: &mut Server,
        user: &str,
        database: &str,
        sql: &str,
    ) -> anyhow::Result<String> {
        wait_until(&format!("`{sql}` succeeds"), async || {
            ensure!(
                server.0.try_wait()?.is_none(),
                "the server exited: {}",
                self.read_log()
            );
            // A temporary server also accepts queries during initialisation, but exits afterwards.
            let log = self.read_log();
            let made =
                log.contains("init process complete") || log.contains("Skipping initialization");
            let output = self.query(user, database, sql)?;
            let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            Ok((made && output.status.success()).then_some(text))
        })
        .await
        .map_err(|error| error.context(self.read_log()))
    }
}

/// The server process. It has the entrypoint's PID, since `unshare`, `sh` and `chroot` all exec.
struct Server(Child);

impl Server {
    fn stop(mut self) -> anyhow::Result<()> {
        let pid = rustix::process::Pid::from_raw(self.0.id().cast_signed());
        if let Some(pid) = pid {
            rustix::process::kill_process(pid, rustix::process::Signal::INT)?;
        }
        let status = self.0.wait()?;
        ensure!(status.success(), "the server exited with {status}");
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn database_is_initialised_from_environment_and_persists() -> anyhow::Result<()> {
    let container = Container::new()?;
    let variables = [
        ("POSTGRES_HOST_AUTH_METHOD", "trust"),
        ("POSTGRES_USER", "keeper"),
        ("POSTGRES_DB", "a \"strange\" name"),
        ("POSTGRES_INITDB_ARGS", "--data-checksums --locale=C"),
        ("PGDATA", "/var/lib/postgresql/data/pgdata-15"),
    ];
    let words = [
        "postgres",
        "-c",
        "listen_addresses=",
        "-c",
        "cluster_name=it's",
    ];
    let mut server = container.start(&variables, &words)?;
    let settings = "SELECT current_setting('data_checksums') || current_setting('lc_collate') \
                    || current_setting('cluster_name') || current_database()";
    let (user, database) = ("keeper", "a \"strange\" name");
    let result = container
        .result(&mut server, user, database, settings)
        .await?;
    assert_eq!(result, "onCit's".to_owned() + database);
    container
        .result(&mut server, user, database, "CREATE TABLE kept (x int)")
        .await?;
    server.stop()?;
    let mode = container
        .data
        .path()
        .join("pgdata-15")
        .metadata()?
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700);
    let mut again = container.start(&variables, &words)?;
    let rows = container
        .result(&mut again, user, database, "SELECT count(*) FROM kept")
        .await?;
    assert_eq!(rows, "0");
    again.stop()
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn password_file_enables_network_authentication() -> anyhow::Result<()> {
    let container = Container::new()?;
    std::fs::write(container.sockets.path().join("secret"), "it's secret\n")?;
    let variables = [
        ("POSTGRES_PASSWORD_FILE", "/run/postgresql/secret"),
        ("PGDATA", "/var/lib/postgresql/data/here"),
    ];
    let mut server = container.start(&variables, &["postgres"])?;
    let hash =
        "SELECT rolpassword LIKE 'SCRAM-SHA-256$%' FROM pg_authid WHERE rolname = 'postgres'";
    let result = container
        .result(&mut server, "postgres", "postgres", hash)
        .await?;
    assert_eq!(result, "t");
    let rules = container.data.path().join("here/pg_hba.conf");
    let rules = std::fs::read_to_string(rules)?;
    assert!(
        rules.ends_with("\nhost all all all scram-sha-256\n"),
        "{rules}"
    );
    let address = "SHOW listen_addresses";
    let result = container
        .result(&mut server, "postgres", "postgres", address)
        .await?;
    assert_eq!(result, "*");
    server.stop()
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn initialisation_fails_without_password() -> anyhow::Result<()> {
    let container = Container::new()?;
    let output = container
        .command(&[], &["docker-entrypoint.sh", "postgres"])?
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("POSTGRES_PASSWORD"), "{stderr}");
    assert!(!Path::new(&container.data.path().join("PG_VERSION")).exists());
    Ok(())
}

#[test]
#[ignore = "needs container images: cargo xtask test image"]
fn image_has_shell_and_official_environment_variables() -> anyhow::Result<()> {
    let container = Container::new()?;
    let script = "id -u; id -un; echo $PG_MAJOR; command -v initdb; date +%s >/dev/null; echo x | sed s/x/y/";
    let output = container.command(&[], &["sh", "-c", script])?.output()?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let expected = [
        "999",
        "postgres",
        "15",
        "/usr/lib/postgresql/15/bin/initdb",
        "y",
    ];
    assert_eq!(text.lines().collect::<Vec<_>>(), expected, "{output:?}");
    Ok(())
}

/// A parallel query whose shared hash table exceeds a container's shared memory.
const PARALLEL: &str = "SET work_mem = '256MB'; SET min_parallel_table_scan_size = 0; SET parallel_setup_cost = 0; \
                        SET parallel_tuple_cost = 0; SET enable_mergejoin = off; \
                        SELECT count(*) FROM big one JOIN big other USING (id) WHERE one.text = other.text";

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn parallel_query_succeeds_in_sidecar() -> anyhow::Result<()> {
    let container = Container::new()?;
    let server = container.spawn(&SIDECAR_VARIABLES, &["sh", "-c", SIDECAR])?;
    let fill = "CREATE TABLE big AS SELECT id, repeat('x', 100) AS text FROM generate_series(1, 700000) id";
    wait_until("the sidecar accepts queries", async || {
        let output = container.query("dmq", "dmq", fill)?;
        Ok(output.status.success().then_some(()))
    })
    .await
    .map_err(|error| error.context(container.read_log()))?;
    ensure!(
        container
            .query("dmq", "dmq", "ANALYZE big")?
            .status
            .success()
    );
    let output = container.query("dmq", "dmq", PARALLEL)?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(text.trim().ends_with("700000"), "{output:?}");
    server.stop()
}

#[tokio::test]
#[ignore = "needs container images: cargo xtask test image"]
async fn sidecar_runs_under_a_random_uid_and_keeps_its_database() -> anyhow::Result<()> {
    let mut container = Container::new()?;
    // OpenShift assigns a UID above one billion, and group 0.
    let uid = 1_000_000_000 + std::process::id();
    container.user = format!("{uid}:0");
    let script = [ANY_USER, SIDECAR].concat();
    for sql in ["CREATE TABLE kept (x int)", "SELECT * FROM kept"] {
        let server = container.spawn(&SIDECAR_VARIABLES, &["sh", "-c", &script])?;
        wait_until(&format!("`{sql}` succeeds as user {uid}"), async || {
            let output = container.query("dmq", "dmq", sql)?;
            Ok(output.status.success().then_some(()))
        })
        .await
        .map_err(|error| error.context(container.read_log()))?;
        server.stop()?;
    }
    let database = container.data.path().join("pgdata-15").metadata()?;
    assert_eq!(database.uid(), uid);
    Ok(())
}
