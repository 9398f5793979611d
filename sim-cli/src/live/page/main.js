'use strict';
const $ = id => document.getElementById(id);
const field = $('field'), pen = field.getContext('2d');

// The frames and hops received so far, in order.
let frames = [], hops = [], waves = [], deaths = new Map(), about = null;
// The displayed time in seconds, and whether playback is running.
let shown = 0, playing = true, speed = 1, asking = false, picked = null, epoch = 0;
// Milliseconds of playback to fetch per request.
let stride = 60;
let places = [], dot = 4, apart = 0, halves = null, colours = {};

// How many seconds a hop stays visible, and a node stays highlighted after an update.
const FADE = 0.9, KNOWN = 2.2;
const MOST = { frames: 20000, hops: 300000, lines: 150, halos: 300 };
const steps = {
  latency: [0.1, 0.5, 1, 5, 10, 20, 50, 100, 200, 400],
  nodes: [5, 10, 20, 50, 100, 200, 300, 500, 700, 1000],
  interval: [50, 100, 200, 300, 500, 1000, 2000],
};

async function request(what) {
  const asked = epoch;
  const reply = await fetch('/wish', {
    method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(what),
  });
  if (!reply.ok) return wrong(await reply.text());
  const body = await reply.json();
  if (body.wrong) wrong(body.wrong);
  if (body.about) showSettings(body.about);
  return asked === epoch ? body : {};
}

function wrong(text) {
  $('wrong').textContent = text;
  $('wrong').hidden = false;
  setTimeout(() => { $('wrong').hidden = true; }, 8000);
}

function showSettings(it) {
  about = it;
  $('scenario').textContent = it.scenario;
  $('command').textContent = it.command;
  const nearest = (list, value) => list.reduce((best, x, i) => Math.abs(x - value) < Math.abs(list[best] - value) ? i : best, 0);
  $('loss').value = Math.round(it.loss * 100);
  $('latency').value = nearest(steps.latency, it.latency);
  for (const slider of document.querySelectorAll('.sliders input')) label(slider);
}

function label(slider) {
  const value = +slider.value;
  const labels = {
    loss: `${value} %`, latency: `${steps.latency[value]} ms`, nodes: steps.nodes[value],
    interval: `${steps.interval[value]} ms`, fanout: value,
  };
  slider.previousElementSibling.textContent = labels[slider.id];
}

// Starts a new cluster, or restarts this one.
async function begin(what) {
  epoch += 1;
  frames = []; hops = []; waves = []; deaths.clear(); halves = null; shown = 0; playing = true;
  await request(what);
  arrange();
  if (picked !== null && picked >= about.nodes) pick(null);
}

// Fetches slightly ahead of playback.
async function fetchAhead() {
  const last = frames.length ? frames[frames.length - 1].at : 0;
  if (asking || !about || !playing || last - shown > 0.12 * speed) return;
  asking = true;
  try {
    // If responses are slower than playback, fetch more per request.
    const asked = performance.now();
    const body = await request({ run: Math.max(stride * speed, 1) });
    stride = Math.min(250, Math.max(60, 1.5 * (performance.now() - asked)));
    if (body && body.frame) take(body.frame);
  } catch { playing = false; wrong('serf-sim has ended.'); }
  asking = false;
}

function take(frame) {
  for (const hop of frame.hops) {
    hops.push(hop);
    follow(hop, frame.running);
  }
  frame.hops = null;
  frames.push(frame);
  // A page that is opened late starts at the world's current time.
  if (frames.length === 1) shown = frame.at;
  if (frames.length > MOST.frames) frames.splice(0, frames.length / 4 | 0);
  if (hops.length > MOST.hops) hops.splice(0, hops.length / 4 | 0);
}

