#!/usr/bin/env bash
# Builds the book with the playground: a static site that any web server can serve.
#
#   book/playground/build.sh [FOLDER]     the book in FOLDER (book/book), the playground in FOLDER/play
#
# Needs mdbook and Rust's target wasm32-unknown-unknown. mdbook empties FOLDER first. Binaryen's
# wasm-opt is optional, and makes the compressed module a tenth smaller.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
site=${1:-$root/book/book}
[[ $site = /* ]] || site=$PWD/$site
cd "$root"

TARGET=wasm32-unknown-unknown
TARGET_DIR=${CARGO_TARGET_DIR:-target}/playground

fail() {
    printf 'error: %s\n' "$1" >&2
    exit 1
}

command -v mdbook >/dev/null || fail "mdbook is missing; add it with: cargo install mdbook --locked"
[ -d "$(rustc --print target-libdir --target $TARGET)" ] ||
    fail "Rust's WebAssembly target is missing; add it with: rustup target add $TARGET"
[ -z "$(ls -A "$site" 2>/dev/null)" ] || [ -f "$site/.nojekyll" ] ||
    fail "$site has files that are not a built book; name an empty folder"

# Prints the same module as `report::page::viewer_module`; tests/javascript/wasm.mjs compares them.
viewer_module() {
    cat src/report/page/focus.js
    echo 'export { keepingFocus };'
    echo 'export function createViewer(data) {'
    sed -n '/^const SHARED_SCRIPTS/,/^];/s/^ *"\(.*\)",$/\1/p' src/report/page/document.rs |
        while read -r script; do cat "src/report/page/$script"; done
    cat src/report/page/exports.js
    echo '}'
}

# The flag omits the code that the playground cannot reach; see src/base/playground_module.rs.
RUSTFLAGS="${RUSTFLAGS:-} --cfg playground_module" cargo build --release --locked --target $TARGET \
    --target-dir "$TARGET_DIR" --manifest-path book/playground/Cargo.toml
MDBOOK_OUTPUT__HTML__ADDITIONAL_JS='["playground/links.js"]' mdbook build book --dest-dir "$site"

play=$site/play
mkdir -p "$play/report"
cp -R src/teaching/playground/page/. "$play"
cp book/playground/{backend,module,worker}.js "$play"
trim=$TARGET_DIR/trim
rustc --edition 2024 -O book/playground/trim.rs -o "$trim"
module=$play/splitbrain.wasm
"$trim" <"$TARGET_DIR/$TARGET/release/splitbrain_playground.wasm" >"$module"
if command -v wasm-opt >/dev/null; then
    # The features are those that Rust enables for the target.
    features=(--enable-{bulk-memory,multivalue,mutable-globals,nontrapping-float-to-int}
        --enable-{reference-types,sign-ext})
    wasm-opt -O1 --merge-similar-functions "${features[@]}" "$module" -o "$module"
    "$trim" --name-by-order <"$module" >"$TARGET_DIR/named.wasm"
    wasm-opt --reorder-functions-by-name "${features[@]}" "$TARGET_DIR/named.wasm" -o "$module"
fi
cp src/report/page/{page,parts,waterfall}.css "$play/report"
viewer_module >"$play/report/viewer.js"
grep -l '^Scenario(' scenarios/*/*.ron | sed 's|^scenarios/||; s|\.ron$||' >"$play/scenarios.txt"

echo "Built $site. To try it: python3 -m http.server --bind 127.0.0.1 --directory $site"
