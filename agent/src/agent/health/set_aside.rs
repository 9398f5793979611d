//! Copies of another cluster's files that wait for an operator's decision. The agent may have misjudged them.

use std::path::PathBuf;

#[derive(Debug)]
pub(crate) struct SetAside {
    /// The copy of the store.
    pub(crate) store: PathBuf,
    /// Begins the names of all its files, and is the value of `adopt_snapshot`.
    pub(crate) name: PathBuf,
    /// Whether the agent's current configuration is that of the copy's cluster again.
    pub(crate) is_own: bool,
}

/// Returns the warning of `/healthz` about the copies that have not been deleted.
pub(in crate::agent) fn warning(copies: &[SetAside]) -> Option<String> {
    let describe = |copy: &SetAside| {
        let name = copy.name.display();
        let owner = if copy.is_own { "this" } else { "another" };
        format!(
            "the files {name}* seem to be {owner} cluster's: adopt them with -set adopt_snapshot={name}, or delete them"
        )
    };
    let remaining = copies.iter().filter(|copy| copy.store.exists());
    let clauses = Vec::from_iter(remaining.map(describe));
    (!clauses.is_empty()).then(|| format!("set-aside: {}", clauses.join("; ")))
}