// How many nodes know of an event or a failure.
function follow(hop, running) {
  if (hop.news === 'event' && hop.from === null) {
    waves.push({ news: 'event', about: hop.node, from: hop.at, all: running, reached: [], doubt: [] });
  } else if (hop.news === 'stopped') {
    deaths.set(hop.node, { news: 'failed', about: hop.node, from: hop.at, all: running, reached: [], doubt: [] });
    waves.push(deaths.get(hop.node));
  }
  if (hop.news === 'event') waves.findLast(it => it.news === 'event')?.reached.push(hop.at);
  if (hop.news === 'failed') deaths.get(hop.about)?.reached.push(hop.at);
  if (hop.news === 'suspected') deaths.get(hop.about)?.doubt.push(hop.at);
  if (waves.length > 500) waves.shift();
}

// The index of the first entry after the given time.
function after(list, at) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle].at <= at) low = middle + 1; else high = middle;
  }
  return low;
}

function arrange() {
  const scale = window.devicePixelRatio || 1, box = field.getBoundingClientRect();
  field.width = box.width * scale; field.height = box.height * scale;
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  const count = about ? about.nodes : 0;
  const radius = Math.min(box.width / 2 - 40, box.height / 2 - 74);
  dot = Math.max(2.6, Math.min(12, radius * 0.5 / Math.sqrt(count || 1)));
  places = Array.from({ length: count }, (_, node) => {
    const far = radius * Math.sqrt((node + 0.5) / count), turn = node * 2.399963;
    return { x: box.width / 2 + far * Math.cos(turn), y: box.height / 2 - 8 + far * Math.sin(turn), left: Math.cos(turn) < 0 };
  });
  const style = getComputedStyle(document.documentElement);
  for (const name of ['paper', 'ink', 'soft', 'a', 'c', 'd', 'faint', 'wrong', 'rule']) {
    colours[name] = parse(style.getPropertyValue(`--${name}`).trim());
  }
}

const parse = hex => [1, 3, 5].map(at => parseInt(hex.slice(at, at + 2), 16));
const ink = (colour, alpha = 1) => `rgba(${colour.map(Math.round).join(',')},${alpha})`;
const mix = (one, other, share) => one.map((value, i) => value + (other[i] - value) * share);
const place = node => {
  const at = places[node];
  return apart ? { x: at.x + (at.left ? -apart : apart), y: at.y } : at;
};

function draw(passed) {
  const box = field.getBoundingClientRect();
  pen.clearRect(0, 0, box.width, box.height);
  const frame = frames[Math.max(0, after(frames, shown + 1e-9) - 1)];
  if (!frame || places.length !== frame.states.length) return;
  const parted = halves && shown >= halves.from && shown < halves.to;
  apart += ((parted ? 20 : 0) - apart) * Math.min(1, passed * 6);
  if (apart < 0.05) apart = 0;
  if (apart) {
    pen.strokeStyle = ink(colours.soft, apart / 40); pen.setLineDash([4, 6]); pen.beginPath();
    pen.moveTo(box.width / 2, 40); pen.lineTo(box.width / 2, box.height - 90); pen.stroke(); pen.setLineDash([]);
  }
  const glow = ripples();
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
  $('clock').innerHTML = `${shown.toFixed(speed < 0.2 ? 3 : 2)}<small> s</small>`;
  $('running').textContent = frame.running;
  $('agreeing').textContent = `${Math.floor(frame.agreeing / Math.max(1, frame.running) * 100)} %`;
  const recent = frames.slice(Math.max(0, after(frames, shown) - 16), after(frames, shown) + 1);
  $('bytes').textContent = Math.round(recent.reduce((sum, it) => sum + it.bytes, 0) / Math.max(1, recent.length)).toLocaleString('en');
}

// Draws a line for each recent hop, and highlights its receiver.
function ripples() {
  const glow = new Map(), until = after(hops, shown);
  const kinds = { event: colours.c, suspected: colours.d, failed: colours.d, joined: colours.a, refuted: colours.a, started: colours.a };
  pen.lineWidth = Math.max(0.7, Math.min(1.6, dot / 4));
  // During a burst, draw only the latest hops and each node's last update.
  for (let nth = until - 1, lines = 0; nth >= 0 && until - nth < 20000 && glow.size < places.length; nth--) {
    const hop = hops[nth], age = (shown - hop.at) / speed, left = 1 - age / FADE;
    if (age >= KNOWN) break;
    const colour = kinds[hop.news];
    if (!colour) continue;
    if (glow.has(hop.node)) continue;
    glow.set(hop.node, { colour, age });
    if (left <= 0 || hop.from === null || !places[hop.from] || !places[hop.node]) continue;
    if (++lines > MOST.lines) continue;
    const from = place(hop.from), to = place(hop.node);
    pen.strokeStyle = ink(colour, 0.65 * left * left); pen.beginPath();
    pen.moveTo(from.x, from.y); pen.lineTo(to.x, to.y); pen.stroke();
  }
  return glow;
}

