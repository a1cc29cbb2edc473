import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryForever;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.RpcException;

/**
 * Runs Dubbo with Rollcall as its ZooKeeper registry. Providers join, are killed, restart and
 * leave, and a consumer must track them.
 */
final class Registry {
  public interface Greeter {
    String greet();
  }

  private final String members;
  private final Greeter greeter;
  private final CuratorFramework curator;

  public static void main(String[] args) throws Exception {
    new Registry(args[0]).run();
    Steps.end();
  }

  private static DubboBootstrap join(String members, String name) {
    ApplicationConfig application = new ApplicationConfig(name);
    application.setQosEnable(false);
    application.setRegisterMode("all");
    String[] addresses = members.split(",", 2);
    RegistryConfig registry = new RegistryConfig("zookeeper://" + addresses[0] + "?backup=" + addresses[1]);
    registry.setUseAsConfigCenter(false);
    // The session timeout, after which consumers learn of a dead provider. The default is one
    // minute.
    registry.setSession(4_000);
    return DubboBootstrap.getInstance().application(application).registry(registry);
  }

  private Registry(String members) {
    this.members = members;
    ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
    reference.setInterface(Greeter.class);
    reference.setCheck(false);
    reference.setRetries(0);
    reference.setLoadbalance("roundrobin");
    join(members, "callers").reference(reference).start();
    greeter = reference.get();
    curator = CuratorFrameworkFactory.newClient(members, new RetryForever(100));
    curator.start();
  }

  private void run() throws Exception {
    Steps.feature("Dubbo");
    int one = Child.freePort();
    int other = Child.freePort();
    Process first = serve(one);
    Steps.need("a server joins", () -> untilServe(one));
    Process second = serve(other);
    Steps.need("another one joins", () -> untilServe(one, other));
    Steps.ask("kill leader");
    second.destroyForcibly();
    Steps.need("a killed provider is removed after the Rollcall leader was killed", () -> untilServe(one));
    serve(other);
    Steps.need("the restarted provider is registered again", () -> untilServe(one, other));
    first.destroy();
    Steps.need("the first provider deregisters when it shuts down", () -> untilServe(other));
  }

  private Process serve(int port) throws Exception {
    return Child.start("Registry$Server", members, "" + port);
  }

  /** Waits until exactly the providers on these ports respond and are registered. */
  private void untilServe(int... ports) throws Exception {
    Set<String> wanted = new TreeSet<>();
    for (int port : ports) wanted.add("" + port);
    Steps.until(wanted + " serve", () -> wanted.equals(answering()) && wanted.equals(registered()));
  }

  private Set<String> answering() {
    Set<String> ports = new TreeSet<>();
    for (int i = 0; i < 4; i++) {
      try {
        ports.add(greeter.greet());
      } catch (RpcException nobody) {
        // A provider that does not respond is left out of the set.
      }
    }
    return ports;
  }

  private Set<String> registered() throws Exception {
    Set<String> ports = new TreeSet<>();
    if (curator.checkExists().forPath("/services/greeters") == null) return ports;
    List<String> ids = curator.getChildren().forPath("/services/greeters");
    for (String id : ids) ports.add(id.substring(id.lastIndexOf(':') + 1));
    return ports;
  }

  static final class Server {
    public static void main(String[] args) throws Exception {
      ServiceConfig<Greeter> service = new ServiceConfig<>();
      service.setInterface(Greeter.class);
      service.setRef(() -> args[1]);
      ProtocolConfig protocol = new ProtocolConfig("dubbo", Integer.parseInt(args[1]));
      join(args[0], "greeters").protocol(protocol).service(service).start();
      Thread.currentThread().join();
    }
  }
}
