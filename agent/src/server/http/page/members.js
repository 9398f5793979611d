// The member list and its counts.
const token = document.querySelector("meta[name=token]").content;
const rank = { suspected: 0, failed: 1, degraded: 2, leaving: 3, alive: 4, left: 5 };
// Members with trouble come first. Earlier failures follow the live members, so that a day of departed pods does not hide them.
const position = { suspected: 0, troubled: 1, degraded: 2, alive: 3, leaving: 4, failed: 5, left: 6 };
const RECENT_FAILURE = 15 * 60000;
let troubles = new Map();  // name -> { cause, detail }
const state = it => it.suspicion ? "suspected" : it.status;
const troubled = it => it.status === "alive" ? troubles.has(it.name) || !!it.flapping
  : it.status === "failed" && (troubles.has(it.name) || Date.now() - Date.parse(it.since) < RECENT_FAILURE);
const degraded = it => state(it) === "alive" && (troubled(it) || it.services.some(service => service.state === "down"));
const condition = it => degraded(it) ? "degraded" : state(it);
const groupOf = it => position[!it.suspicion && troubled(it) ? "troubled" : condition(it)];
const urgency = it => rank[condition(it)];
const category = it => state(it) === "leaving" ? "left" : state(it);

const members = new Map();  // name -> { data, row, dot }, in the order of names once drawn
const changed = new Set();
let distances = new Map(), cluster = {}, only = null, planned = false, sorted = false, placed = false;

// A hidden tab gets no animation frames, but its icon must still show an outage.
const plan = () => { if (!planned) { planned = true; document.hidden ? setTimeout(draw, 1000) : requestAnimationFrame(draw); } };

// Updates only the rows that changed, which matters with thousands of members.
function draw() {
  planned = false;
  if (!sorted) {
    const all = [...members].sort(([a], [b]) => order(a, b));
    members.clear();
    for (const [name, it] of all) members.set(name, it);
    sorted = true;
    placed = false;
  }
  for (const name of changed) if (members.has(name)) show(members.get(name));
  const groups = Object.keys(position).map(() => []);
  for (const it of members.values()) groups[groupOf(it.data)].push(it);
  const words = $("search").value.toLowerCase().split(/\s+/).filter(Boolean);
  let next = $("list").firstChild, shown = 0;
  for (const it of groups.flat()) {
    const hidden = only && category(it.data) !== only || !words.every(word => it.words.includes(word));
    if (it.row.hidden !== hidden) it.row.hidden = hidden;
    shown += !hidden;
    if (it.row === next) next = next.nextSibling;
    else $("list").insertBefore(it.row, next);
  }
  $("none").hidden = shown > 0;
  count();
  if (changed.size || !placed) drawServices();
  map();
  changed.clear();
}

function showTroubles(list) {
  const before = troubles;
  troubles = new Map(list.map(it => [it.member, it]));
  for (const name of [...before.keys(), ...troubles.keys()]) if (before.get(name)?.cause !== troubles.get(name)?.cause) changed.add(name);
  plan();
}

function paint(element, member) {
  element.dataset.state = state(member);
  element.toggleAttribute("data-degraded", degraded(member));
}

function show(it) {
  const { row, data } = it;
  paint(row, data);
  it.words = [data.name, data.addr, data.version, ...Object.entries(data.tags).map(tag => tag.join("=")),
    ...data.services.flatMap(it => [it.name, it.id, it.address, ...it.tags ?? []])].join(" ").toLowerCase();
  const name = make("button", "name", bdi(data.name));
  name.onclick = () => more(it);
  it.how = make("span", "how text");
  it.away = make("span", "away");
  // One chip for all instances of a service that are in the same state.
  const groups = new Map();
  for (const service of data.services) {
    const { state } = effective(data, service), key = `${service.name} ${state}`;
    groups.set(key, { ...service, state, count: (groups.get(key)?.count ?? 0) + 1 });
  }
  const offers = [...groups.values()].map(({ name, port, state, count, reason }) => {
    const chip = make("span", "text", `${name} ${count > 1 ? `×${count}` : `:${port}`}` + (state === "down" || state === "out" ? ` ${state}` : ""));
    chip.dataset.state = state;
    if (reason) chip.title = reason;
    return chip;
  });
  const identity = make("span", "identity", name, make("small", "text", make("span", "", data.addr), " · ", make("span", "", data.version)));
  const tags = Object.entries(data.tags).map(tag => tag.join("=")).join(" · ");
  if (tags && (groupOf(data) < position.alive || data.status === "failed")) identity.append(make("small", "tags text", bdi(shorten(tags, 160))));
  const parts = [make("i"), identity, it.how, make("span", "offers", ...offers), it.away];
  if (token && data.name === cluster.node) parts.push(make("span", "act"));
  else if (token) {
    const stops = state(data) === "alive";
    const act = make("button", "act", stops ? "Stop" : "Start");
    act.onclick = () => { act.disabled = true; send(stops ? "stop" : "start", data.name); };
    parts.push(act);
  }
  row.replaceChildren(...parts, ...(it.details ? [it.details] : []));
  if (it.details) it.details.firstChild.replaceWith(about(data));
  times(it);
}

