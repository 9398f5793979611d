// Prints the traces of random scenarios from the WebAssembly build: `node traces.mjs SITE SEED...`.
import { readFileSync } from 'node:fs';

const [site, ...seeds] = process.argv.slice(2);
// Older versions of Node take a file whose name ends in .js for CommonJS.
const source = readFileSync(`${site}/simulator.js`, 'base64');
const { instantiate } = await import(`data:text/javascript;base64,${source}`);
const call = await instantiate(await WebAssembly.compile(readFileSync(`${site}/serf-sim.wasm`)));
for (const seed of seeds) console.log(seed, call('trace', Number(seed)));
