// eslint's recommended rules, and those that keep texts from becoming markup or code.

import { createRequire } from "node:module";

// The rules say themselves whether they are recommended, which saves installing @eslint/js.
const { builtinRules } = createRequire(process.argv[1])("../lib/unsupported-api.js");
const recommended = [...builtinRules].filter(([, rule]) => rule.meta.docs.recommended);
const markup = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe"];

export default [{
  rules: {
    ...Object.fromEntries(recommended.map(([name]) => [name, "error"])),
    // tsc knows the browser's globals, and reports undefined names.
    "no-undef": "off",
    "eqeqeq": "error",
    "no-eval": "error",
    "no-implied-eval": "error",
    "no-new-func": "error",
    "no-restricted-properties": ["error", ...markup.map((property) => ({ property }))],
    "no-var": "error",
    "prefer-const": "error",
  },
}];
