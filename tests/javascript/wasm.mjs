// Compares the playground's WebAssembly module with the native program, and measures it.
//
//   node tests/javascript/wasm.mjs PROGRAM SITE/play
//
//   each shipped scenario ─┬─▶ the module       ─┬─▶ the same response, with its hash
//                          └─▶ `PROGRAM play`   ─┘
//
// Different responses and a module that is too large fail. The times depend on the machine's load,
// so they are only printed. PROGRAM should be a release build.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { gzipSync } from "node:zlib";

const GZIPPED_BYTES_MAX = 4_500_000;
const SLOWDOWN_MAX = 3;
/** Charts are slow, so they are compared for one scenario in this many. */
const CHARTS_INTERVAL = 10;

const [program, site] = process.argv.slice(2);
assert(program && site, "usage: wasm.mjs PROGRAM SITE/play");

const read = (name) => readFileSync(`${site}/${name}`);
const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1];
const sum = (values) => values.reduce((a, b) => a + b, 0);

async function timed(backend, request) {
  const start = performance.now();
  const response = await backend(JSON.stringify(request));
  return { response, milliseconds: performance.now() - start };
}

async function compare(url) {
  // Node takes a `.js` file outside a package for CommonJS, but not a data URL.
  const { instantiate } = await import(`data:text/javascript;base64,${read("module.js").toString("base64")}`);
  const wasm = await instantiate(await WebAssembly.compile(read("splitbrain.wasm")), () => {});
  const native = async (body) => {
    const lines = await (await fetch(`${url}api`, { method: "POST", body })).text();
    return lines.trimEnd().split("\n").at(-1);
  };
  const both = async (request, what) => {
    const [ours, theirs] = [await timed(wasm, request), await timed(native, request)];
    const response = JSON.parse(ours.response);
    assert.equal(response.error, undefined, what);
    assert.equal(response.run?.hash, JSON.parse(theirs.response).run?.hash, `${what}: the hashes differ`);
    assert(ours.response === theirs.response, `${what}: the responses differ`);
    return { response, wasm: ours.milliseconds, native: theirs.milliseconds };
  };

  for (const name of ["index.html", "report/viewer.js", "report/page.css", "report/parts.css"]) {
    assert(read(name).toString() === (await (await fetch(url + name)).text()), `${name} differs`);
  }
  const names = (await both({ type: "list" }, "list")).response.scenarios.map(({ name }) => name);
  assert.deepEqual(read("scenarios.txt").toString().trimEnd().split("\n").sort(), [...names].sort());

  const times = [];
  for (const name of names) {
    const opened = await both({ type: "open", name }, name);
    const run = await both({ type: "run", text: opened.response.text, seed: "1" }, name);
    assert.match(run.response.run.hash, /^[0-9a-f]{32}$/, name);
    // Opening does next to nothing, so its time is the cost of HTTP.
    times.push({ wasm: run.wasm, native: run.native, overhead: opened.native });
    if (times.length % CHARTS_INTERVAL === 0) {
      await both({ type: "run", text: opened.response.text, charts: true }, `the charts of ${name}`);
    }
  }

  // The module omits the simulation of these, but must still explain and refuse them.
  for (const protocol of ["Process", "Engine"]) {
    await both({ type: "explain", term: protocol }, protocol);
    const text = `Scenario(title: "t", protocol: ${protocol}(), workload: Registers(rate: "20/s"), run: (for: "1s"))`;
    assert.match(JSON.stringify((await both({ type: "run", text }, protocol)).response), /--program/);
  }

  const { text } = (await both({ type: "open", name: "two_phase_commit/swarm" }, "open")).response;
  const action = { type: "step", name: "ForcePromise", omitted: true };
  const broken = (await both({ type: "edit", text, action }, "edit")).response;
  const { seed } = (await both({ type: "find", ...broken, from: "1", count: 200 }, "find")).response.found;
  await both({ type: "shrink", ...broken, seed }, "shrink");
  await both({ type: "why", ...broken, seed, budget: 200 }, "why");
  return times;
}

function report(times) {
  const overhead = median(times.map((time) => time.overhead));
  const [wasm, native] = [times.map((time) => time.wasm), times.map((time) => time.native - overhead)];
  const slowdown = sum(wasm) / sum(native);
  const gzipped = gzipSync(read("splitbrain.wasm"), { level: 9 }).length;
  console.log(`${times.length} scenarios have the native hashes and responses`);
  console.log(`size        ${(gzipped / 1e6).toFixed(2)} MB gzipped; the goal is at most ${GZIPPED_BYTES_MAX / 1e6} MB`);
  console.log(`time        ${slowdown.toFixed(2)} times the native time; the goal is at most ${SLOWDOWN_MAX}`);
  console.log(`median run  ${median(wasm).toFixed(1)} ms, natively ${median(native).toFixed(1)} ms`);
  assert(gzipped <= GZIPPED_BYTES_MAX, "the module is too large");
}

// The module makes no experiments for a story, because it cannot catch their panics.
const env = { ...process.env, SPLITBRAIN_EXPERIMENTS: "0" };
const server = spawn(program, ["play"], { env, stdio: ["ignore", "pipe", "ignore"] });
try {
  const exited = once(server, "exit").then(([code]) => assert.fail(`\`play\` exited with ${code}`));
  const [url] = await Promise.race([once(createInterface(server.stdout), "line"), exited]);
  report(await compare(url));
} finally {
  server.kill();
}
