// The activity list.
const MAX_LINES = 200;
// Within this time, only the first few changes of one kind get a line each.
const BURST = { duration: 10000, lines: 3 };
const bursts = new Map();
// The stream drops events in a larger burst, so its count is a lower bound.
const EXACT_COUNT = 250;

function addActivity({ time, kind, state, subject, node, text, detail }) {
  const at = new Date(time).getTime();
  for (const [key, burst] of bursts) if (at - burst.start > BURST.duration) bursts.delete(key);
  if (!bursts.has(kind)) bursts.set(kind, { start: at, omitted: 0, shown: new Set() });
  const burst = bursts.get(kind), identity = `${subject} ${node}`;
  // Whatever has a line gets another, or its last line would be out of date.
  const hasLine = [...bursts.values()].some(it => it.shown.has(identity));
  if (kind && burst.shown.size >= BURST.lines && !hasLine) {
    burst.note.textContent = `and ${++burst.omitted > EXACT_COUNT ? "at least " : ""}${burst.omitted} more like this`;
    return;
  }
  burst.shown.add(identity);
  Object.assign(burst, { note: make("small"), omitted: 0 });
  $("news").prepend(coloured(state, make("li", "", make("time", "", when(time)), make("span", "text",
    make("b", "", bdi(subject)), " ", bdi(text), ...detail ? [make("span", "soft", " — ", bdi(shorten(detail, 300)))] : [], burst.note))));
  while ($("news").children.length > MAX_LINES) $("news").lastChild.remove();
}

const MEMBER_EVENTS = new Map([["member-join", ["alive", "joined"]], ["member-leave", ["left", "left"]],
  ["member-failed", ["failed", "failed"]], ["member-reap", ["left", "was removed"]], ["suspected", ["suspected", "is suspected"]],
  ["refuted", ["event", "refuted a suspicion"]], ["flapping", ["suspected", "is flapping"]]]);

// An entry of /v1/why. Updates are left to /v1/activity, which has their content.
function memberEvent({ time, node, event, cause }) {
  if (cause === "restarted") return addActivity({ time, kind: cause, state: "alive", subject: node, text: cause });
  if (event === "member-update") return;
  const [state, text] = MEMBER_EVENTS.get(event) ?? ["event", event];
  addActivity({ time, kind: event, state, subject: node, text, detail: event === "member-join" ? "" : cause });
}

// An entry of /v1/activity.
function memberChange({ time, node, service, id, tag, from, to, reason }) {
  if (service === undefined) {
    const text = to === null ? `removed tag ${tag}` : from === null ? `added tag ${tag}=${to}` : `changed tag ${tag} from ${from} to ${to}`;
    return addActivity({ time, kind: `tag ${tag} ${to}`, state: "event", subject: node, text });
  }
  const text = !to ? `was removed from ${node}` : from ? `is ${to} on ${node}` : `was added on ${node} and is ${to}`;
  addActivity({ time, kind: `service ${service} ${to}`, state: to ?? "left", node, subject: id === service ? id : `${service} (${id})`, text, detail: reason });
}

async function loadActivity() {
  const [{ history }, changes] = await Promise.all([get("/v1/why"), get("/v1/activity")]);
  for (const it of [...history, ...changes].sort((a, b) => Date.parse(a.time) - Date.parse(b.time)))
    (it.event ? memberEvent : memberChange)(it);
}
