// Prints the traces of random scenarios from the WebAssembly build: `node traces.mjs SITE SEED...`.
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';

const [site, ...seeds] = process.argv.slice(2);
const { instantiate } = await import(pathToFileURL(`${site}/simulator.js`));
const call = await instantiate(await WebAssembly.compile(readFileSync(`${site}/serf-sim.wasm`)));
for (const seed of seeds) console.log(seed, call('trace', Number(seed)));
