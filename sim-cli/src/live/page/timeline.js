// What has happened in a run. Times are in simulated seconds.

const MOST = { frames: 20000, hops: 300000, waves: 200, results: 200 };

// The simulator performs an action within this time.
const SOON = 0.01;

// Returns the index of the first entry after the given time.
export function after(list, at) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle].at <= at) low = middle + 1; else high = middle;
  }
  return low;
}

function trim(list, most) {
  if (list.length > most) list.splice(0, list.length >> 2);
}

function describe({ kind, value }, names) {
  const nodes = value?.length === 1 ? names[value[0]] : `${value?.length} nodes`;
  const texts = { crash: `Crash of ${nodes}`, start: `Restart of ${nodes}`, cut: `Partition of ${nodes}`, heal: 'Healing' };
  return texts[kind];
}

export class Timeline {
  frames = [];
  hops = [];
  // How each event and the latest crash spread.
  waves = [];
  // How long it took until an event had reached all nodes, or all views were correct again.
  results = [];
  // When the two halves of the cluster were cut apart, or joined again.
  splits = [];

  // The change that some views do not reflect yet, and the time of the last membership update.
  #unsettled = null;
  #updated = 0;
  // The crashes that some node has yet to detect. Each is timed by itself, whatever happens meanwhile.
  #crashes = [];

  constructor(names = []) {
    this.names = names;
  }

  get latest() {
    return this.frames.at(-1);
  }

  frameAt(time) {
    return this.frames[Math.max(0, after(this.frames, time + 1e-9) - 1)];
  }

  add({ hops, actions, ...frame }) {
    for (const hop of hops) {
      this.hops.push(hop);
      this.#follow(hop, frame);
    }
    this.#settle(frame);
    this.#detect(frame);
    for (const [at, action] of actions) {
      const what = describe(action, this.names);
      if (what && action.kind !== 'crash') this.#unsettled = { what, from: at };
      const half = Math.floor(frame.states.length / 2);
      const isHalf = action.kind === 'cut' && action.value.length === half && action.value.at(-1) === half - 1;
      if (isHalf || action.kind === 'heal') this.splits.push({ at, apart: isHalf });
    }
    frame.lasts = frame.at - (this.latest?.at ?? 0);
    frame.doubters = Uint16Array.from(frame.doubters);
    this.frames.push(frame);
    for (const list of ['frames', 'hops', 'waves', 'results']) trim(this[list], MOST[list]);
  }

  // Returns the bytes per second and node, on average over the seconds before a time.
  traffic(time, seconds) {
    const frames = this.frames.slice(after(this.frames, time - seconds), after(this.frames, time));
    const lasts = frames.reduce((sum, it) => sum + it.lasts, 0);
    if (!lasts) return this.frames[after(this.frames, time)]?.bytes ?? 0;
    return frames.reduce((sum, it) => sum + it.bytes * it.lasts, 0) / lasts;
  }

  #follow(hop, frame) {
    const begin = news => this.waves.push({
      news, about: hop.node, name: this.names[hop.node], from: hop.at, all: frame.running, reached: [], doubt: [], holders: new Set(),
    });
    if (hop.news === 'event') {
      if (hop.from === null) begin('event');
      // A hop does not name its event. It is the latest one that the sender has and the receiver lacks.
      const passes = it => !it.holders.has(hop.node) && (hop.from === null || it.holders.has(hop.from));
      const wave = this.waves.findLast(it => it.news === 'event' && passes(it));
      if (!wave) return;
      wave.holders.add(hop.node);
      if (wave.reached.push(hop.at) === wave.all) {
        this.results.push({ what: `Event from ${wave.name}`, from: wave.from, at: hop.at });
      }
      return;
    }
    this.#updated = hop.news === 'suspected' ? this.#updated : hop.at;
    if (hop.news === 'stopped') {
      // The simulator reports in full only how the latest crash spreads.
      if (this.waves.at(-1)?.news === 'failed' && this.waves.at(-1).from === hop.at) this.waves.pop();
      begin('failed');
      if (this.#crashes.at(-1)?.from !== hop.at) this.#crashes.push({ nodes: new Set(), from: hop.at });
      this.#crashes.at(-1).nodes.add(hop.node);
      // The time until all views are correct would now measure two faults.
      this.#unsettled = { what: null, from: hop.at };
    } else if (hop.news === 'started') {
      // Later failures of this node are not those of its crash.
      for (const wave of this.waves) wave.isOver ||= wave.about === hop.node;
      this.#crashes = this.#crashes.filter(crash => !crash.nodes.has(hop.node));
    } else if (hop.news === 'failed' || hop.news === 'suspected') {
      const wave = this.waves.findLast(it => it.news === 'failed');
      if (wave?.about === hop.about && !wave.isOver && !wave.holders.has(hop.node)) {
        (hop.news === 'failed' ? wave.reached : wave.doubt).push(hop.at);
        if (hop.news === 'failed') wave.holders.add(hop.node);
      }
      const crash = this.#crashes.find(({ nodes }) => nodes.has(hop.about));
      if (crash && hop.news === 'failed') crash.at = hop.at;
    }
  }

  #detect(frame) {
    this.#crashes = this.#crashes.filter(({ nodes, from, at }) => {
      const value = [...nodes];
      const isKnown = frame.agreeing === frame.running || value.every(node => frame.doubters[node] >= frame.running);
      if (!isKnown || at === undefined) return true;
      this.results.push({ what: describe({ kind: 'crash', value }, this.names), from, at });
      for (const wave of this.waves) wave.isOver ||= nodes.has(wave.about);
      return false;
    });
  }

  #settle(frame) {
    if (frame.agreeing < frame.running) {
      const from = this.latest?.at ?? 0;
      this.#unsettled ??= { what: 'Wrong views', from };
    } else if (this.#unsettled && frame.at >= this.#unsettled.from + SOON) {
      // Views that became correct without an update have nothing to measure.
      if (this.#unsettled.what && this.#updated > this.#unsettled.from) this.results.push({ ...this.#unsettled, at: this.#updated });
      this.#unsettled = null;
    }
  }
}
