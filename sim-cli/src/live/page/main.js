// Plays a run, and passes the visitor's actions to the simulator.
import { send } from './backend.js';
import * as charts from './charts.js';
import * as field from './field.js';
import * as panel from './panel.js';
import { Timeline } from './timeline.js';

const $ = id => document.getElementById(id);

// How far the simulation runs ahead of playback, in real seconds.
const AHEAD = 0.12;

// After a burst of work has held playback up, it runs at double speed for up to this many real seconds.
const CATCH_UP = 3;

// A link is repeated in about this many steps, because each costs a round trip.
const REPEAT_STEPS = 150;

// Longer addresses are cut, so that the simulator gets to refuse them.
const MAX_ADDRESS = 30001;

// The displayed time in seconds, the speed of playback, and the selected node.
const view = { shown: 0, speed: 1, picked: null };
let timeline = new Timeline(), about = null, playing = false;
// Counts the clusters, so that a late reply about an earlier one is ignored.
let epoch = 0, starting = false;
// The end of the link that is being repeated.
let until = null;
// Whether the address belongs to this run. A link that was refused stays for the visitor to correct.
let ownsAddress = true;
let fetching = false;
// Milliseconds of playback to fetch per request.
let stride = 60;
// The real seconds that playback has lost.
let behind = 0;

async function request(command) {
  const asked = epoch, reply = await send(command);
  if (asked !== epoch) return {};
  if (reply.wrong) panel.showWrong(reply.wrong);
  if (reply.about) {
    about = reply.about;
    panel.showRepeat(about);
    if (ownsAddress && location.hash !== `#${about.link}`) history.replaceState(null, '', `#${about.link}`);
  }
  return reply;
}

const refresh = () => about && !starting && request({ about: null });

// Starts the cluster of a link. Without one, shows the cluster that the simulator already has.
async function open(link) {
  const asked = epoch += 1;
  starting = true;
  ownsAddress = false;
  panel.showWrong(null);
  const opened = await request(link === null ? { about: null } : { open: link });
  if (asked !== epoch) return;
  if (!opened.about && !about) await request({ about: null });
  if (asked !== epoch) return;
  starting = false;
  if (!about) return;
  if (opened.about || !timeline.latest) {
    timeline = new Timeline(about.names);
    view.shown = about.at;
    panel.showCluster(about);
    pick(null);
  }
  until = about.until;
  ownsAddress = Boolean(opened.about);
  playing = ownsAddress && until === null;
  await fetchFrame(0);
  // A link runs as fast as it can, and pauses at its end.
  while (asked === epoch && until !== null && await fetchFrame(Math.max(250, until * 1000 / REPEAT_STEPS)));
  if (asked === epoch && (await refresh())?.about) panel.showNetwork(about);
}

function openAddress() {
  return open(location.hash.length > 1 ? location.hash.slice(1, 1 + MAX_ADDRESS) : null);
}

// Advances the simulation. Returns false if it cannot go on.
async function fetchFrame(millis) {
  const asked = epoch, { frame } = await request({ run: millis });
  if (asked !== epoch) return false;
  if (!frame) {
    playing = false;
    until = null;
    return false;
  }
  timeline.add(frame);
  if (until !== null) view.shown = frame.at;
  if (frame.at >= until) until = null;
  if (frame.differs) {
    ownsAddress = false;
    panel.showWrong(frame.differs);
  }
  return true;
}

async function fetchAhead() {
  if (fetching || starting || !playing || until !== null) return;
  if (!timeline.latest || timeline.latest.at - view.shown > AHEAD * view.speed) return;
  fetching = true;
  const asked = performance.now();
  await fetchFrame(Math.max((stride + Math.min(behind, 0.25) * 1000) * view.speed, 1));
  // If responses are slower than playback, fetch more per request.
  stride = Math.min(250, Math.max(60, 1.5 * (performance.now() - asked)));
  fetching = false;
}

function play(on) {
  playing = on;
  ownsAddress ||= on;
  refresh();
}

function pace(power) {
  $('speed').value = power;
  view.speed = 2 ** power;
  behind = 0;
}

// Actions apply at the simulation's current time, even after a rewind.
async function act(command) {
  if (starting || !timeline.latest) return;
  // An event spreads in milliseconds, and a failure in seconds.
  const power = +$('speed').value;
  pace(command.event !== undefined ? Math.min(power, -6) : Math.max(power, 0));
  panel.showWrong(null);
  ownsAddress = true;
  const { about } = await request(command);
  if (!about) return;
  until = about.until;
  view.shown = Math.max(view.shown, about.at - AHEAD * view.speed);
  playing = true;
  panel.showNetwork(about);
}

