//! Looks up the ACLs, credentials, tokens and quotas of Kafka's clients.

use std::ops::Bound::{Excluded, Included};

use crate::image::Image;
use crate::rows::kafka::acls::{Acl, PatternType, ResourceType};
use crate::rows::kafka::property_codec;
use crate::rows::kafka::quotas::{Quota, QuotaKey};
use crate::rows::kafka::scram::{ScramCredential, ScramMechanism, ScramUser};
use crate::rows::kafka::tokens::DelegationToken;
use crate::rows::property::Property;

impl Image {
    pub fn has_acls(&self) -> bool {
        self.acls().next().is_some()
    }

    /// Iterates over all ACLs. Those of one resource are adjacent.
    pub fn acls(&self) -> impl Iterator<Item = &Acl> {
        self.kafka().acls.values()
    }

    /// Iterates over the ACLs and their rows, starting after the row named `after`.
    pub fn acls_after<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = (&'a Property, &'a Acl)> + use<'a> {
        self.kafka().acls.range(Excluded(after))
    }

    /// Iterates over the ACLs with exactly this resource name. Other ACLs are not scanned.
    pub fn acls_on<'a>(
        &'a self,
        resource_type: ResourceType,
        pattern: PatternType,
        name: &str,
    ) -> impl Iterator<Item = &'a Acl> + use<'a> {
        let prefix = property_codec::join(&[resource_type.as_str(), pattern.as_str(), name, ""]);
        self.acls_starting_with(prefix).map(|(_, acl)| acl)
    }

    /// Whether the resource name of any prefixed ACL starts with `start`.
    pub fn has_acl_prefix(&self, resource_type: ResourceType, start: &str) -> bool {
        let key = property_codec::join(&[
            resource_type.as_str(),
            PatternType::Prefixed.as_str(),
            start,
        ]);
        self.acls_starting_with(key).next().is_some()
    }

    /// Returns the row that stores `acl`, if it exists.
    pub fn acl_row(&self, acl: &Acl) -> Option<&Property> {
        let first = self.acls_starting_with(acl.prefix()).next();
        first.map(|(row, _)| row)
    }

    fn acls_starting_with(&self, prefix: String) -> impl Iterator<Item = (&Property, &Acl)> {
        let rows = self.kafka().acls.range(Included(&prefix));
        rows.take_while(move |(row, _)| row.name.starts_with(&prefix))
    }

    pub fn scram_credential(
        &self,
        name: &str,
        mechanism: ScramMechanism,
    ) -> Option<ScramCredential> {
        let name = name.to_owned();
        let key = ScramUser { name, mechanism }.key();
        self.kafka().credentials.get(&key.name).cloned()
    }

    /// Iterates over all credentials. Those of one user are adjacent.
    pub fn scram_credentials(&self) -> impl Iterator<Item = ScramCredential> + use<'_> {
        self.kafka().credentials.values().cloned()
    }

    pub fn delegation_token(&self, id: &str) -> Option<&DelegationToken> {
        self.kafka().tokens.get(id)
    }

    /// Iterates in ID order, including the tokens that have expired but are not yet removed.
    pub fn delegation_tokens(&self) -> impl Iterator<Item = &DelegationToken> {
        self.kafka().tokens.values()
    }

    /// Iterates over all quotas. Those of one entity are adjacent.
    pub fn quotas(&self) -> impl Iterator<Item = &Quota> {
        self.kafka().quotas.values()
    }

    /// Iterates over the quotas and their rows, starting after the row named `after`.
    pub fn quotas_after<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = (&'a Property, &'a Quota)> + use<'a> {
        self.kafka().quotas.range(Excluded(after))
    }

    /// Returns the value that is set for exactly this entity, ignoring defaults.
    pub fn quota(&self, key: &QuotaKey) -> Option<&str> {
        Some(&self.kafka().quotas.get(&key.key().name)?.value)
    }
}
