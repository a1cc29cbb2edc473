#!/usr/bin/env bash
# `npm pack` does not order the files of a package by directory. It sorts them by file name first,
# so files with the same name in two directories are adjacent, and gzip detects that the second is a
# copy of the first. A package with the same modules in two directories is therefore half the size
# of the archive that `tar` creates. Bundling one of the two directories, to ship fewer and smaller
# files, can make the package larger.
#
# seen: on 2026-12-23 with npm 11.21.3, for 40 files of 4 kB in each of two directories:
#   first files: one/m1.js two/m1.js
#   packed by npm: 50 % of what tar makes of the same folders
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund npm@11.21.3

mkdir -p package/one package/two
echo '{ "name": "copies", "version": "1.0.0" }' >package/package.json
for i in $(seq 40); do
  head -c 3000 /dev/urandom | base64 >"package/one/m$i.js"
  cp "package/one/m$i.js" "package/two/m$i.js"
done
(cd package && node ../node_modules/npm/bin/npm-cli.js pack --silent --pack-destination .. >/dev/null)
tar -czf plain.tgz package

first=$(tar -tzf copies-1.0.0.tgz | grep m1.js | sed 's/^package.//' | paste -sd ' ')
share=$((100 * $(wc -c <copies-1.0.0.tgz) / $(wc -c <plain.tgz)))
echo "first files: $first"
echo "packed by npm: $share % of what tar makes of the same folders"
[ "$first" = 'one/m1.js two/m1.js' ]
[ "$share" -lt 60 ]
