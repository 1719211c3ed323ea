//! `REGISTER_CONTROLLER` stores a quorum member's address and supported feature levels.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::changes::Change;
use crate::rows::controller::{ControllerRegistration, FIELDS};
use crate::rows::ids::NodeId;
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;

/// The maximum URL length in bytes.
const URL_MAX: usize = 2_048;

/// A request to set or remove a node's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterController {
    pub node_id: NodeId,
    /// `None` if the node has left the quorum.
    pub registration: Option<ControllerRegistration>,
}

impl Body for RegisterController {
    /// Rejects overlong URLs and control characters. PostgreSQL cannot store NUL in text.
    fn check(&self) -> Result<(), Rejection> {
        match &self.registration {
            Some(ControllerRegistration { url, .. })
                if url.len() > URL_MAX || url.contains(char::is_control) =>
            {
                let rule =
                    format!("must be at most {URL_MAX} bytes and contain no control characters");
                let code = RejectionCode::InvalidRequest;
                Err(Rejection::new(code, "url", url, &rule))
            }
            _ => Ok(()),
        }
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let command = tests::register(2, "https://meta-1.meta:8080");
        Some((command, Reply::ControllerRegistered(true)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let url = crate::tests::generators::one_of(rng, &["http://a:1", "http://b:2"]);
        let mut command = tests::register(1 + rng.scaled(2), url);
        command.registration.take_if(|_| rng.once_in(3));
        Some(command)
    }
}

impl RegisterController {
    pub(super) fn decide(&self, context: &Context<'_>) -> Decision {
        let scope = Scope::Controller(self.node_id);
        let put = |(name, value): (&str, String)| {
            let (scope, name) = (scope.clone(), name.to_owned());
            Change::PutProperty(Arc::new(Property { scope, name, value }))
        };
        let delete = |name| Change::DeleteProperty(scope.key(name));
        let before = ControllerRegistration::of(context.image, self.node_id);
        let changes: Vec<Change> = match &self.registration {
            same if *same == before => Vec::new(),
            Some(new) => FIELDS.into_iter().zip(new.values()).map(put).collect(),
            None => FIELDS.into_iter().map(delete).collect(),
        };
        Decision::new(Reply::ControllerRegistered(!changes.is_empty()), changes)
    }
}

wire_struct! { RegisterController = RegisterController { node_id, registration } }

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RejectionCode::{InvalidRequest, UnsupportedVersion};
    use crate::tests::fixtures::Cluster;
    use crate::{Command, DirectoryId, FeatureLevel};

    pub(super) fn register(node: u32, url: &str) -> RegisterController {
        RegisterController {
            node_id: NodeId(node),
            registration: Some(ControllerRegistration {
                directory_id: DirectoryId::from_u128(7),
                url: url.to_owned(),
                level_min: FeatureLevel(1),
                level_max: FeatureLevel(5),
            }),
        }
    }

    #[test]
    fn registration_is_stored_replaced_and_removed() {
        let mut cluster = Cluster::new();
        cluster.expect(Command::RegisterController(register(10, "http://other:1")));
        let leave = RegisterController {
            node_id: NodeId(2),
            registration: None,
        };
        for command in [register(2, "http://a:1"), register(2, "http://b:2"), leave] {
            for changed in [true, false] {
                let reply = cluster.expect(Command::RegisterController(command.clone()));
                assert_eq!(reply, Reply::ControllerRegistered(changed));
            }
            let stored = ControllerRegistration::of(&cluster.image, NodeId(2));
            assert_eq!(stored, command.registration);
        }
        assert!(cluster.image.controllers().eq([NodeId(10)]));
        let rows = cluster.image.properties();
        let rows: Vec<_> = rows
            .map(|row| format!("{} {}={}", row.scope, row.name, row.value))
            .collect();
        let expected = [
            "controllers/10 directory.id=00000000-0000-0000-0000-000000000007",
            "controllers/10 supported.max=5",
            "controllers/10 supported.min=1",
            "controllers/10 url=http://other:1",
        ];
        assert_eq!(rows, expected);
        assert_eq!(cluster.image.flags().count(), 0);
    }

    #[test]
    fn registration_requires_level_5_and_a_valid_url() {
        let command = |url: &str| Command::RegisterController(register(1, url));
        let mut earlier = Cluster::at_level(FeatureLevel(4));
        earlier.expect_rejection(command("http://a:1"), UnsupportedVersion, "command");
        for url in ["http://a\0", &"a".repeat(URL_MAX + 1)] {
            Cluster::new().expect_rejection(command(url), InvalidRequest, "url");
        }
    }
}
