//! A quorum's users, put together from its lists of ACLs, quotas and credentials.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::kafka::{KafkaAcl, KafkaAclList, KafkaQuotaList};
use dmq_api::rest::scram::{ScramCredentialInfo, ScramCredentialList};

use super::privileges::administers_cluster;

#[derive(Clone, Debug, Default)]
pub struct Users {
    /// By the principal without `User:`.
    pub by_name: BTreeMap<String, User>,
    /// The principals that have a right on the cluster which no `DmqUser` can grant.
    pub(super) administrators: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
pub struct User {
    pub acls: BTreeSet<KafkaAcl>,
    /// Without those that also depend on a client ID.
    pub quotas: BTreeMap<String, f64>,
    pub credentials: Vec<ScramCredentialInfo>,
}

impl Users {
    /// The paths of the responses that the `add_` methods take.
    pub const ACLS: &str = "/kafka/acls?limit=1000";
    pub const QUOTAS: &str = "/kafka/quotas?limit=1000";
    pub const CREDENTIALS: &str = "/kafka/scram-credentials";

    pub fn get(&self, name: &str) -> &User {
        static UNKNOWN: User = User {
            acls: BTreeSet::new(),
            quotas: BTreeMap::new(),
            credentials: Vec::new(),
        };
        self.by_name.get(name).unwrap_or(&UNKNOWN)
    }

    /// Returns the cursor of the next page.
    pub fn add_acls(&mut self, page: KafkaAclList) -> Option<String> {
        for acl in page.acls {
            if administers_cluster(&acl) {
                self.administrators.insert(acl.principal.clone());
            }
            if let Some(name) = acl.principal.strip_prefix("User:") {
                self.entry(name).acls.insert(acl);
            }
        }
        page.next
    }

    /// Returns the cursor of the next page.
    pub fn add_quotas(&mut self, page: KafkaQuotaList) -> Option<String> {
        for quota in page.quotas.into_iter().filter(|it| it.entity.len() == 1) {
            if let Some(Some(name)) = quota.entity.get("user") {
                self.entry(name).quotas.insert(quota.name, quota.value);
            }
        }
        page.next
    }

    pub fn add_credentials(&mut self, list: ScramCredentialList) {
        for credential in list.credentials {
            self.entry(&credential.user).credentials.push(credential);
        }
    }

    fn entry(&mut self, name: &str) -> &mut User {
        self.by_name.entry(name.to_owned()).or_default()
    }
}
