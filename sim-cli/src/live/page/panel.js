// The settings of the cluster, and the ways to repeat its run.

const $ = id => document.getElementById(id);

// The positions of each slider, and its unit.
const sliders = {
  loss: { steps: [0, 1, 2, 5, 10, 15, 20, 30, 40, 50], unit: ' %' },
  latency: { steps: [0.1, 0.5, 1, 5, 10, 20, 50, 100, 200, 400], unit: ' ms' },
  nodes: { steps: [5, 10, 20, 50, 100, 200, 300, 500, 700, 1000], unit: '' },
  interval: { steps: [50, 100, 200, 300, 500, 1000, 2000], unit: ' ms' },
  fanout: { steps: [1, 2, 3, 4, 5, 6, 7, 8], unit: '' },
};

// A value from a scenario or a link may lie between two positions.
const values = {};

export const value = id => values[id];

function set(id, number) {
  const { steps, unit } = sliders[id];
  values[id] = number;
  $(id).value = Math.max(0, steps.findLastIndex(it => it <= number));
  $(id).previousElementSibling.textContent = `${+number.toFixed(3)}${unit}`;
}

for (const [id, { steps }] of Object.entries(sliders)) {
  $(id).max = steps.length - 1;
  $(id).oninput = () => set(id, steps[$(id).value]);
}

export function showCluster(about) {
  $('title').textContent = about.scenario;
  $('description').textContent = about.description;
  $('scenario').replaceChildren(...about.scenarios.map(name => new Option(name)));
  $('scenario').value = about.scenario;
  $('seed').value = about.seed;
  for (const id of ['nodes', 'interval', 'fanout']) set(id, about[id]);
  showNetwork(about);
}

export function showNetwork(about) {
  set('loss', about.loss * 100);
  set('latency', about.latency);
}

export function showRepeat(about) {
  const texts = { reached: `${about.at} s`, trace: about.trace, repeat: about.repeat, command: about.command };
  for (const [id, text] of Object.entries(texts)) {
    // Replacing the text would end a selection.
    if ($(`run-${id}`).textContent !== text) $(`run-${id}`).textContent = text;
  }
}

// Returns the link to a new cluster with the chosen settings.
export function chosen(about) {
  const link = new URLSearchParams({ scenario: $('scenario').value, seed: $('seed').value.trim(), nodes: values.nodes });
  const earlier = new URLSearchParams(about.link);
  for (const id of ['interval', 'fanout']) {
    if (values[id] !== about[id] || earlier.has(id)) link.set(id, values[id]);
  }
  // The network stays as the visitor has set it.
  for (const kind of ['latency', 'loss']) {
    const last = earlier.getAll('do').findLast(it => it.includes(`:${kind}:`));
    if (last) link.append('do', last.replace(/^[^:]*/, '0'));
  }
  return link.toString();
}

// Shows an error until it is dismissed. Its text may come from a stranger's link.
export function showWrong(text) {
  $('wrong').hidden = !text;
  $('wrong-is').textContent = text ?? '';
}

$('dismiss').onclick = () => showWrong(null);

export async function copy(button, text) {
  try {
    await navigator.clipboard.writeText(text);
    button.classList.add('copied');
    setTimeout(() => button.classList.remove('copied'), 1500);
  } catch {
    showWrong('this browser does not let the page copy; select the text or the address instead');
  }
}
