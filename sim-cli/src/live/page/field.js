// Draws the nodes, and the updates that pass between them.
import { after } from './timeline.js';

// How many seconds a hop stays visible, and a node stays highlighted after an update.
const FADE = 0.9, KNOWN = 2.2;
const MOST = { lines: 150, halos: 300 };

const canvas = document.getElementById('field'), pen = canvas.getContext('2d');
let places = [], dot = 4, apart = 0, colours = {}, box = null;

const parse = hex => [1, 3, 5].map(at => parseInt(hex.slice(at, at + 2), 16));
const ink = (colour, alpha = 1) => `rgba(${colour.map(Math.round).join(',')},${alpha})`;
const mix = (one, other, share) => one.map((value, i) => value + (other[i] - value) * share);

function place(node) {
  const { x, y } = places[node];
  return { x: x + (node < Math.floor(places.length / 2) ? -apart : apart), y };
}

// Places the nodes on a spiral, with the first half of them on the left.
function arrange(count) {
  const scale = window.devicePixelRatio || 1;
  box = canvas.getBoundingClientRect();
  canvas.width = box.width * scale;
  canvas.height = box.height * scale;
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  const radius = Math.max(20, Math.min(box.width / 2 - 34, box.height / 2 - 74));
  dot = Math.max(1.8, Math.min(12, radius * 0.5 / Math.sqrt(count || 1)));
  places = Array.from({ length: count }, (_, nth) => {
    const far = radius * Math.sqrt((nth + 0.5) / count), turn = nth * 2.399963;
    return { x: box.width / 2 + far * Math.cos(turn), y: box.height / 2 + far * Math.sin(turn) };
  });
  places.sort((one, other) => one.x - other.x);
  // Updates often pass between consecutive nodes, which look best along a ray.
  const angle = ({ x, y }) => Math.atan2(y - box.height / 2, Math.abs(x - box.width / 2));
  const halves = [places.splice(0, Math.floor(count / 2)), places];
  places = halves.flatMap(half => half.sort((one, other) => angle(one) - angle(other)));
  const style = getComputedStyle(document.documentElement);
  for (const name of ['paper', 'ink', 'soft', 'a', 'c', 'd', 'faint', 'wrong', 'rule']) {
    colours[name] = parse(style.getPropertyValue(`--${name}`).trim());
  }
}

// Returns the node under a click, or null.
export function nodeAt(event) {
  const { left, top } = canvas.getBoundingClientRect();
  const distances = places.map((_, node) => Math.hypot(left + place(node).x - event.clientX, top + place(node).y - event.clientY));
  const nearest = Math.min(...distances);
  return nearest < Math.max(dot + 6, 12) ? distances.indexOf(nearest) : null;
}

// Draws the cluster at the time `shown`. `passed` is the real time since the last call.
export function draw(timeline, { shown, speed, picked }, passed) {
  const frame = timeline.frameAt(shown), count = frame?.states.length ?? 0;
  if (!box || places.length !== count) arrange(count);
  pen.clearRect(0, 0, box.width, box.height);
  if (!frame) return;
  const parted = timeline.splits[after(timeline.splits, shown) - 1]?.apart;
  apart += ((parted ? 20 : 0) - apart) * Math.min(1, passed * 6);
  if (!parted && apart < 0.05) apart = 0;
  if (apart) {
    pen.strokeStyle = ink(colours.soft, apart / 40); pen.setLineDash([4, 6]); pen.beginPath();
    pen.moveTo(box.width / 2, 64); pen.lineTo(box.width / 2, box.height - 64); pen.stroke(); pen.setLineDash([]);
  }
  const glow = ripples(timeline.hops, shown, speed);
  frame.states.split('').forEach((state, node) => {
    const { x, y } = place(node), share = frame.doubters[node] / Math.max(1, frame.running - (state === 'r'));
    const up = state === 'r' || state === 'p';
    // One observer in a thousand must be visible, and half of them give the full colour.
    const doubt = share > 0 ? Math.min(1, 0.6 + share) : 0;
    const calm = mix(colours.a, colours.paper, 0.28);
    const fill = state === 'l' ? colours.rule : mix(calm, up ? colours.wrong : colours.faint, doubt);
    const news = glow.get(node);
    if (news && news.age < FADE && glow.size <= MOST.halos) {
      const left = 1 - news.age / FADE;
      pen.fillStyle = ink(news.colour, 0.3 * left); pen.beginPath();
      pen.arc(x, y, dot * (1.3 + 1.3 * (1 - left)), 0, 7); pen.fill();
    }
    // During a burst every node is highlighted, which must not hide its status.
    const known = news && !doubt ? Math.sqrt(1 - news.age / KNOWN) : 0;
    pen.fillStyle = ink(news ? mix(fill, news.colour, known) : fill, up ? 1 : 0.75);
    pen.beginPath(); pen.arc(x, y, up ? dot : dot * 0.8, 0, 7); pen.fill();
    if (!up && state !== 'l' && share < 0.99) {
      pen.strokeStyle = ink(colours.ink, 1 - share); pen.lineWidth = Math.max(1.2, dot / 5); pen.stroke();
    }
    if (node === picked) {
      pen.strokeStyle = ink(colours.ink); pen.lineWidth = 1.6; pen.beginPath();
      pen.arc(x, y, dot + 5, 0, 7); pen.stroke();
    }
  });
}

// Draws a line for each recent hop, and returns the highlight of each receiver.
function ripples(hops, shown, speed) {
  const glow = new Map(), until = after(hops, shown);
  const kinds = { event: colours.c, suspected: colours.d, failed: colours.d, joined: colours.a, refuted: colours.a, started: colours.a };
  pen.lineWidth = Math.max(0.7, Math.min(1.6, dot / 4));
  // During a burst, draw only the latest hops and each node's last update.
  for (let nth = until - 1, lines = 0; nth >= 0 && until - nth < 20000 && glow.size < places.length; nth--) {
    const hop = hops[nth], age = (shown - hop.at) / speed, left = 1 - age / FADE;
    if (age >= KNOWN) break;
    const colour = kinds[hop.news];
    if (!colour || glow.has(hop.node)) continue;
    glow.set(hop.node, { colour, age });
    if (left <= 0 || hop.from === null || !places[hop.from] || !places[hop.node]) continue;
    if (++lines > MOST.lines) continue;
    const from = place(hop.from), to = place(hop.node);
    pen.strokeStyle = ink(colour, 0.65 * left * left); pen.beginPath();
    pen.moveTo(from.x, from.y); pen.lineTo(to.x, to.y); pen.stroke();
  }
  return glow;
}

window.onresize = matchMedia('(prefers-color-scheme: dark)').onchange = () => { box = null; };
