#!/usr/bin/env bash
# Usage: run.sh kazoo | java. Runs the test suite of kazoo 2.8.0 or of ZooKeeper 3.9.6's Java client against three members of this
# build. Dependencies are downloaded from PyPI or Maven Central into a temporary directory that is deleted on exit.
#
# Run it on an idle machine, because many tests fail if a connection drops or a response takes more than 200 ms.
# These tests are expected to fail:
# - kazoo, TestReconfig (3): Rollcall responds like a ZooKeeper with `reconfig` disabled, which kazoo 2.8.0 does not recognize.
# - Java, AuthTest (testSuper, testSuperACL, testOrdinaryACL) and ChrootTest.testChrootWithZooKeeperPathWatcher: they need the superuser.
# - Java, testPathValidation of ClientTest and ChrootClientTest: they inject a failure through a switch in ZooKeeper's server.
# - Java, AsyncOpsTest.testAsyncMultiSequential_NoSideEffect: it expects the sequence numbers that children of `/` get on a new server.
# - Java, 66 tests, mostly of ZooKeeperTest, ZooKeeperQuotaTest and RemoveWatchesTest: they need libraries that this runner omits.
#   With those, a test leaves a node that only a superuser can delete, and all later ones fail.
# - Java, MultiOperationTest.testCreate2 (2), PersistentWatcherACLTest (7), SessionTest (3), FourLetterWordsTest (2), CheckTest.testCluster,
#   UnsupportedAddWatcherTest and WatcherTest.testWatcherCount: they seem to depend on the server's settings and internals, or on the
#   differences in docs/compatibility/zookeeper.md. Their causes are not confirmed.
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
