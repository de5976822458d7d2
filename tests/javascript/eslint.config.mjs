import js from "@eslint/js";

export default [
  js.configs.recommended,
  { rules: { eqeqeq: "error", "prefer-const": "error" } },
  // tsc knows the browser's globals, and reports undefined names.
  { files: ["page/*.js"], rules: { "no-undef": "off" } },
];
