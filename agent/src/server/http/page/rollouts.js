// The latest roll-out of each handler. Those that need attention come first, and so do their failed hosts.
const ROLLOUT_KEYS = "serf/rollout/";
const MAX_FAILED_HOSTS = 8;
const ROLLOUT_STATES = ["failed", "degraded", "event", "left", "alive"];

function rolloutState({ result, progress }) {
  if (result === "failed" || progress?.failures) return "failed";
  if (result === "blocked" || result === "interrupted" || progress?.stuck.length) return "degraded";
  return result === "running" ? "event" : result === "succeeded" ? "alive" : "left";
}

function rolloutBar({ members, result, progress }) {
  // A coordinator of version 0.1.6 stores no progress.
  const { succeeded, failures, active } = progress ?? { succeeded: result === "succeeded" ? members : 0, failures: 0, active: [] };
  const shares = [["failed", failures], ["alive", succeeded], ["event", active.length], ["left", members - failures - succeeded - active.length]];
  return make("span", "bar", ...shares.filter(([, count]) => count > 0).map(([state, count]) => {
    const segment = coloured(state, make("span"));
    segment.style.flexGrow = count;
    return segment;
  }));
}

function rolloutRow(rollout) {
  const { id, name, payload, coordinator, time, result, summary, members, progress } = rollout;
  const line = (state, head, tail) => coloured(state, make("span", "cause", make("b", "", bdi(head)), bdi(tail)));
  const lines = (progress?.failed ?? []).slice(0, MAX_FAILED_HOSTS)
    .map(it => line("failed", `${it.name} ${it.state}`, it.detail && `: ${it.detail}`));
  if (progress?.failures > lines.length) lines.push(line("failed", "", `and ${progress.failures - lines.length} more`));
  if (progress?.stuck.length) lines.push(line("degraded", "stuck", ` on ${some(progress.stuck)}; serf rollout -stop ${id} ends the step`));
  if (progress?.active.length) lines.push(line("event", "in progress", ` on ${some(progress.active)}`));
  const done = result === "running" && progress ? `${progress.succeeded} of ${members} succeeded` : shorten(summary, 300);
  lines.push(line("left", "", [done, id, `by ${coordinator}`, when(time)].filter(Boolean).join(" · ")));
  const title = make("b", "", bdi(shorten(`${name} ${payload}`, 60)));
  return coloured(rolloutState(rollout), make("li", "", title, rolloutBar(rollout), make("span", "ratio", result), ...lines));
}

function showRollouts(all) {
  const urgency = it => ROLLOUT_STATES.indexOf(rolloutState(it));
  const shown = all.filter(it => it.latest || it.result === "running").sort((a, b) => urgency(a) - urgency(b));
  $("rollouts").hidden = !shown.length;
  fill($("rollouts").querySelector("ul"), shown.map(rolloutRow));
}
