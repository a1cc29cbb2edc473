import com.netflix.appinfo.ApplicationInfoManager;
import com.netflix.appinfo.InstanceInfo;
import com.netflix.appinfo.MyDataCenterInstanceConfig;
import com.netflix.appinfo.providers.EurekaConfigBasedInstanceInfoProvider;
import com.netflix.config.ConfigurationManager;
import com.netflix.discovery.DefaultEurekaClientConfig;
import com.netflix.discovery.DiscoveryClient;
import com.netflix.discovery.shared.Application;
import java.io.IOException;
import java.net.URL;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/** Test caller that uses Netflix's own Eureka client: java Caller URLS PORT. */
final class Caller {
  public static void main(String[] args) throws Exception {
    Map.of(
        "eureka.serviceUrl.default", args[0], "eureka.name", "netflix", "eureka.port", args[1],
        "eureka.client.refresh.interval", "1", "eureka.appinfo.replicate.interval", "1",
        "eureka.appinfo.initial.replicate.time", "0", "eureka.lease.renewalInterval", "1",
        "eureka.lease.duration", "10", "eureka.shouldUseDns", "false")
        .forEach((name, value) -> ConfigurationManager.getConfigInstance().setProperty(name, value));
    MyDataCenterInstanceConfig config = new MyDataCenterInstanceConfig();
    InstanceInfo own = new EurekaConfigBasedInstanceInfoProvider(config).get();
    ApplicationInfoManager manager = new ApplicationInfoManager(config, own);
    manager.setInstanceStatus(InstanceInfo.InstanceStatus.UP);
    DiscoveryClient client = new DiscoveryClient(manager, new DefaultEurekaClientConfig(), null);
    String seen = "";
    Thread end = new Thread(Caller::untilEnd);
    end.start();
    while (end.isAlive()) {
      Application web = client.getApplication("WEB");
      List<String> hosts = web == null ? List.of()
          : web.getInstances().stream().map(one -> one.getIPAddr() + ":" + one.getPort()).sorted().toList();
      String now = String.join(" ", hosts);
      if (!now.equals(seen)) System.out.println("sees " + now);
      seen = now;
      if (!hosts.isEmpty()) call(hosts.get(ThreadLocalRandom.current().nextInt(hosts.size())));
      Thread.sleep(50);
    }
    client.shutdown();
    System.exit(0);
  }

  private static void untilEnd() {
    try {
      while (System.in.read() >= 0) { }
    } catch (IOException closed) {
      // Treat a read error like the end of the input.
    }
  }

  private static void call(String host) {
    try {
      new URL("http://" + host + "/").openStream().readAllBytes();
      System.out.println("called");
    } catch (IOException error) {
      System.out.println("failed " + host + " " + error);
    }
  }
}
