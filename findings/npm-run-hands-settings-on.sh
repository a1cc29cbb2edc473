#!/usr/bin/env bash
# With npm 11.19.1, a script started by `npm run` passes the settings in its project's .npmrc to
# every descendant npm process, even one that runs in another directory. `strict-allow-scripts=true`
# in one project therefore makes `npm install` fail in another, for example in a test that installs
# a package as a user would: a package with an install script causes ESTRICTALLOWSCRIPTS. The same
# command succeeds in a terminal. The settings are passed as npm_config_… environment variables,
# which take precedence over the other directory's own .npmrc.
#
# seen: on 2026-12-24 with Node.js 20.20.2:
#   by hand: save-exact is false
#   from a script of the other project: save-exact is true
#   the same, though .npmrc here says false: save-exact is true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
mkdir tool project elsewhere
(cd tool && npm init -y >/dev/null && npm install --silent --ignore-scripts --no-audit --no-fund npm@11.19.1)
npm="$folder/tool/node_modules/.bin/npm"

(cd elsewhere && "$npm" init -y >/dev/null)
cd project
"$npm" init -y >/dev/null
echo 'save-exact=true' >.npmrc
"$npm" pkg set scripts.ask="cd ../elsewhere && $npm config get save-exact"

by_hand=$(cd ../elsewhere && "$npm" config get save-exact)
from_script=$("$npm" run --silent ask)
echo 'save-exact=false' >../elsewhere/.npmrc
in_spite=$("$npm" run --silent ask)

echo "by hand: save-exact is $by_hand"
echo "from a script of the other project: save-exact is $from_script"
echo "the same, though .npmrc here says false: save-exact is $in_spite"
[ "$by_hand $from_script $in_spite" = 'false true true' ]
