#!/usr/bin/env bash
# In Node.js 24, an `import` of node:http loads all of undici, the client that implements `fetch`,
# even if the program never calls `fetch`. A `require` of the same module does not, and in Node.js
# 20 neither does. The import reads each property of the module once in order to export it, and some
# properties load undici when they are read. On one machine, the import took 90 ms and the require
# 11 ms, which is significant for a command that only opens a port.
#
# seen: on 2026-12-23 with Node.js 24.16.0 and 20.20.2:
#   20: require loads 0, import loads 0 modules of undici
#   24: require loads 0, import loads 1 modules of undici
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

count="process.moduleLoadList.filter((name) => name.includes('undici')).length"
for version in 20.20.2 24.16.0; do
  micromamba create -y -q -p "$folder/$version" --override-channels -c conda-forge "nodejs=$version" >/dev/null
  node="$version/bin/node"
  required=$("$node" -e "require('node:http'); console.log($count)")
  imported=$("$node" --input-type=module -e "import 'node:http'; console.log($count)")
  echo "${version%%.*}: require loads $required, import loads $imported modules of undici"
done | tee seen

diff seen - <<'SEEN'
20: require loads 0, import loads 0 modules of undici
24: require loads 0, import loads 1 modules of undici
SEEN
