// Follows the agent's stream of changes, and starts the page.
const RECONNECT_DELAY = 1000;
// The agent sends distances every 10 s, so a longer silence means a dead connection.
const SILENCE_LIMIT = 25000;

function notice(text) {
  $("notice").hidden = !text;
  $("notice").textContent = text || "";
}

let heard = new Set(), complete = false;

function follow() {
  const source = new EventSource("/v1/changes");
  let timer;
  const after = (delay, action) => { clearTimeout(timer); timer = setTimeout(action, delay); };
  // The browser's own retry gives up after an error status, and never notices a silent connection.
  const reconnect = () => {
    source.close();
    document.body.className = "stale";
    notice("The agent is not responding. Showing the last known state and reconnecting…");
    after(RECONNECT_DELAY, follow);
  };
  const on = (event, then) => source.addEventListener(event, ({ data }) => {
    after(SILENCE_LIMIT, reconnect);
    then(JSON.parse(data));
    plan();
  });
  after(SILENCE_LIMIT, reconnect);
  source.onopen = () => { heard = new Set(); complete = false; notice(""); document.body.className = ""; };
  source.onerror = reconnect;
  on("member", data => {
    heard.add(data.name);
    if (!members.has(data.name)) { members.set(data.name, { row: make("li") }); sorted = false; }
    members.get(data.name).data = data;
    changed.add(data.name);
  });
  on("gone", data => forget(data.name));
  on("cluster", data => {
    const known = cluster.node;
    cluster = data;
    $("from").textContent = `as seen by ${data.node}`;
    document.title = `${data.node} · Serf`;
    notice(data.doubt || (data.alone ? "This agent has not joined its cluster yet." : ""));
    if (!complete) for (const name of [...members.keys()]) if (!heard.has(name)) forget(name);
    complete = true;
    if (known !== data.node) for (const name of members.keys()) changed.add(name);
    placed = false;
  });
  on("distances", data => { distances = new Map(Object.entries(data)); placed = false; members.forEach(it => it.how && times(it)); });
  on("happening", memberEvent);
  on("activity", memberChange);
  on("user", ({ time, name, payload }) => addActivity({ time, state: "event", subject: name, text: "", detail: payload }));
}

$("search").oninput = plan;
setInterval(() => members.forEach(it => it.how && times(it)), 1000);
loadActivity().catch(() => {}).finally(() => {
  follow();
  poll("/healthz", showHealth);
  poll("/v1/reachability", showNetwork);
  poll("/v1/rollouts", showRollouts);
  poll("/v1/bans", showBans);
  poll("/v1/states?scope=cluster", showKeys);
});
