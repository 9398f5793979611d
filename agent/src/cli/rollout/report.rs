//! Prints the progress and the result of `serf rollout`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

use super::advice::{self, is_active};
use crate::agent::operations::rollout::Step;
use crate::cli::output::{Format, complain, say, say_json};
use crate::rpc::protocol::{RolloutHost, rollout};
use crate::text::duration::GoDuration;
use crate::text::{self, list};

/// The lines of output that are shown for a step that has succeeded. JSON has all that the host keeps.
const LINES_OF_SUCCESS: usize = 3;

pub(super) struct Report {
    step: Step,
    action: &'static str,
    format: Format,
    /// The flags with which a resumed roll-out has to be signed, if it has to.
    sign_flags: Option<Vec<String>>,
    /// The hosts in the order of the plan, and when each reached its state.
    hosts: Vec<(RolloutHost, Instant)>,
    indices: BTreeMap<String, usize>,
}

impl Report {
    pub(super) const fn new(
        step: Step,
        action: &'static str,
        format: Format,
        sign_flags: Option<Vec<String>>,
    ) -> Self {
        Self {
            step,
            action,
            format,
            sign_flags,
            hosts: Vec::new(),
            indices: BTreeMap::new(),
        }
    }

    /// Prints a line of progress. Remote text stays on its line also in a file.
    pub(super) fn note(&self, line: &str) {
        match self.format {
            Format::Text => say(text::line(line)),
            Format::Json => complain(text::line(line)),
        }
    }

    pub(super) fn update(&mut self, host: RolloutHost) {
        let next = self.hosts.len();
        let index = *self.indices.entry(host.name.clone()).or_insert(next);
        if index == next {
            self.hosts.push((RolloutHost::default(), Instant::now()));
        }
        let (known, since) = &mut self.hosts[index];
        let is_news = (&known.state, &known.detail) != (&host.state, &host.detail);
        let is_repeated = known.detail == host.detail && is_active(&host);
        if known.state != host.state {
            *since = Instant::now();
        }
        *known = host;
        let host = &self.hosts[index].0;
        let lists_all = matches!(self.action, rollout::CHECK | rollout::STATUS);
        let is_routine = host.state == "waiting" && host.detail.is_empty() && index == next;
        if is_news && (lists_all || !is_routine) {
            self.show(host, is_repeated);
        }
    }

    /// Prints a host, without its detail if that `is_repeated`.
    fn show(&self, host: &RolloutHost, is_repeated: bool) {
        let state = match host.state.as_str() {
            "excluded" => "cannot take part",
            "waiting" if self.action == rollout::CHECK => "can take part",
            state => state,
        };
        let mut line = format!("  {}: {state}", host.name);
        if host.state == "succeeded" {
            let seconds = host.duration_ms as f64 / 1000.0;
            line += &format!(" in {seconds:.1}s");
        }
        if !host.detail.is_empty() && !is_repeated {
            line += &format!(": {}", host.detail);
        }
        self.note(&line);
        let lines = Vec::from_iter(host.output.lines());
        let shown = match host.state.as_str() {
            "running" | "checking" => 0,
            "succeeded" => LINES_OF_SUCCESS.min(lines.len()),
            _ => lines.len(),
        };
        for line in &lines[lines.len() - shown..] {
            self.note(&format!("    | {line}"));
        }
    }

    /// Says which hosts are still at work, and for how long they have been.
    pub(super) fn remind(&self) {
        let active = self.hosts.iter().filter(|(host, _)| is_active(host));
        let describe = |(host, since): &(RolloutHost, Instant)| {
            let time = GoDuration(Duration::from_secs(since.elapsed().as_secs()));
            format!("{} ({} for {time})", host.name, host.state)
        };
        let active = Vec::from_iter(active.map(describe));
        if !active.is_empty() {
            self.note(&format!("  Waiting for {}", list(&active)));
        }
    }

    pub(super) fn hosts(&self) -> Vec<&RolloutHost> {
        self.hosts.iter().map(|(host, _)| host).collect()
    }

    /// Prints the result, and what an operator has to know or do next.
    pub(super) fn end(&self, result: &str, summary: &str, missed: &[String]) -> ExitCode {
        let Step {
            id, name, payload, ..
        } = &self.step;
        match result {
            rollout::REFUSED => self.note(&format!("Error: nothing was started: {summary}")),
            rollout::CHECKED => self.note(summary),
            _ => self.note(&format!("Roll-out {id} {result}: {summary}")),
        }
        let hosts = self.hosts();
        advice::warnings(&hosts)
            .iter()
            .for_each(|line| self.note(line));
        let sign_flags = self.sign_flags.as_deref();
        if let Some(line) = advice::continuation(&self.step, sign_flags, (result, summary), &hosts)
        {
            self.note(&line);
        }
        if self.format == Format::Json {
            say_json(&json!({
                "id": id, "name": name, "payload": payload, "result": result, "summary": summary, "hosts": hosts,
                "missed": missed,
            }));
        }
        match result {
            rollout::SUCCEEDED | rollout::CHECKED => ExitCode::SUCCESS,
            rollout::STOPPED if self.action == rollout::STOP => ExitCode::SUCCESS,
            _ => ExitCode::FAILURE,
        }
    }
}
