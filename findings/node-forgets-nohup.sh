#!/usr/bin/env bash
# `nohup` starts a program with SIGHUP ignored, so that it keeps running after its terminal closes.
# Node.js resets every signal to its default action before it runs any code. A Node.js program that
# was started by nohup therefore exits with its terminal like any other, and cannot read from
# /proc/self/status which signal dispositions it inherited.
#
# seen: on 2026-12-23 with Node.js 20.20.2 and 24.16.0, for a program that receives SIGHUP one
# second after nohup started it:
#   sleep: goes on
#   node 20.20.2: ended by SIGHUP, ignored signals seen from within: none
#   node 24.16.0: ended by SIGHUP, ignored signals seen from within: none
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cat >waits.js <<'JS'
const [, ignored] = /^SigIgn:\s*(\w+)$/m.exec(require('node:fs').readFileSync('/proc/self/status', 'utf8'));
// SIGHUP is signal 1, which is the lowest bit of the mask.
require('node:fs').writeFileSync('ignored', parseInt(ignored.slice(-1), 16) & 1 ? 'SIGHUP' : 'none');
setTimeout(() => {}, 5000);
JS

# Runs a program under nohup, sends it SIGHUP, and prints the outcome.
hang_up() {
  nohup "$@" </dev/null >/dev/null 2>&1 &
  local pid=$! code=0
  sleep 1
  kill -HUP "$pid"
  wait "$pid" || code=$?
  case $code in
    0) echo 'goes on' ;;
    129) echo 'ended by SIGHUP' ;;
    *) echo "ended with $code" ;;
  esac
}

seen="sleep: $(hang_up sleep 2)"
for version in 20.20.2 24.16.0; do
  micromamba create -y -q -p "$folder/$version" --override-channels -c conda-forge "nodejs=$version" >/dev/null
  became=$(hang_up "$folder/$version/bin/node" waits.js)
  seen+=$'\n'"node $version: $became, ignored signals seen from within: $(cat ignored)"
done
expected='sleep: goes on
node 20.20.2: ended by SIGHUP, ignored signals seen from within: none
node 24.16.0: ended by SIGHUP, ignored signals seen from within: none'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
