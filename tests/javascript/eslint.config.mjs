import js from "@eslint/js";

const nodeGlobals = { console: false, fetch: false, performance: false, process: false, WebAssembly: false };

export default [
  js.configs.recommended,
  { rules: { eqeqeq: "error", "prefer-const": "error" } },
  // tsc knows the browser's globals, and reports undefined names.
  { files: ["page/**/*.js"], rules: { "no-undef": "off" } },
  { files: ["page/static/focus.js"], languageOptions: { sourceType: "script" } },
  { files: ["wasm.mjs"], languageOptions: { globals: nodeGlobals } },
  { files: ["nedb.cjs"], languageOptions: { globals: { ...nodeGlobals, require: false } } },
];
