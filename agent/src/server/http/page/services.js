// The view by service, and the banner for services without a usable instance.
const STATES = ["down", "failed", "out", "left", "up"];
const SHOWN = { outages: 4, services: 8, causes: 3, instances: 50 };
const serviceRows = new Map();
const icon = document.querySelector("link[rel=icon]"), healthyIcon = icon.href;
let allServices = false;

// Returns an instance as discovery treats it. A departed member's own report is out of date.
function effective(member, instance) {
  const node = member.name;
  if (member.status === "alive") return { ...instance, node };
  if (instance.usable) return { ...instance, node, state: "up", reason: "its member failed; self-preservation keeps it listed" };
  return { ...instance, node, state: member.status === "failed" ? "failed" : "left", reason: "" };
}

function instanceLine(label, it) {
  const parts = [label, it.address, it.tags?.join(", "), it.weight > 1 && `weight ${it.weight}`, it.reason];
  return coloured(it.state, make("p", "instance text", make("b", "", it.state), " ", bdi(parts.filter(Boolean).join(" · "))));
}

// A service whose members have all left was shut down on purpose, which is no outage.
function serviceState(instances, up) {
  if (instances.every(it => it.state === "left")) return "left";
  if (!up) return "failed";
  return instances.some(it => it.state === "down" || it.state === "failed") ? "degraded" : "alive";
}

// Returns all services, the worst first.
function collectServices() {
  const byName = new Map();
  for (const { data } of members.values()) for (const instance of data.services) {
    if (!byName.has(instance.name)) byName.set(instance.name, []);
    byName.get(instance.name).push(effective(data, instance));
  }
  return [...byName].map(([name, all]) => {
    // Members that left count only if no other offers the service.
    const current = all.filter(it => it.state !== "left"), instances = current.length ? current : all;
    instances.sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
    const up = instances.filter(it => it.state === "up").length;
    return { name, instances, up, state: serviceState(instances, up) };
  }).sort((a, b) => rank[a.state] - rank[b.state] || order(a.name, b.name));
}

// Groups a service's instances by state and reason. Reasons that differ only in numbers, such as an address, are one group.
function causes({ instances }, limit) {
  const groups = new Map();
  for (const it of instances) if (it.state !== "up" || it.reason) {
    const key = `${it.state} ${(it.reason ?? "").replace(/\d+/g, "")}`;
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(it);
  }
  const all = [...groups.values()].map(group => {
    const { state, reason } = group[0], nodes = some([...new Set(group.map(it => it.node))]);
    const example = group.every(it => it.reason === reason) ? ":" : ", for example:";
    return { state, head: `${group.length} ${state === "out" ? "drained" : state}`,
      tail: ` on ${nodes}` + (reason ? `${example} ${shorten(reason, 200)}` : "") };
  });
  const hidden = all.splice(limit).length;
  return hidden ? [...all, { state: "left", head: "", tail: `and ${counted(hidden, "other reason")}` }] : all;
}

// One segment for each instance, or for each state if there are many.
function bar({ instances }) {
  const segments = [...STATES].reverse().flatMap(state => {
    const count = instances.filter(it => it.state === state).length;
    return (instances.length <= 8 ? Array(count).fill(1) : count ? [count] : []).map(share => {
      const segment = coloured(state, make("span"));
      segment.style.flexGrow = share;
      return segment;
    });
  });
  return make("span", "bar", ...segments);
}

function serviceRow(service) {
  const { name, instances, up, state } = service;
  if (!serviceRows.has(name)) {
    const row = make("details", "", make("summary"), make("div"));
    row.ontoggle = drawServices;
    serviceRows.set(name, row);
  }
  const row = coloured(state, serviceRows.get(name));
  fill(row.firstChild, [make("b", "", bdi(name)), bar(service), make("span", "ratio", state === "left" ? "left" : `${up} of ${instances.length} up`),
    ...causes(service, SHOWN.causes).map(it => coloured(it.state, make("span", "cause", make("b", "", it.head), bdi(it.tail))))]);
  const lines = instances.slice(0, row.open ? SHOWN.instances : 0)
    .map(it => instanceLine(it.id === name ? it.node : `${it.node} (${it.id})`, it));
  if (row.open && instances.length > lines.length) lines.push(make("p", "soft", `and ${instances.length - lines.length} more`));
  fill(row.lastChild, lines);
  return row;
}

function drawServices() {
  const services = collectServices(), outages = services.filter(it => it.state === "failed");
  const offered = services.filter(it => it.state !== "left").length;
  const [heading, list, button] = $("services").children;
  const rows = services.slice(0, allServices ? Infinity : SHOWN.services).map(serviceRow);
  if (rows.length !== list.children.length || rows.some((row, index) => row !== list.children[index])) list.replaceChildren(...rows);
  for (const [name, row] of serviceRows) if (!row.isConnected) serviceRows.delete(name);
  $("services").hidden = !services.length;
  heading.lastChild.textContent = `${offered - outages.length} of ${offered} available`;
  button.hidden = services.length <= SHOWN.services;
  button.textContent = allServices ? "Show fewer" : `Show all ${services.length} services`;
  button.onclick = () => { allServices = !allServices; drawServices(); };

  $("outage").hidden = !outages.length;
  const iconUrl = outages.length ? healthyIcon.replace("17976b", "cc3d4a") : healthyIcon;
  if (icon.href !== iconUrl) icon.href = iconUrl;
  const single = outages.length === 1;
  const title = `${single ? `${outages[0].name} has` : `${outages.length} services have`} no usable instance`;
  const lines = outages.slice(0, SHOWN.outages).map(it => make("p", "", ...single ? [] : [make("b", "", bdi(it.name)), " · "],
    bdi(causes(it, single ? SHOWN.causes : 1).map(({ head, tail }) => head + tail).join("; "))));
  if (outages.length > lines.length) lines.push(make("p", "", bdi("Also " + some(outages.slice(lines.length).map(it => it.name), 8))));
  fill($("outage"), outages.length ? [make("h2", "text", title), ...lines] : []);
}