function drawSpread() {
  const wave = waves.findLast(it => it.from <= shown);
  if (!wave) {
    $('news').textContent = 'Propagation';
    $('spread').replaceChildren();
    $('spread-is').textContent = 'Send an event or crash a node to see the update spread.';
    return;
  }
  const seen = times => times.filter(at => at <= shown).map(at => at - wave.from);
  const reached = seen(wave.reached), doubt = seen(wave.doubt);
  const name = `node-${wave.about}`, event = wave.news === 'event';
  $('news').textContent = event ? `An event from ${name}` : `Failure of ${name}`;
  const last = reached.length ? reached[reached.length - 1] : 0;
  const wide = Math.max(event ? 0.01 : 5, last * 1.15, Math.min(shown - wave.from, event ? 0.02 : 30));
  const x = at => at / wide * 300, y = count => 70 - Math.min(1, count / Math.max(1, wave.all)) * 64;
  const curve = times => times.map((at, nth) => `H${x(at).toFixed(1)}V${y(nth + 1).toFixed(1)}`).join('');
  const end = Math.min(300, x(shown - wave.from)).toFixed(1);
  const colour = event ? '--c' : '--d';
  $('spread').innerHTML = `<line class="grid" x2="300" y1="6" y2="6"/><line class="axis" x2="300" y1="70" y2="70"/>
    <path class="doubt" d="M0 70${curve(doubt)}H${end}"/><path style="stroke:var(${colour})" d="M0 70${curve(reached)}H${end}"/>
    <text x="0" y="84">0</text><text x="300" y="84" text-anchor="end">${wide.toFixed(event ? 3 : 1)} s</text>`;
  const know = `${reached.length} of ${wave.all} ${event ? 'received it' : 'marked it as failed'}`;
  const suspicion = doubt.length ? `${Math.min(doubt.length, wave.all)} of ${wave.all} suspect it, the first since ${doubt[0].toFixed(2)} s` : 'Not detected yet.';
  $('spread-is').textContent = reached.length ? `${know}, the last after ${last.toFixed(event ? 3 : 2)} s` : suspicion;
}

function pick(node) {
  picked = node;
  $('story').hidden = node === null;
  if (node !== null) { $('who').textContent = `node-${node}`; $('lines').replaceChildren(); tellStory(); }
}

async function tellStory() {
  if (picked === null) return;
  const body = await request({ story: picked });
  if (!body || !body.story) return;
  const lines = body.story.slice(-200).reverse().map(([at, text]) => {
    const line = document.createElement('li'), time = document.createElement('span');
    time.textContent = `${at.toFixed(2)} s`;
    line.append(time, text);
    return line;
  });
  if (!lines.length) lines.push(Object.assign(document.createElement('li'), { textContent: 'No activity yet.' }));
  $('lines').replaceChildren(...lines);
}

const latest = () => frames[frames.length - 1];
const nodesWhere = is => latest() ? [...latest().states].flatMap((state, node) => is(state) ? [node] : []) : [];
const any = (list, count) => list.map(node => [Math.random(), node]).sort((a, b) => a[0] - b[0]).slice(0, count).map(it => it[1]);

// Commands apply at the world's current time, even after a rewind.
async function act(what) {
  // An event spreads in milliseconds, and a failure in seconds.
  const power = +$('speed').value;
  pace(what.event !== undefined ? Math.min(power, -6) : Math.max(power, 0));
  while (asking) await new Promise(done => setTimeout(done, 5));
  if (latest()) shown = Math.max(shown, latest().at - 0.12 * speed);
  playing = true;
  await request(what);
  setTimeout(tellStory, 300);
}

