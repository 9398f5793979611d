// Shows the numbers of a run: its counts, convergence times and traffic.

const $ = id => document.getElementById(id);

// The size of a chart's plot.
const WIDTH = 300, BOTTOM = 50, HEIGHT = 44;

const duration = seconds => seconds < 1 ? `${(seconds * 1000).toFixed(seconds < 0.01 ? 1 : 0)}\u00a0ms` : `${seconds.toFixed(2)}\u00a0s`;
const whole = number => Math.round(number).toLocaleString('en');

// Replaces the items of a list. Each has a time or a duration, and a text.
export function fill(list, items) {
  list.replaceChildren(...items.map(([time, text]) => {
    const item = document.createElement('li');
    item.append(Object.assign(document.createElement('span'), { textContent: time }), text);
    return item;
  }));
}

export function draw(timeline, shown) {
  const frame = timeline.frameAt(shown);
  $('running').textContent = frame?.running ?? '';
  $('agreeing').textContent = frame ? `${Math.floor(frame.agreeing / Math.max(1, frame.running) * 100)} %` : '';
  $('bytes').textContent = whole(timeline.traffic(shown, 1));
  drawWave(timeline.waves.findLast(it => it.from <= shown), shown);
  drawTraffic(timeline, shown);
  const results = timeline.results.filter(it => it.at <= shown).slice(-4).reverse();
  fill($('results'), results.map(it => [duration(it.at - it.from), `${it.what} at ${it.from.toFixed(1)} s`]));
  $('convergence').hidden = !results.length;
}

function drawWave(wave, shown) {
  $('spread').toggleAttribute('hidden', !wave);
  if (!wave) {
    $('news').textContent = 'Propagation';
    $('spread-is').textContent = 'Send an event or crash a node to see the update spread.';
    return;
  }
  const seen = times => times.filter(at => at <= shown).map(at => at - wave.from);
  const reached = seen(wave.reached), doubt = seen(wave.doubt);
  const event = wave.news === 'event', last = reached.at(-1) ?? 0;
  $('news').textContent = `${event ? 'An event from' : 'Failure of'} ${wave.name}`;
  const wide = Math.max(event ? 0.01 : 5, last * 1.15, Math.min(shown - wave.from, event ? 0.02 : 10));
  const x = at => Math.min(1, at / wide) * WIDTH;
  const y = count => BOTTOM - Math.min(1, count / Math.max(1, wave.all)) * HEIGHT;
  const curve = times => times.map((at, nth) => `H${x(at).toFixed(1)}V${y(nth + 1).toFixed(1)}`).join('');
  for (const [id, times] of [['doubt', doubt], ['reached', reached]]) {
    $(id).setAttribute('d', `M0 ${BOTTOM}${curve(times)}H${x(shown - wave.from).toFixed(1)}`);
  }
  $('reached').setAttribute('class', wave.news);
  $('spread-end').textContent = duration(wide);
  const share = times => `${Math.min(times.length, wave.all)} of ${wave.all}`;
  let text = 'Not detected yet.';
  if (doubt.length) text = `${share(doubt)} suspect it, the first since ${duration(doubt[0])}`;
  if (reached.length) text = `${share(reached)} ${event ? 'received it' : 'marked it as failed'}, the last after ${duration(last)}`;
  $('spread-is').textContent = text;
}

// Draws each second of the last minute.
function drawTraffic(timeline, shown) {
  const end = Math.floor(shown), count = Math.min(60, end);
  const rates = Array.from({ length: count }, (_, nth) => timeline.traffic(end - count + nth + 1, 1));
  const peak = Math.max(0, ...rates), y = rate => BOTTOM - rate / (peak || 1) * HEIGHT;
  const steps = rates.map(rate => `V${y(rate).toFixed(1)}h${WIDTH / 60}`).join('');
  $('rates').setAttribute('d', `M${WIDTH - count * WIDTH / 60} ${BOTTOM}${steps}V${BOTTOM}z`);
  $('peak').textContent = `peak ${whole(peak)} bytes/s per node`;
}
