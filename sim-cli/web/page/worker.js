// Runs one cluster off the page's thread. The first message is the module; each later one gets a reply.
import { instantiate } from './simulator.js';

let simulator = null;

onmessage = async ({ data }) => {
  if (!simulator) {
    simulator = instantiate(data);
    return;
  }
  try {
    postMessage((await simulator)('execute', data));
  } catch (error) {
    const wrong = `the simulator has stopped, possibly for lack of memory (${error.message})`;
    postMessage({ wrong });
  }
};
