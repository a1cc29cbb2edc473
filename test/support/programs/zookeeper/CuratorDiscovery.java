import java.util.Map;
import java.util.TreeMap;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.x.discovery.ServiceCache;
import org.apache.curator.x.discovery.ServiceDiscovery;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.ServiceInstance;
import org.apache.curator.x.discovery.details.ServiceCacheListener;

/**
 * Runs Curator's service discovery until it is killed. Usage: CuratorDiscovery MEMBERS SERVICE [ID
 * PORT [alone]]
 *
 * Registers an instance if ID is given, and prints the instance list on every change. With `alone`,
 * it only registers.
 */
final class CuratorDiscovery {
  public static void main(String[] args) throws Exception {
    CuratorFramework client = CuratorClient.open(args[0], Plain.SHORT_MS);
    ServiceDiscovery<Map> discovery = ServiceDiscoveryBuilder.builder(Map.class)
        .client(client)
        .basePath("/services")
        .build();
    discovery.start();
    if (args.length > 2) {
      discovery.registerService(ServiceInstance.<Map>builder()
          .name(args[1]).id(args[2]).address("127.0.0.1").port(Integer.parseInt(args[3]))
          .payload(Map.of("written", "by Curator"))
          .build());
    }
    if (args.length > 4) {
      System.out.println("registered");
      Thread.currentThread().join();
    }
    ServiceCache<Map> cache = discovery.serviceCacheBuilder().name(args[1]).build();
    cache.addListener(new ServiceCacheListener() {
      @Override
      public void cacheChanged() {
        print(cache);
      }

      @Override
      public void stateChanged(CuratorFramework at, ConnectionState state) {}
    });
    cache.start();
    print(cache);
    Thread.currentThread().join();
  }

  private static synchronized void print(ServiceCache<Map> cache) {
    Map<String, String> found = new TreeMap<>();
    for (ServiceInstance<Map> one : cache.getInstances()) {
      String url = one.buildUriSpec();
      found.put(one.getId(), one.getAddress() + ":" + one.getPort() + " " + one.isEnabled() + " " + url);
    }
    System.out.println(found);
    System.out.flush();
  }
}
