// The agent's health, the bans and the cluster keys. They are polled, because a browser allows only six
// connections to a host for all its tabs, and each stream would hold one.
const POLL_INTERVAL = 2000;
const MAX_KEYS = 200;
let keys = null, bans = null;

// Calls `then` with each response. A large response is fetched less often.
async function poll(path, then) {
  const data = document.hidden ? null : await get(path).catch(() => null);
  setTimeout(poll, POLL_INTERVAL + JSON.stringify(data).length / 200, path, then);
  if (data && !data.error) then(data);
}

function showHealth({ reasons, warnings = [] }) {
  // The notice already shows self-preservation.
  const lines = [...reasons, ...warnings].filter(it => it !== cluster.doubt).map(line => {
    const [code, ...text] = line.split(": ");
    return make("p", "", make("b", "", code), " ", bdi(text.join(": ")));
  });
  $("health").hidden = !lines.length;
  fill($("health"), [make("h2", "", reasons.length ? "This agent is degraded" : "This agent needs attention"), ...lines]);
}

function showBans(list) {
  const now = new Set(list.map(it => it.name)), time = Date.now();
  for (const name of now) if (bans && !bans.has(name)) addActivity({ time, kind: "ban", state: "failed", subject: name, text: "was banned" });
  for (const name of bans ?? []) if (!now.has(name)) addActivity({ time, kind: "lift", state: "event", subject: name, text: "is no longer banned" });
  bans = now;
  $("bans").hidden = !list.length;
  $("bans").querySelector("h2 span").textContent = list.length;
  fill($("bans").querySelector("ul"), list.map(it => make("li", "", make("b", "", bdi(it.name)), make("span", "soft", `since ${when(it.since)}`))));
}

function showKeys(all) {
  const list = all.filter(it => !it.key.startsWith(ROLLOUT_KEYS));
  const now = new Map(list.map(it => [it.key, it])), time = Date.now();
  for (const { key, value, node } of list) if (keys && keys.get(key)?.value !== value)
    addActivity({ time, kind: "set", state: "event", subject: key, text: `was set by ${node}`, detail: value });
  for (const key of keys?.keys() ?? []) if (!now.has(key)) addActivity({ time, kind: "delete", state: "left", subject: key, text: "was deleted" });
  keys = now;
  drawKeys();
}

function drawKeys() {
  const search = $("keys").querySelector("input"), wanted = search.value.toLowerCase();
  const found = [...keys.values()].filter(it => it.key.toLowerCase().includes(wanted));
  const rows = found.slice(0, MAX_KEYS).map(({ key, value, node }) => {
    const row = make("li", "", make("b", "", bdi(key)), bdi(shorten(value, 120)));
    row.title = `Set by ${node}`;
    return row;
  });
  const note = !keys.size ? "None. Add one with serf state -set KEY=VALUE." : !found.length ? "No keys match."
    : found.length > rows.length && `and ${found.length - rows.length} more`;
  if (note) rows.push(make("li", "", make("span", "soft", note)));
  search.hidden = keys.size < 10 && !wanted;
  search.oninput = drawKeys;
  $("keys").querySelector("h2 span").textContent = keys.size || "";
  fill($("keys").querySelector("ul"), rows);
}
