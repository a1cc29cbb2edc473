#!/usr/bin/env bash
# A patch release of ZooKeeper changes the permission that `exists` requires. For a node that the
# client may not read, 3.8.3 returns the node's stat, whereas 3.8.4 and 3.9.2 reject the request. A
# program that only checks whether such a node exists fails after that upgrade. Requires Java and
# Maven.
#
# seen: on 2026-12-23 with OpenJDK 17:
#   3.8.3: found
#   3.8.4: Insufficient permission : /closed
#   3.9.2: Insufficient permission : /closed
set -euo pipefail
folder=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null; rm -rf "$folder"' EXIT
cd "$folder"

look() {
  local version=$1 port
  port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
  mkdir "$version"
  cat >"$version/pom.xml" <<POM
<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version><dependencies>
<dependency><groupId>org.apache.zookeeper</groupId><artifactId>zookeeper</artifactId><version>$version</version></dependency>
<dependency><groupId>io.dropwizard.metrics</groupId><artifactId>metrics-core</artifactId><version>4.1.12.1</version></dependency>
<dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.5</version></dependency>
<dependency><groupId>commons-cli</groupId><artifactId>commons-cli</artifactId><version>1.5.0</version></dependency>
</dependencies></project>
POM
  mvn -q -B -f "$version/pom.xml" dependency:copy-dependencies -DoutputDirectory="$folder/$version/jars" >&2
  printf '%s\n' tickTime=2000 "dataDir=$folder/$version/data" "clientPort=$port" \
    clientPortAddress=127.0.0.1 admin.enableServer=false >"$version/zoo.cfg"
  java -cp "$version/jars/*" org.apache.zookeeper.server.quorum.QuorumPeerMain "$version/zoo.cfg" >/dev/null 2>&1 &
  server=$!
  cli() { java -cp "$version/jars/*" org.apache.zookeeper.ZooKeeperMain -server "127.0.0.1:$port" "$@" 2>&1 || true; }
  until cli ls / | grep -q zookeeper; do sleep 0.5; done
  cli create /closed x world:anyone:cda >/dev/null
  if cli stat /closed | grep -q '^cZxid'; then echo "$version: found"; else echo "$version: $(cli stat /closed | grep -m1 -i permission)"; fi
  kill "$server"
  server=
}

found=$(look 3.8.3; look 3.8.4; look 3.9.2)
echo "$found"
[ "$found" = $'3.8.3: found\n3.8.4: Insufficient permission : /closed\n3.9.2: Insufficient permission : /closed' ]
