// scripts/lint-new.sh applies these rules to the files that scripts/new-files.py lists.
const globals = require("globals");

module.exports = [
  require("@eslint/js").configs.recommended,
  { files: ["src/**/*.js"], languageOptions: { globals: globals.browser } },
  { ignores: ["src/**"], languageOptions: { globals: globals.node } },
];
