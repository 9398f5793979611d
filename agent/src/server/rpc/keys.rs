//! The commands that change and list encryption keys.

use std::collections::BTreeMap;
use std::mem;

use serf_core::KeyOperation;
use serf_core::keyring::{Key, KeyringError};
use serf_tokio::KeyReport;

use crate::rpc::protocol::{KeyResponse, command};

/// The message for a member that did not respond.
const SILENT: &str = "no answer in time";

/// The operation that a command stands for.
pub(super) fn operation(name: &str, key: &str) -> Result<KeyOperation, KeyringError> {
    let key = Key::from_base64(key)?;
    Ok(match name {
        command::INSTALL_KEY => KeyOperation::Install(key),
        command::USE_KEY => KeyOperation::Use(key),
        _ => KeyOperation::Remove(key),
    })
}

/// What came of an operation: the error, which is empty if there was none, and what follows it in
/// either case.
pub(super) fn answer(report: KeyReport, lists: bool) -> (String, KeyResponse) {
    (failure(&report), response(report, lists))
}

fn failure(report: &KeyReport) -> String {
    let failed = report.failed.len();
    let expected = report.expected;
    match report.is_complete() {
        true => String::new(),
        false if failed > 0 => format!("{failed}/{expected} nodes reported failure"),
        false => format!("{}/{expected} nodes reported success", report.responses),
    }
}

/// Silent members get a message too, so that the output names them.
fn response(mut report: KeyReport, lists: bool) -> KeyResponse {
    let count = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let num_err = count(report.failed.len());
    let mut messages: BTreeMap<String, String> = BTreeMap::new();
    let failed = mem::take(&mut report.failed);
    for (node, message) in mem::take(&mut report.messages).into_iter().chain(failed) {
        messages.insert(node.to_string(), message);
    }
    for node in &report.silent {
        messages.insert(node.to_string(), SILENT.to_owned());
    }
    let keys = lists.then(|| mem::take(&mut report.keys));
    KeyResponse {
        messages,
        keys: keys.map(|keys| keys.into_iter().map(|(key, at)| (key, count(at))).collect()),
        num_nodes: count(report.expected),
        num_err,
        num_resp: count(report.responses),
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Name;

    use super::*;

    fn report(expected: usize, responses: usize) -> KeyReport {
        let mut report = KeyReport::default();
        report.expected = expected;
        report.responses = responses;
        report
    }

    #[test]
    fn failed_and_silent_members_are_named_and_distinguished() {
        assert_eq!(failure(&report(3, 3)), "");
        let mut silent = report(3, 2);
        silent.silent = vec![Name::new("c").unwrap()];
        assert_eq!(failure(&silent), "2/3 nodes reported success");
        let mut failed = silent.clone();
        failed
            .failed
            .insert(Name::new("b").unwrap(), "no".to_owned());
        assert_eq!(failure(&failed), "1/3 nodes reported failure");
        let response = response(failed, false);
        assert_eq!(response.messages["b"], "no");
        assert_eq!(response.messages["c"], SILENT);
        let numbers = (response.num_nodes, response.num_err, response.num_resp);
        assert_eq!((numbers, &response.keys), ((3, 1, 2), &None));
    }
}
