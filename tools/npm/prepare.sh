#!/bin/sh
# Emits the npm package's JavaScript and the client's type declarations into lib/. npm runs this before it packs, also when it installs from a git URL.
set -eu

# It also runs after `npm ci` in a checkout, which needs no build and may lack the compiler (--omit=dev).
case ${npm_command:-} in
  ci | install) if [ "${INIT_CWD:-}" = "$PWD" ] || [ ! -d node_modules/typescript ]; then exit 0; fi ;;
esac

rm -rf lib
node_modules/.bin/tsc --project tools/npm
node_modules/.bin/tsc --project tools/npm/tsconfig.types.json
node tools/dashboard/print.ts > lib/dashboard/bundle.json