function pick(node) {
  view.picked = node;
  $('story').hidden = node === null;
  $('who').textContent = timeline.names[node] ?? '';
  $('lines').replaceChildren();
  tellStory();
}

async function tellStory() {
  if (view.picked === null || starting) return;
  const { story } = await request({ story: view.picked });
  if (!story) return;
  const lines = story.slice(-200).reverse().map(([at, text]) => [`${at.toFixed(2)} s`, text]);
  charts.fill($('lines'), lines.length ? lines : [['', 'No activity yet.']]);
}

// Returns the nodes whose state is one of these letters.
const nodesIn = states => [...timeline.latest?.states ?? ''].flatMap((state, node) => states.includes(state) ? [node] : []);

function anyRunning(count) {
  const drawn = nodesIn('r').map(node => ({ node, order: Math.random() }));
  return drawn.sort((one, other) => one.order - other.order).slice(0, count).map(it => it.node);
}

$('event').onclick = () => anyRunning(1).forEach(node => act({ event: node }));
$('crash').onclick = () => act({ crash: anyRunning(1) });
$('crash-some').onclick = () => act({ crash: anyRunning(Math.ceil(about.nodes / 10)) });
$('start').onclick = () => act({ start: nodesIn('dl') });
$('cut').onclick = () => act({ cut: [...Array(Math.floor(about.nodes / 2)).keys()] });
$('heal').onclick = () => act({ heal: null });
$('this-event').onclick = () => act({ event: view.picked });
$('this-crash').onclick = () => act({ crash: [view.picked] });
$('this-cut').onclick = () => act({ cut: [view.picked] });
$('loss').onchange = () => act({ network: [null, panel.value('loss') / 100] });
$('latency').onchange = () => act({ network: [panel.value('latency'), null] });
$('scenario').onchange = () => open(new URLSearchParams({ scenario: $('scenario').value }).toString());
$('begin').onclick = () => open(panel.chosen(about));
$('again').onclick = () => open(about.link.replace(/&until=[^&]*(&trace=[^&]*)?/, ''));
$('copy-link').onclick = async () => {
  await refresh();
  panel.copy($('copy-link'), new URL(`#${about.link}`, location.href).href);
};
$('copy-command').onclick = async () => {
  await refresh();
  panel.copy($('copy-command'), about.repeat);
};
$('play').onclick = () => play(!playing);
$('speed').oninput = () => pace(+$('speed').value);
$('seek').oninput = () => {
  if (playing) play(false);
  const first = timeline.frames[0]?.at;
  if (timeline.latest) view.shown = first + $('seek').value * (timeline.latest.at - first);
};
$('field').onclick = event => pick(field.nodeAt(event));
document.onkeydown = event => {
  if (event.key !== ' ' || event.target !== document.body) return;
  play(!playing);
  event.preventDefault();
};
window.onhashchange = openAddress;

// The address and the commands include the elapsed time, so they change during playback.
setInterval(() => {
  if (!playing || document.hidden) return;
  refresh();
  tellStory();
}, 1000);

function status() {
  if (starting) return 'Starting the nodes…';
  if (until !== null) return `Repeating the link: ${Math.floor(view.shown / (until || 1) * 100)} %`;
  return '';
}

function drawControls() {
  const { shown, speed } = view, { frames, latest } = timeline;
  $('status').textContent = status();
  $('play').textContent = playing ? '❚❚' : '▶';
  $('play').ariaLabel = playing ? 'Pause' : 'Play';
  $('speed-is').textContent = speed >= 1 ? `${speed}×` : `1/${1 / speed}×`;
  if (latest) $('seek').value = latest.at > frames[0].at ? (shown - frames[0].at) / (latest.at - frames[0].at) : 1;
  $('start').disabled = !nodesIn('dl').length;
}

function advance(passed) {
  const due = Math.min(behind + passed, CATCH_UP);
  const shown = Math.min(view.shown + Math.min(due, 2 * passed) * view.speed, timeline.latest.at);
  behind = Math.max(0, due - (shown - view.shown) / view.speed);
  view.shown = shown;
}

let before = performance.now(), drawn = 0;
function tick(now) {
  const passed = Math.max(0, Math.min(0.25, (now - before) / 1000));
  before = now;
  if (playing && timeline.latest) advance(passed);
  fetchAhead();
  const isDue = now - drawn > 100;
  // Only playback needs every frame.
  if (playing || isDue) field.draw(timeline, view, playing ? passed : 0.1);
  $('clock').textContent = view.shown.toFixed(view.speed < 0.2 ? 3 : 2);
  if (isDue) {
    drawn = now;
    charts.draw(timeline, view.shown);
    drawControls();
  }
  requestAnimationFrame(tick);
}

requestAnimationFrame(tick);
openAddress();
