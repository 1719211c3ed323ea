//! Records every attempt of every client, for the checkers.

use std::collections::HashSet;
use std::sync::Arc;

use dmq_checkers::operation::{Operation, Outcome};

#[derive(Debug, Default)]
pub(super) struct History {
    /// Ordered by completion time.
    pub(super) operations: Vec<Operation>,
    /// Interned response bodies, since most of them are duplicates.
    texts: HashSet<Arc<str>>,
}

impl History {
    pub(super) fn push(&mut self, mut operation: Operation) {
        if operation.is_unknown() {
            operation.returned = None;
        }
        if let Outcome::Done { body: text, .. } | Outcome::Rejected { detail: text, .. } =
            &mut operation.outcome
        {
            if let Some(known) = self.texts.get(text) {
                *text = Arc::clone(known);
            } else {
                self.texts.insert(Arc::clone(text));
            }
        }
        self.operations.push(operation);
    }
}
