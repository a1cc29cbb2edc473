#!/usr/bin/env bash
# SmallRye Stork's `ServiceDefinition.of(discovery, loadBalancer, registrar)` accepts a service registrar, but `Stork.defineIfAbsent`
# copies only the first two into the service. The service has no registrar, so it cannot register an instance, and nothing reports that.
#
# seen: on 2026-12-26 with Stork 2.7.9 and OpenJDK 17.0.15:
#   registrar of the definition: consul
#   registrar of the service: null
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

dependency() { echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency>"; }
cat >pom.xml <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>finding</groupId><artifactId>finding</artifactId><version>1</version>
  <dependencies>
    $(dependency io.smallrye.stork stork-core 2.7.9)
    $(dependency io.smallrye.stork stork-service-discovery-consul 2.7.9)
    $(dependency io.smallrye.stork stork-service-registration-consul 2.7.9)
    $(dependency jakarta.enterprise jakarta.enterprise.cdi-api 4.0.1)
  </dependencies>
</project>
POM
mvn -q -B dependency:build-classpath -Dmdep.outputFile=jars >&2

cat >Finding.java <<'JAVA'
import io.smallrye.stork.Stork;
import io.smallrye.stork.api.ServiceDefinition;
import io.smallrye.stork.impl.RoundRobinConfiguration;
import io.smallrye.stork.servicediscovery.consul.ConsulConfiguration;
import io.smallrye.stork.serviceregistration.consul.ConsulRegistrarConfiguration;

public class Finding {
  public static void main(String[] args) {
    Stork.initialize();
    var definition =
        ServiceDefinition.of(new ConsulConfiguration(), new RoundRobinConfiguration(), new ConsulRegistrarConfiguration());
    var service = Stork.getInstance().defineIfAbsent("web", definition).getService("web");
    System.out.println("registrar of the definition: " + definition.getServiceRegistrar().type());
    System.out.println("registrar of the service: " + service.getServiceRegistrar());
    System.exit(0);
  }
}
JAVA

seen=$(java -Dslf4j.internal.verbosity=ERROR -cp "$(cat jars)" Finding.java)
expected='registrar of the definition: consul
registrar of the service: null'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
