#!/usr/bin/env bash
# Lints and type-checks the JavaScript node, the playground's page and the VS Code extension.
# Needs Node 18.18 or newer, and npm.
# It works on a copy below `target`, because Node looks for packages next to the importing files.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

TOOLS=target/javascript

rm -rf "$TOOLS"/*.{json,mjs} "$TOOLS/page"
mkdir -p "$TOOLS/page/report"
cp tests/javascript/*.{json,mjs} "$TOOLS"
cp src/teaching/playground/page/*.js "$TOOLS/page"
mkdir "$TOOLS/page/static"
cp book/playground/*.js src/report/page/{focus,log}.js "$TOOLS/page/static"
cp tests/browser/*.js "$TOOLS/page/static"
cp tests/javascript/viewer.d.ts "$TOOLS/page/report"
cp sdk/vscode/extension.js "$TOOLS/extension.cjs"
cp tests/engines/nedb.cjs "$TOOLS"
cd "$TOOLS"

# package.json pins the tools' versions, so no lock file is written.
npm install --no-package-lock --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error
node_modules/.bin/eslint --max-warnings 0 ./*.mjs extension.cjs nedb.cjs page/*.js page/static/*.js
node_modules/.bin/tsc --checkJs --strict --noEmit
node_modules/.bin/tsc --checkJs --strict --noEmit --project tsconfig.page.json
