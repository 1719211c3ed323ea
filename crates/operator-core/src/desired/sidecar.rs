//! The PostgreSQL container, a native sidecar without probes. It starts before the node and stops
//! after it.

use dmq_crd::Sidecar;
use k8s_openapi::api::core::v1::{Container, EnvVar};

use super::meta::Desired;
use super::node::pull_policy;
use super::requests;
use super::security_context::{self, POSTGRES_USER};
use super::volumes::{DATA, DATA_DIR, POSTGRES_SOCKET, POSTGRES_TMP, SIDECAR_SOCKET_DIR, mount};

pub(super) const POSTGRES: &str = "postgres";
/// The container's entrypoint script. It is part of the pod template, so any edit restarts users'
/// pods.
pub(super) const SCRIPT: &str = include_str!("sidecar.sh");
/// Runs before [`SCRIPT`], but only if the sidecar has another user than the image's own.
const ANY_USER: &str = include_str!("sidecar_any_user.sh");

pub(super) fn postgres(desired: &Desired<'_>, sidecar: &Sidecar) -> Container {
    let image = sidecar.image.as_ref();
    let context = security_context::of_postgres(desired);
    let script = match context.run_as_user {
        Some(POSTGRES_USER) => SCRIPT.to_owned(),
        _ => [ANY_USER, SCRIPT].concat(),
    };
    let command = ["/bin/sh", "-c", script.as_str()];
    Container {
        name: POSTGRES.to_owned(),
        image: Some(image.unwrap_or(&desired.settings.postgres_image).clone()),
        image_pull_policy: Some(pull_policy(desired)),
        command: Some(command.map(str::to_owned).to_vec()),
        env: Some(environment()),
        resources: requests::of_postgres(desired, sidecar.resources.as_ref()),
        // This restart policy turns an init container into a native sidecar.
        restart_policy: Some("Always".to_owned()),
        security_context: Some(context),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        volume_mounts: Some(vec![
            mount(DATA, DATA_DIR),
            mount(POSTGRES_SOCKET, SIDECAR_SOCKET_DIR),
            mount(POSTGRES_TMP, "/tmp"),
        ]),
        ..Container::default()
    }
}

/// Returns the script's environment, reusing the official image's variable names where they exist.
fn environment() -> Vec<EnvVar> {
    let variables = [
        ("DATA_ROOT", DATA_DIR),
        ("SOCKET_DIR", SIDECAR_SOCKET_DIR),
        ("POSTGRES_HOST_AUTH_METHOD", "trust"),
        (
            "POSTGRES_INITDB_ARGS",
            "--data-checksums --locale=C --encoding=UTF8",
        ),
    ];
    let variable = |(name, value): (&str, &str)| EnvVar {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        value_from: None,
    };
    variables.map(variable).to_vec()
}
