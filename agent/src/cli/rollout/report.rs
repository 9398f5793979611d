//! Prints the progress and the result of `serf rollout`.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde_json::json;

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
    is_signed: bool,
    /// The hosts in the order of the plan, and when each reached its state.
    hosts: Vec<(RolloutHost, Instant)>,
    indices: BTreeMap<String, usize>,
}

impl Report {
    pub(super) const fn new(
        step: Step,
        action: &'static str,
        format: Format,
        is_signed: bool,
    ) -> Self {
        Self {
            step,
            action,
            format,
            is_signed,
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
        if known.state != host.state {
            *since = Instant::now();
        }
        *known = host;
        let host = &self.hosts[index].0;
        let lists_all = matches!(self.action, rollout::CHECK | rollout::STATUS);
        let is_routine = host.state == "waiting" && index == next;
        if is_news && (lists_all || !is_routine) {
            self.show(host);
        }
    }

    fn show(&self, host: &RolloutHost) {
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
        if !host.detail.is_empty() {
            line += &format!(": {}", host.detail);
        }
        self.note(&line);
        let lines = Vec::from_iter(host.output.lines());
        let shown = match host.state.as_str() {
            "checking" => 0,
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

    fn names(&self, test: impl Fn(&RolloutHost) -> bool) -> Vec<&str> {
        let hosts = self.hosts.iter().map(|(host, _)| host);
        let hosts = hosts.filter(|host| test(host));
        hosts.map(|host| host.name.as_str()).collect()
    }

    /// Prints the result, and what an operator has to know or do next.
    pub(super) fn end(&self, result: &str, summary: &str) -> ExitCode {
        let Step {
            id, name, payload, ..
        } = &self.step;
        match result {
            rollout::REFUSED => self.note(&format!("Error: nothing was started: {summary}")),
            rollout::CHECKED => self.note(summary),
            _ => self.note(&format!("Roll-out {id} {result}: {summary}")),
        }
        self.advise(result);
        if self.format == Format::Json {
            let hosts = Vec::from_iter(self.hosts.iter().map(|(host, _)| host));
            say_json(&json!({
                "id": id, "name": name, "payload": payload, "result": result, "summary": summary, "hosts": hosts,
            }));
        }
        match result {
            rollout::SUCCEEDED | rollout::CHECKED => ExitCode::SUCCESS,
            _ => ExitCode::FAILURE,
        }
    }

    fn advise(&self, result: &str) {
        let warn = |text: &str, test: fn(&RolloutHost) -> bool| {
            let names = self.names(test);
            if !names.is_empty() {
                self.note(&format!("{text}: {}", list(&names)));
            }
        };
        warn(
            "These finish their turn on their own, and end their drain if it succeeds",
            is_active,
        );
        warn(
            "These stay drained until a roll-out succeeds there, or until `serf service -in-all`",
            |host| host.drained && !is_active(host) && host.state != "unreachable",
        );
        warn("These do not answer, and may be drained", |host| {
            host.state == "unreachable"
        });
        let has_stopped = matches!(
            result,
            rollout::FAILED | rollout::BLOCKED | rollout::INTERRUPTED
        );
        let open = self.names(|host| {
            is_active(host) || matches!(&*host.state, "waiting" | "skipped" | "unreachable")
        });
        if has_stopped && !open.is_empty() {
            // A resumed roll-out tries skipped hosts again. Hosts in the following states may have run the step.
            let lasting = self.names(|it| {
                matches!(
                    &*it.state,
                    "failed" | "unhealthy" | "restarted" | "unreachable"
                )
            });
            let despite = match lasting.len() {
                0 => String::new(),
                count => format!(" -stop-after {}", count + 1),
            };
            let again = match self.is_signed {
                true => ", with the same -sign, -cluster, -node, -tag, name and payload",
                false => "",
            };
            let id = &self.step.id;
            self.note(&format!(
                "To continue, on any member: serf rollout -resume {id}{despite}{again}"
            ));
        }
    }
}

fn is_active(host: &RolloutHost) -> bool {
    matches!(host.state.as_str(), "preparing" | "running" | "checking")
}
