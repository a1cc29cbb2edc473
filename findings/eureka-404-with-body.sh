#!/usr/bin/env bash
# A Eureka server responds with 404 to the heartbeat of an instance that is no longer registered, so
# that the client registers it again. Netflix's own client does so if the response has no body or an
# HTML body. If the body is a short JSON error, as many servers send, the client only continues to
# send heartbeats: the program keeps running, but cannot be discovered. Requires Java and Maven.
#
# seen: on 2026-12-24 with eureka-client 1.10.18 and OpenJDK 17, against a server that drops the
# registration three times:
#   404 without a body: registered again after 1 heartbeat
#   404 with HTML: registered again after 1 heartbeat
#   404 with JSON: not registered after 6 heartbeats
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cat >pom.xml <<'POM'
<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version><dependencies>
<dependency><groupId>com.netflix.eureka</groupId><artifactId>eureka-client</artifactId><version>1.10.18</version></dependency>
</dependencies></project>
POM
mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars >&2

cat >Finding.java <<'JAVA'
import com.netflix.appinfo.ApplicationInfoManager;
import com.netflix.appinfo.MyDataCenterInstanceConfig;
import com.netflix.appinfo.providers.EurekaConfigBasedInstanceInfoProvider;
import com.netflix.config.ConfigurationManager;
import com.netflix.discovery.DefaultEurekaClientConfig;
import com.netflix.discovery.DiscoveryClient;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.Map;

class Finding {
  static volatile boolean known;
  static volatile int heartbeats;
  static volatile String type = "";
  static volatile String body = "";

  static void answer(HttpExchange exchange) throws IOException {
    exchange.getRequestBody().readAllBytes();
    boolean heartbeat = exchange.getRequestMethod().equals("PUT");
    if (heartbeat) heartbeats++;
    else known = true;
    if (known) {
      exchange.sendResponseHeaders(heartbeat ? 200 : 204, -1);
    } else {
      exchange.getResponseHeaders().set("Content-Type", type);
      exchange.sendResponseHeaders(404, body.isEmpty() ? -1 : body.length());
      exchange.getResponseBody().write(body.getBytes());
    }
    exchange.close();
  }

  static String forget(String answeredType, String answered) throws InterruptedException {
    type = answeredType;
    body = answered;
    heartbeats = 0;
    known = false;
    while (!known && heartbeats < 6) Thread.sleep(10);
    return (known ? "registered again after " : "not registered after ") + heartbeats + " heartbeat" + (heartbeats == 1 ? "" : "s");
  }

  public static void main(String[] arguments) throws Exception {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.createContext("/", Finding::answer);
    server.start();
    Map.of(
        "name", "web",
        "port", 8080,
        "hostname", "127.0.0.1",
        "traffic.enabled", true,
        "lease.renewalInterval", 1,
        "appinfo.initial.replicate.time", 0,
        "shouldFetchRegistry", false,
        "serviceUrl.default", "http://127.0.0.1:" + server.getAddress().getPort() + "/eureka/")
      .forEach((name, value) -> ConfigurationManager.getConfigInstance().setProperty("eureka." + name, value));
    var instance = new MyDataCenterInstanceConfig();
    var info = new EurekaConfigBasedInstanceInfoProvider(instance).get();
    new DiscoveryClient(new ApplicationInfoManager(instance, info), new DefaultEurekaClientConfig());
    while (heartbeats < 2) Thread.sleep(10);
    System.out.println("404 without a body: " + forget("text/plain", ""));
    System.out.println("404 with HTML: " + forget("text/html", "<p>Not found</p>"));
    System.out.println("404 with JSON: " + forget("application/json", "{\"status\":404}"));
    System.exit(0);
  }
}
JAVA

seen=$(java -cp 'jars/*' Finding.java 2>log) || cat log >&2
expected='404 without a body: registered again after 1 heartbeat
404 with HTML: registered again after 1 heartbeat
404 with JSON: not registered after 6 heartbeats'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
