// The recommended rules of ESLint. `scripts` names the files, and runs it in the root of the clone.

import js from "@eslint/js";
import globals from "globals";

export default [
  // A script need not have an ending.
  { ...js.configs.recommended, files: [() => true] },
  { ignores: ["src/tools/report/**"], languageOptions: { globals: globals.node } },
  // A test of a page also has functions that run in the browser.
  { files: ["src/tools/report/**", "tests/browser/**"], languageOptions: { globals: globals.browser } },
];
