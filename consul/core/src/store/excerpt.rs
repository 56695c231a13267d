//! The few rows that a batch of changes has touched, before and after it.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Row, Store, Topic, Watched};

/// Larger batches are not examined.
const ROWS_MAX: usize = 128;

impl Store {
    /// Two small stores with the touched nodes and keys, and their number of rows. A list that is equal on both is equal on
    /// `before` and `after`. `None`: too much has changed.
    pub(crate) fn excerpts(
        before: &Self,
        after: &Self,
        changes: &[Watched],
    ) -> Option<([Self; 2], usize)> {
        let (mut nodes, mut keys) = (BTreeSet::new(), BTreeSet::new());
        for change in changes {
            match change {
                Watched::Rows(Topic::All) => return None,
                Watched::Rows(Topic::Node(name)) => _ = nodes.insert(name),
                Watched::Rows(Topic::Key(key)) => _ = keys.insert(key),
                Watched::Rows(_) | Watched::Acls | Watched::Ca => {}
            }
            (nodes.len() + keys.len() <= ROWS_MAX).then_some(())?;
        }
        let ((before, one), (after, other)) =
            (before.excerpt(&nodes, &keys)?, after.excerpt(&nodes, &keys)?);
        Some(([before, after], one + other))
    }

    fn excerpt(&self, nodes: &BTreeSet<&String>, keys: &BTreeSet<&Bytes>) -> Option<(Self, usize)> {
        let services = || nodes.iter().flat_map(|node| self.services.of_node(node));
        let checks = || nodes.iter().flat_map(|node| self.checks.of_node(node));
        let rows = nodes.len()
            + keys.len()
            + services().take(ROWS_MAX).count()
            + checks().take(ROWS_MAX).count();
        (rows <= ROWS_MAX).then_some(())?;
        // Values are left out: they change with the modify index of their row.
        let mut excerpt = Self::default();
        for &key in keys {
            excerpt.keys.patch(
                key,
                self.keys.get(key).map(|row| Row { value: Bytes::new(), ..row.clone() }),
            );
        }
        excerpt.nodes.load(nodes.iter().filter_map(|node| self.nodes.get(node)).cloned().collect());
        excerpt.services.load(services().cloned().collect(), Vec::new());
        excerpt.checks.load(checks().cloned().collect(), Vec::new());
        excerpt.services.listeners = self.services.listeners.clone();
        excerpt.checks.definitions = self.checks.definitions.clone();
        excerpt.checks.timings = self.checks.timings.clone();
        Some((excerpt, rows))
    }
}
