#!/usr/bin/env bash
# Tests the editor set-ups of book/src/editors.md with a built program. Needs Neovim 0.11, Node 20 and npm.
#
#   tests/editors/check.sh PROGRAM
set -euo pipefail
program=$(realpath "${1:?usage: tests/editors/check.sh PROGRAM}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Neovim gets the book's configuration, and none of the user's.
mkdir "$work/bin"
ln -s "$program" "$work/bin/splitbrain"
sed -n '/^```lua$/,/^```$/{/^```/!p}' book/src/editors.md >"$work/init.lua"
PATH=$work/bin:$PATH XDG_CONFIG_HOME=$work XDG_DATA_HOME=$work XDG_STATE_HOME=$work XDG_CACHE_HOME=$work \
    nvim --headless -n -u "$work/init.lua" -l tests/editors/neovim.lua scenarios/system/checkout.ron

mkdir "$work/vscode"
cp sdk/vscode/{.npmrc,.vscodeignore,*.js,*.json,*.md} "$work/vscode"
cd "$work/vscode"
npm install --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error
npm run --silent package
files=$(python3 -m zipfile --list splitbrain.vsix)
for file in extension.js language-configuration.json node_modules/vscode-languageclient/node.js; do
    grep -q "^extension/$file " <<<"$files" || {
        echo "error: splitbrain.vsix lacks $file" >&2
        exit 1
    }
done
