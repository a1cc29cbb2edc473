#!/usr/bin/env bash
# Usage: run.sh kazoo | java. Runs the test suite of kazoo 2.8.0 or of ZooKeeper 3.9.6's Java client against three members of this
# build. Dependencies are downloaded from PyPI or Maven Central into a temporary directory that is deleted on exit.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
export ROLLCALL=${ROLLCALL:-$here/../../../../../dist/command/main.js}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv python
python/bin/pip install -q six

if [ "$1" = kazoo ]; then
  python/bin/pip install -q pytest pytest-timeout mock objgraph gevent
  python/bin/pip download -q --no-deps --no-binary kazoo kazoo==2.8.0
  tar xzf kazoo-2.8.0.tar.gz
  cd kazoo-2.8.0
  cp "$here/conftest.py" .
  ZOOKEEPER_VERSION=3.8.0 ../python/bin/python -m pytest -q --timeout 120 --tb=short kazoo/tests
  exit
fi

cp "$here/pom.xml" .
mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars
mkdir classes
javac -nowarn -cp 'jars/*' -d classes "$here/ProxyCnxnFactory.java" "$here/org/apache/zookeeper/test/JMXEnv.java"
python/bin/python "$here/conftest.py" java -Drollcall.member=MEMBER -Dzookeeper.serverCnxnFactory=ProxyCnxnFactory -Dbuild.test.dir="$folder" \
  -Dzookeeper.extendedTypesEnabled=true -Dzookeeper.4lw.commands.whitelist='*' -cp 'classes:jars/*' \
  org.junit.platform.console.ConsoleLauncher --details=tree $(sed 's/^/--select-class=org.apache.zookeeper./' "$here/java-tests.txt")
