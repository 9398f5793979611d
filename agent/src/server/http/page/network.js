// What is broken between members: the sentences at the top of the page, and the matrix of groups.
const PATH_STATES = {
  "ok": { short: "✓", long: "✓", colour: "alive", meaning: "no broken path is known" },
  "no-udp": { short: "U", long: "no UDP", colour: "suspected", meaning: "datagrams take a detour" },
  "no-tcp": { short: "T", long: "no TCP", colour: "suspected", meaning: "connections do not open" },
  "no-path": { short: "✕", long: "no path", colour: "failed", meaning: "neither UDP nor TCP passes directly" },
  "no-answer": { short: "–", long: "no answer", colour: "failed", meaning: "the column has failed or is silent" },
  "unknown": { short: "?", long: "?", colour: "left", meaning: "the row has sent no report" },
};
// With more groups, a cell has room for one character.
const MAX_WORDY_GROUPS = 4;
let zonesAreCut = null;

function showNetwork({ summary, problems, notes, grouped_by, groups, time, troubles }) {
  showTroubles(troubles);
  $("broken").hidden = !problems.length;
  fill($("broken"), [make("h2", "", "What is broken"), ...problems.map(it => make("p", "", bdi(it)))]);

  const form = groups.length > MAX_WORDY_GROUPS ? "short" : "long";
  $("network").hidden = false;
  $("network").querySelector("h2 span").textContent = `${grouped_by ? `by ${shorten(grouped_by, 24)}, ` : ""}as of ${when(time)}`;
  $("matrix").hidden = groups.length < 2;
  fill($("matrix"), [matrixTable(groups, form)]);
  const remarks = [...problems.length ? [] : [summary], ...notes].map(it => make("p", "", bdi(it)));
  fill($("legend"), [...groups.length < 2 ? [] : legendLines(groups, form), ...remarks]);
  if (token) showCutButton(groups.some(group => group.cells.some(it => it.state === "no-udp")));
}

// Columns are numbered like the rows, because labels can be long.
function matrixTable(groups, form) {
  const header = make("tr", "", make("th", "", ""), ...groups.map((_, index) => make("th", "", `${form === "long" ? "to " : ""}${index + 1}`)));
  const rows = groups.map((group, index) => {
    const label = make("th", "", make("small", "", `${index + 1} `), bdi(shorten(group.label, 60)), " ", make("small", "", `(${group.members})`));
    return make("tr", "", label, ...group.cells.map((cell, column) => matrixCell(cell, form, group, groups[column])));
  });
  return make("table", form === "short" ? "many" : "", make("thead", "", header), make("tbody", "", ...rows));
}

function matrixCell({ state, partial }, form, from, to) {
  const { colour, meaning, [form]: text } = PATH_STATES[state];
  const cell = coloured(colour, make("td", partial ? "partial" : "", text));
  cell.title = `From ${from.label} to ${to.label}: ${meaning}${partial ? ", for some of the members" : ""}`;
  return cell;
}

function legendLines(groups, form) {
  const cells = groups.flatMap(group => group.cells);
  const shown = Object.keys(PATH_STATES).filter(state => state !== "ok" && cells.some(cell => cell.state === state));
  const lines = shown.map(state => {
    const { colour, meaning, [form]: text } = PATH_STATES[state];
    return coloured(colour, make("p", "", make("b", "", text), ` ${meaning}`));
  });
  return cells.some(it => it.partial) ? [...lines, make("p", "", "A dashed cell applies to only some of the members.")] : lines;
}

// The demo's switch. The matrix lags behind it, so it decides only the position after a reload.
function showCutButton(looksCut) {
  zonesAreCut ??= looksCut;
  $("cut").hidden = false;
  $("cut").textContent = zonesAreCut ? "Repair the network" : "Cut zone a from zone b";
  $("cut").onclick = () => {
    zonesAreCut = !zonesAreCut;
    send("zones", zonesAreCut ? "cut" : "repair");
    showCutButton();
  };
}
