// Calls the WebAssembly module that src/lib.rs defines. It runs in a Web Worker and in Node.

/**
 * Instantiates the module. After the returned function has thrown, the instance is unusable.
 * @param {WebAssembly.Module} module
 * @param {(progress: {done: number, total: number}) => void} onProgress
 * @returns {Promise<(request: string) => string>} A function from a request to its response, both JSON.
 */
export async function instantiate(module, onProgress) {
  let input = new Uint8Array();
  let output = "";
  let panic = "";

  /** @type {(address: number, length: number) => Uint8Array} Addresses arrive as signed integers. */
  const bytes = (address, length) => new Uint8Array(memory.buffer, address >>> 0, length >>> 0);
  /** @type {(address: number, length: number) => string} */
  const text = (address, length) => new TextDecoder().decode(bytes(address, length));

  const imports = unusedImports(module);
  imports.host = {
    /** @type {(address: number) => void} */
    read_request: (address) => bytes(address, input.length).set(input),
    /** @type {(address: number, length: number) => void} */
    write_response: (address, length) => void (output = text(address, length)),
    /** @type {(address: number, length: number) => void} */
    write_panic: (address, length) => void (panic = text(address, length)),
    /** @type {(done: number, total: number) => void} */
    progress: (done, total) => onProgress({ done, total }),
  };
  const { exports } = await WebAssembly.instantiate(module, imports);
  const memory = /** @type {WebAssembly.Memory} */ (exports.memory);
  const respond = /** @type {(length: number) => void} */ (exports.respond);

  return (request) => {
    input = new TextEncoder().encode(request);
    try {
      respond(input.length);
    } catch (cause) {
      const reason = panic || `the simulator stopped, probably for lack of memory (${cause})`;
      throw new Error(`${reason}\nDownload the scenario and run it with \`splitbrain run\`.`, { cause });
    }
    return output;
  };
}

/**
 * Returns a stub for every import. `plotters` links `wasm-bindgen` to measure text, which our charts never do.
 * @param {WebAssembly.Module} module
 */
function unusedImports(module) {
  /** @type {WebAssembly.Imports} */
  const imports = {};
  for (const { module: namespace, name } of WebAssembly.Module.imports(module)) {
    (imports[namespace] ??= {})[name] = () => {
      throw new Error(`unexpected call of ${namespace}.${name}`);
    };
  }
  return imports;
}
