"use strict";
// Names, tags and payloads are remote input: they are only ever inserted as text.
const $ = id => document.getElementById(id);
const make = (tag, name, ...inside) => {
  const it = document.createElement(tag);
  if (name) it.className = name;
  it.append(...inside);
  return it;
};
const bdi = text => make("bdi", "", text);
const order = new Intl.Collator(undefined, { numeric: true }).compare;
const milliseconds = value => `${value < 10 ? Number(value.toPrecision(2)) : Math.round(value)} ms`;
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const shorten = (text, limit) => text.length > limit ? text.slice(0, limit) + "…" : text;
const coloured = (state, element) => { element.dataset.state = state; return element; };
// A relative URL would inherit the password of the page's, and fetch refuses one.
const get = path => fetch(location.origin + path, { signal: AbortSignal.timeout(20000) }).then(it => it.json());

// Returns the first few names, and the number of the others.
function some(names, limit = 3) {
  const others = names.length - limit;
  return names.slice(0, limit).join(", ") + (others > 0 ? ` and ${others} more` : "");
}

// Replaces the children only if they differ, so that a selection survives and an alert is not repeated.
function fill(element, children) {
  const old = element.childNodes;
  if (old.length !== children.length || children.some((it, index) => !it.isEqualNode(old[index])))
    element.replaceChildren(...children);
}

function ago(time) {
  for (const [unit, name] of [[864e5, "d"], [36e5, "h"], [6e4, "min"]])
    if (time >= unit) return `${Math.floor(time / unit)} ${name}`;
  return `${Math.max(0, Math.floor(time / 1e3))} s`;
}

// Without the date if it was today.
function when(time) {
  const it = new Date(time), today = it.toDateString() === new Date().toDateString();
  return today ? it.toLocaleTimeString([], { hour12: false }) : it.toLocaleString([], { hour12: false });
}
