//! `ALTER_ACLS` creates and deletes Kafka ACLs, like Kafka's `CreateAcls` and `DeleteAcls`.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::changes::Change;
use crate::rows::kafka::Acl;
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::security;

/// The maximum number of ACLs that one command creates and deletes. Kafka has the same limit.
pub const ACL_CHANGES_MAX: usize = 10_000;

/// A request to change ACLs atomically. Creating an ACL that exists, or deleting one that does not,
/// changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AlterAcls {
    pub create: Vec<Acl>,
    /// Must not contain any ACL from `create`.
    pub delete: Vec<Acl>,
}

impl Body for AlterAcls {
    fn check(&self) -> Result<(), Rejection> {
        let code = RejectionCode::InvalidRequest;
        let count = self.create.len() + self.delete.len();
        if count > ACL_CHANGES_MAX {
            let rule = format!("a request can change at most {ACL_CHANGES_MAX} ACLs");
            return Err(Rejection::new(code, "acls", count, &rule));
        }
        self.create.iter().try_for_each(Acl::check)?;
        let deleted: BTreeSet<&Acl> = self.delete.iter().collect();
        let both = self.create.iter().find(|acl| deleted.contains(acl));
        both.map_or(Ok(()), |acl| {
            let rule = "a request cannot both create and delete an ACL";
            Err(Rejection::new(code, "acls", acl, rule))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let create = vec![security::acl("orders", "User:ann")];
        let delete = vec![security::acl("*", "User:bob")];
        Some((Self { create, delete }, Reply::KafkaUpdated(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let mut some = || -> Vec<Acl> {
            let count = rng.below(3);
            (0..count).map(|_| security::drawn_acl(rng)).collect()
        };
        let (create, delete) = (some(), some());
        Some(Self { create, delete })
    }
}

impl AlterAcls {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let delete: BTreeSet<&Acl> = self.delete.iter().collect();
        let deletions = delete
            .into_iter()
            .filter_map(|acl| image.acl_row(acl))
            .map(|row| Change::DeleteProperty(row.key()));
        let create: BTreeSet<&Acl> = self.create.iter().collect();
        let creations = create
            .into_iter()
            .filter(|acl| image.acl_row(acl).is_none())
            .map(|acl| Change::PutProperty(Arc::new(acl.created_at(context.index))));
        Ok(Decision::for_kafka(deletions.chain(creations).collect()))
    }
}

wire_struct! { AlterAcls = AlterAcls { create, delete } }