$('event').onclick = () => { const [node] = any(nodesWhere(it => it === 'r'), 1); if (node !== undefined) act({ event: node }); };
$('crash').onclick = () => act({ crash: any(nodesWhere(it => it === 'r'), 1) });
$('crash-some').onclick = () => act({ crash: any(nodesWhere(it => it === 'r'), Math.ceil(about.nodes / 10)) });
$('start').onclick = () => act({ start: nodesWhere(it => it === 'd' || it === 'l') });
$('cut').onclick = () => {
  halves = { from: latest()?.at ?? 0, to: Infinity };
  act({ cut: places.flatMap((it, node) => it.left ? [node] : []) });
};
$('heal').onclick = () => { if (halves) halves.to = latest()?.at ?? 0; act({ heal: null }); };
$('this-event').onclick = () => act({ event: picked });
$('this-crash').onclick = () => act({ crash: [picked] });
$('this-cut').onclick = () => act({ cut: [picked] });
$('begin').onclick = () => begin({ begin: [steps.nodes[$('nodes').value], steps.interval[$('interval').value], +$('fanout').value] });
$('again').onclick = () => begin({ again: null });
$('copy').onclick = () => navigator.clipboard.writeText($('command').textContent);
for (const slider of document.querySelectorAll('.sliders input')) slider.oninput = () => label(slider);
$('loss').onchange = () => act({ network: [null, $('loss').value / 100] });
$('latency').onchange = () => act({ network: [steps.latency[$('latency').value], null] });
$('play').onclick = () => { playing = !playing; };
$('seek').oninput = () => {
  playing = false;
  if (frames.length) shown = frames[0].at + $('seek').value * (latest().at - frames[0].at);
};
const pace = power => { $('speed').value = power; speed = 2 ** power; };
$('speed').oninput = () => pace(+$('speed').value);
field.onclick = event => {
  const box = field.getBoundingClientRect(), x = event.clientX - box.left, y = event.clientY - box.top;
  const near = places.map((_, node) => { const at = place(node); return [Math.hypot(at.x - x, at.y - y), node]; });
  const [far, node] = near.sort((a, b) => a[0] - b[0])[0] ?? [Infinity];
  pick(far < Math.max(dot + 6, 12) ? node : null);
};
document.onkeydown = event => {
  if (event.key === ' ' && event.target === document.body) { playing = !playing; event.preventDefault(); }
};
window.onresize = arrange;
matchMedia('(prefers-color-scheme: dark)').onchange = arrange;

// The command includes the elapsed time, so it changes during playback.
setInterval(async () => {
  if (!playing || !about) return;
  const reply = await fetch('/wish', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{"about":null}' });
  if (reply.ok) $('command').textContent = (await reply.json()).about.command;
}, 2000);

let before = performance.now(), drawn = 0;
function tick(now) {
  const passed = Math.min(0.1, (now - before) / 1000);
  before = now;
  if (playing && frames.length) shown = Math.min(shown + passed * speed, latest().at);
  fetchAhead();
  draw(passed);
  if (now - drawn > 100) {
    drawn = now;
    drawSpread();
    $('play').textContent = playing ? '❚❚' : '▶';
    $('play').ariaLabel = playing ? 'Pause' : 'Play';
    $('speed-is').textContent = speed >= 1 ? `${speed}×` : `1/${1 / speed}×`;
    if (playing && frames.length) $('seek').value = (shown - frames[0].at) / Math.max(1e-9, latest().at - frames[0].at);
    $('start').disabled = !nodesWhere(it => it === 'd' || it === 'l').length;
  }
  requestAnimationFrame(tick);
}

(async () => {
  await request({ about: null });
  $('nodes').value = steps.nodes.findLastIndex(it => it <= about.nodes);
  $('interval').value = steps.interval.findLastIndex(it => it <= about.interval);
  $('fanout').value = about.fanout;
  for (const slider of document.querySelectorAll('.sliders input')) label(slider);
  arrange();
  requestAnimationFrame(tick);
})();
