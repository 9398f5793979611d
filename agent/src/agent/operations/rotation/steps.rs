//! The steps of a rotation, on a real or a simulated cluster.
//!
//! Each step starts only after all live members have confirmed the one before, so a rotation that stops at
//! any point leaves a cluster that works. Old keys are removed only if no member is absent, because it may
//! return with any of them.

use serf_core::keyring::{Key, Keyring};
use serf_core::{KeyOperation, KeyReport, Member, Name, Status};

use super::roster::Absence;
use super::survey::Survey;
use crate::rpc::protocol::RotateKeyResponse;
use crate::text;

/// How often a step is tried. A member that joins between two steps needs a second round, and so may one
/// that first has to learn which key this agent uses.
const ROUNDS: usize = 3;

/// How many old keys stay installed for absent members. With the new one, they fit in a key list.
pub(super) const MAX_KEPT: usize = 15;

/// The cluster as the rotating agent sees it. Errors are messages for the operator.
pub(super) trait Cluster {
    async fn members(&mut self) -> Result<Vec<Member>, String>;
    async fn keyring(&mut self) -> Result<Keyring, String>;
    async fn operate(&mut self, operation: KeyOperation) -> Result<KeyReport, String>;
    /// Finds out who is absent. Fails if a member cannot keep a new key.
    async fn survey(&mut self) -> Result<Survey, String>;
}

/// Makes `new` the primary key. The error is a message for the operator.
pub(super) async fn rotate(
    cluster: &mut impl Cluster,
    new: Key,
) -> Result<RotateKeyResponse, String> {
    let mut run = Run {
        cluster,
        absence: Absence::default(),
        unchecked: Vec::new(),
    };
    let (own, before) = run.prepare().await.map_err(unchanged)?;
    if let Err(why) = run.step(KeyOperation::Install(new.clone())).await {
        // Otherwise repeated attempts would fill the keyrings.
        let _ = run.step(KeyOperation::Remove(new)).await;
        return Err(unchanged(why));
    }
    let unfinished = |why| format!("{why}. All keys stay installed; rotate again to finish");
    run.switch_to(&new).await.map_err(unfinished)?;
    let after = run.list().await.map_err(unfinished)?;
    if after
        .primary_keys
        .keys()
        .any(|key| *key != *new.to_base64())
    {
        let why = "some members use another key, perhaps from a second rotation";
        return Err(unfinished(why.to_owned()));
    }

    // The keys that were in use come first, and then this agent's, which are ordered by their last use.
    let in_use = before
        .primary_keys
        .keys()
        .flat_map(|key| Key::from_base64(key));
    let listed = before.keys.keys().flat_map(|key| Key::from_base64(key));
    let mut old = Vec::new();
    for key in in_use.chain(own.keys().iter().cloned()).chain(listed) {
        if !old.contains(&key) {
            old.push(key);
        }
    }
    // An agent that knows no other member may be a host of a larger cluster that has just restarted.
    let may_lack_members = !run.absence.members.is_empty() || after.expected == 1;
    let kept = if may_lack_members {
        old.len().min(MAX_KEPT)
    } else {
        0
    };
    let response = RotateKeyResponse {
        members: after.expected as u64,
        removed: (old.len() - kept) as u64,
        kept: kept as u64,
        absent: run.absence.members.iter().cloned().collect(),
        unchecked: run.unchecked.clone(),
    };
    for key in old.drain(kept..) {
        let removed = run.step(KeyOperation::Remove(key)).await;
        removed.map_err(|why| format!("{why}. The new key is in use, but old ones remain"))?;
    }
    Ok(response)
}

pub(super) fn unchanged(why: String) -> String {
    format!("{why}. The key has not changed")
}

struct Run<'a, C> {
    cluster: &'a mut C,
    /// Grows by the members that are absent during any step.
    absence: Absence,
    /// The live members that have not said whether they save their keys.
    unchecked: Vec<String>,
}

impl<C: Cluster> Run<'_, C> {
    /// Checks that a rotation is safe, and returns the keys of this agent and of all.
    async fn prepare(&mut self) -> Result<(Keyring, KeyReport), String> {
        let members = self.cluster.members().await?;
        let count = |status| {
            members
                .iter()
                .filter(|member| member.status() == status)
                .count()
        };
        let alive = count(Status::Alive);
        let failed = count(Status::Failed);
        if failed >= alive {
            return Err(format!(
                "this agent may be cut off: it lists {} as failed and only {alive} as \
                 alive. If they are gone for good, run `serf force-leave`",
                text::count(failed, "member")
            ));
        }
        let listed = self.list().await?;
        let survey = self.cluster.survey().await?;
        self.absence.merge(survey.absence);
        self.unchecked = survey.unchecked.iter().map(Name::to_string).collect();
        let own = self.cluster.keyring().await?;
        if own.keys().len() > MAX_KEPT && self.absence.rotations_missed >= MAX_KEPT {
            return Err(format!(
                "an absent member has missed {MAX_KEPT} rotations, and another would lock it out. Absent \
                 are: {}. If they are gone for good, remove the old keys with `serf keys -remove`",
                text::list(&Vec::from_iter(&self.absence.members))
            ));
        }
        Ok((own, listed))
    }

    async fn list(&mut self) -> Result<KeyReport, String> {
        for _ in 1..ROUNDS {
            if let Ok(report) = self.step(KeyOperation::List).await {
                return Ok(report);
            }
        }
        self.step(KeyOperation::List).await
    }

    /// Makes an installed key the primary one.
    async fn switch_to(&mut self, key: &Key) -> Result<(), String> {
        for _ in 1..ROUNDS {
            if self.step(KeyOperation::Use(key.clone())).await.is_ok() {
                return Ok(());
            }
            self.step(KeyOperation::Install(key.clone())).await?;
        }
        self.step(KeyOperation::Use(key.clone())).await.map(drop)
    }

    /// Runs an operation, and fails unless every live member confirms it.
    async fn step(&mut self, operation: KeyOperation) -> Result<KeyReport, String> {
        let action = match operation {
            KeyOperation::List => "list the keys",
            KeyOperation::Install(_) => "install the new key",
            KeyOperation::Use(_) => "use the new key",
            KeyOperation::Remove(_) => "remove an old key",
        };
        // A host that reboots leaves first, so members that have left are absent too.
        for member in self.cluster.members().await? {
            if member.status() != Status::Alive {
                self.absence.members.insert(member.name().to_string());
            }
        }
        let report = self.cluster.operate(operation).await?;
        if report.is_complete() && report.silent.is_empty() {
            return Ok(report);
        }
        let failed = report
            .failed
            .iter()
            .map(|(name, why)| format!("{name} ({why})"));
        let silent = report
            .silent
            .iter()
            .map(|name| format!("{name} (no answer)"));
        let named: Vec<_> = failed.chain(silent).collect();
        Err(format!(
            "{} of {} members did not {action}: {}",
            named.len(),
            report.expected,
            text::list(&named)
        ))
    }
}
