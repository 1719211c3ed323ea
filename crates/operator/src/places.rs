//! Which objects have pods on which machine. A change of a machine triggers a pass over each of them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use crate::key::Key;
use crate::observed::Machine;

/// The machines of all objects, as their last passes saw them.
#[derive(Debug, Default)]
pub struct Places(Mutex<HashMap<Key, Vec<String>>>);

impl Places {
    /// The pods of this object are on these machines.
    pub fn note(&self, key: &Key, machines: &BTreeMap<String, Machine>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(key.clone(), machines.keys().cloned().collect());
    }

    /// Forgets an object.
    pub fn forget(&self, key: &Key) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.remove(key);
    }

    /// The objects that have pods on this machine.
    pub fn on(&self, machine: &str) -> Vec<Key> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let has_pods = |machines: &Vec<String>| machines.iter().any(|one| one == machine);
        let found = all.iter().filter(|(_, machines)| has_pods(machines));
        found.map(|(key, _)| key.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_leads_to_the_objects_with_pods_there() {
        let places = Places::default();
        let key = |name: &str| Key {
            namespace: "n".to_owned(),
            name: name.to_owned(),
        };
        let machines = |names: &[&str]| {
            let open = names.iter().map(|name| ((*name).to_owned(), Machine::Open));
            open.collect()
        };
        places.note(&key("a"), &machines(&["one", "two"]));
        places.note(&key("b"), &machines(&["two"]));
        assert_eq!(places.on("one"), [key("a")]);
        assert_eq!(places.on("two").len(), 2);
        places.note(&key("a"), &machines(&["three"]));
        places.forget(&key("b"));
        assert!(places.on("one").is_empty() && places.on("two").is_empty());
    }
}
