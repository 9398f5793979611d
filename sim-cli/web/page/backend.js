// Sends the page's commands to the simulator in this browser.

const compiled = fetch('serf-sim.wasm').then(async response => {
  if (!response.ok) throw new Error(`status ${response.status}`);
  return WebAssembly.compile(await response.arrayBuffer());
});

// Each cluster has its own worker, so that a new one need not wait for a busy one, and frees its memory.
class Cluster {
  #worker = new Worker('worker.js', { type: 'module' });
  #waiting = [];

  constructor(module) {
    this.#worker.onmessage = ({ data }) => this.#waiting.shift()(data);
    this.#worker.onerror = () => this.end({ wrong: 'cannot start worker.js' });
    this.#worker.postMessage(module);
  }

  send(command) {
    this.#worker.postMessage(command);
    return new Promise(resolve => this.#waiting.push(resolve));
  }

  // Gives this reply to the commands in flight.
  end(reply = {}) {
    this.#worker.terminate();
    for (const resolve of this.#waiting.splice(0)) resolve(reply);
  }
}

let running = null, starting = null;

export async function send(command) {
  if (running && command.open === undefined) return running.send(command);
  let module;
  try {
    module = await compiled;
  } catch (error) {
    return { wrong: `cannot load serf-sim.wasm: ${error.message}` };
  }
  starting?.end();
  const cluster = starting = new Cluster(module);
  const reply = await cluster.send({ open: command.open ?? '' });
  if (starting === cluster) starting = null;
  if (reply.about) {
    running?.end();
    running = cluster;
  } else {
    cluster.end();
  }
  return reply;
}