function times(it) {
  const { data } = it;
  const since = data.since ? ago(Date.now() - Date.parse(data.since)) : "";
  const trouble = troubles.get(data.name);
  const how = data.suspicion ? (data.suspicion.startsWith("suspected") ? "" : "suspected: ") + data.suspicion
    : trouble && data.status === "alive" ? `${trouble.cause}: ${trouble.detail}`
    : data.status === "alive" ? (since ? `alive for ${since}` : "alive") + (data.flapping ? ", flapping" : "")
    : data.status + (since ? ` ${since} ago` : "") + (data.preserved ? ", still listed" : "") + (trouble ? `: ${trouble.detail}` : "");
  if (it.how.textContent !== how) it.how.textContent = how;
  const away = data.name === cluster.node ? "local"
    : distances.has(data.name) && data.status === "alive" ? milliseconds(distances.get(data.name)) : "";
  if (it.away.textContent !== away) it.away.textContent = away;
}

// The member's address and tags, then a line for each instance.
function about(member) {
  const instances = member.services.map(it => instanceLine(it.id === it.name ? it.name : `${it.name} (${it.id})`, effective(member, it)));
  const tags = Object.entries(member.tags).map(tag => tag.join("="));
  return make("div", "", make("p", "soft text", bdi([member.addr, ...tags].join(" · "))), ...instances);
}

async function more(it) {
  if (it.details) { it.details.remove(); it.details = null; return; }
  const { name } = it.data;
  const table = make("table");
  it.details = make("div", "more", about(it.data), table);
  it.row.append(it.details);
  const answer = await get("/v1/why?node=" + encodeURIComponent(name)).catch(() => ({}));
  for (const { time, event, cause, count } of (answer.history || []).reverse())
    table.append(make("tr", "", make("td", "", when(time)),
      make("td", "text", `${event}: ${cause}` + (count > 1 ? ` (${count} times)` : ""))));
}

// During an upgrade, shows how many live members run each version.
function showVersions() {
  const counts = new Map();
  for (const { data } of members.values()) if (data.status === "alive") counts.set(data.version, (counts.get(data.version) ?? 0) + 1);
  const parts = [...counts].sort(([a], [b]) => order(a, b)).map(([version, count]) => `${count} × ${version}`);
  $("versions").hidden = counts.size < 2;
  fill($("versions"), [document.createTextNode(`Mixed versions: ${parts.join(", ")}`)]);
}

function count() {
  const numbers = { alive: 0, suspected: 0, failed: 0, left: 0 };
  for (const it of members.values()) numbers[category(it.data)]++;
  showVersions();
  if (!$("counts").children.length) for (const name in numbers) {
    const button = make("button", "", make("b"), make("span", "", name));
    button.dataset.state = name;
    button.onclick = () => { only = only === name ? null : name; plan(); };
    $("counts").append(button);
  }
  for (const button of $("counts").children) {
    button.firstChild.textContent = numbers[button.dataset.state];
    button.className = numbers[button.dataset.state] ? "" : "zero";
    button.setAttribute("aria-pressed", only === button.dataset.state);
  }
}

async function send(what, value) {
  const answer = await fetch(`/v1/demo?${what}=${encodeURIComponent(value)}`,
    { method: "POST", headers: { Authorization: `Bearer ${token}` } }).catch(() => null);
  if (!answer || !answer.ok) notice(answer ? (await answer.json()).error : "The agent is not responding.");
}

const forget = name => {
  const it = members.get(name);
  if (it) { it.row.remove(); if (it.dot) it.dot.remove(); members.delete(name); placed = false; }
};
