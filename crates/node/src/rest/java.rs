//! `compat.dmq-java`: what the unmodified Java brokers and clients of DMQ need. `docs/java.md` is the manual.
//!
//! Reading order: [`router`] (which request gets which shapes), `files`, `login`, one file for each group of routes (`brokers`,
//! `topics`, `groups`), `error`, and `pushes` with `updates` (what the controller sends to brokers).

mod brokers;
mod error;
mod files;
mod groups;
mod login;
mod pushes;
pub(super) mod router;
mod topics;
mod updates;

use std::sync::Arc;

use tokio::sync::watch;

use self::files::{Services, UnusableFile};
use crate::config::JavaConfig;
use crate::config::file_watcher::follow;
use crate::runtime::handle::Handle;

/// The files of the Java services, as far as they are in use.
#[derive(Clone)]
pub struct Java {
    config: JavaConfig,
    services: watch::Sender<Arc<Services>>,
}

impl Java {
    /// Reads `services.json`.
    ///
    /// # Errors
    /// Names the file and the rule that it breaks, and never a secret.
    pub fn load(config: JavaConfig) -> Result<Self, UnusableFile> {
        let services = files::read_services(&config.services_file)?;
        if let Err(error) = files::read_users(config.users_file.as_deref()) {
            tracing::warn!(%error, "no login of a Java client succeeds");
        }
        let services = watch::Sender::new(Arc::new(services));
        Ok(Self { config, services })
    }

    /// Follows `services.json`, and pushes to the brokers while this node is the controller.
    pub(super) fn start(&self, handle: &Handle) {
        let (file, services) = (self.config.services_file.clone(), self.services.clone());
        let take = move |new: &Services| {
            if **services.borrow() != *new {
                services.send_replace(Arc::new(new.clone()));
            }
            Ok(())
        };
        tokio::spawn(follow(
            "services.json",
            move || files::read_services(&file),
            take,
        ));
        tokio::spawn(pushes::run(handle.clone(), self.services.subscribe()));
    }

    fn services(&self) -> Arc<Services> {
        Arc::clone(&self.services.borrow())
    }
}
