// This agent is in the centre, and the radius grows with the round-trip time.
const svg = (tag, attributes, ...inside) => {
  const it = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const key in attributes) it.setAttribute(key, attributes[key]);
  it.append(...inside);
  return it;
};
const picture = document.querySelector("#map svg");
const rings = svg("g"), lines = svg("g"), dots = svg("g");
picture.append(rings, lines, dots);

function map() {
  if (!placed) place();
  placed = true;
  for (const name of changed) if (members.has(name)) {
    const it = members.get(name);
    paint(it.dot, it.data);
    // Drawn on top of healthy members.
    if (urgency(it.data) < rank.alive) dots.append(it.dot);
  }
  const suspects = [...members.values()].filter(it => it.data.suspicion);
  lines.replaceChildren(...suspects.map(it => {
    const by = members.get(it.data.suspicion.replace(/^suspected by /, ""));
    const [x1, y1] = by ? by.at : [0, 0], [x2, y2] = it.at;
    return svg("line", { x1, y1, x2, y2 });
  }));
}

function place() {
  const known = [...members.keys()].map(name => distances.get(name)).filter(away => away > 0);
  const most = Math.max(...known, .1), least = Math.min(...known, most / 4);
  const radius = away => 52 + 88 * Math.sqrt(Math.log(Math.max(away || most, least) / least) / Math.log(most / least) || 0);
  const marks = known.length ? [least, Math.sqrt(least * most), most] : [];
  rings.replaceChildren(...marks.flatMap(away => [svg("circle", { class: "ring", r: radius(away) }),
    svg("text", { y: -radius(away) - 4 }, milliseconds(away))]));
  const others = members.size - members.has(cluster.node), named = others <= 16;
  picture.classList.toggle("many", others > 100);
  let at = .5;
  for (const [name, it] of members) {
    const own = name === cluster.node, r = own ? 0 : radius(distances.get(name));
    const angle = own ? 0 : at++ / others * 2 * Math.PI - Math.PI / 2;
    it.at = [r * Math.cos(angle), r * Math.sin(angle)];
    if (!it.dot) {
      it.dot = svg("g", {}, svg("circle"), svg("text", { y: 21 }), svg("title", {}, name));
      paint(it.dot, it.data);
      dots.append(it.dot);
    }
    it.dot.style.transform = `translate(${it.at[0]}px, ${it.at[1]}px)`;
    it.dot.firstChild.setAttribute("r", own ? 10 : named ? 7.5 : Math.max(others > 500 ? 1.6 : 2.5, 7 - others / 60));
    it.dot.children[1].textContent = !named && !own ? "" : [...name].length > 14 ? [...name].slice(0, 13).join("") + "…" : name;
  }
}
