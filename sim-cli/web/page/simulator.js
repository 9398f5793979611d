// Calls the WebAssembly module. `src/lib.rs` is the other side.

// Returns a function that passes a value to an exported function, and returns its reply.
export async function instantiate(module) {
  const { exports } = await WebAssembly.instantiate(module, {});
  const buffer = length => {
    // The call may grow the memory, and addresses above 2 GiB arrive as negative numbers.
    const address = exports.buffer(length) >>> 0;
    return new Uint8Array(exports.memory.buffer, address, length);
  };
  return (name, value) => {
    const request = new TextEncoder().encode(JSON.stringify(value));
    buffer(request.length).set(request);
    return JSON.parse(new TextDecoder().decode(buffer(exports[name]())));
  };
}
