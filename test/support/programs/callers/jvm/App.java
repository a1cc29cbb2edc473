package example;

import java.util.List;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.model.FrameworkModel;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * Runs the callers or the servers, according to the property `role`. Each is an application with
 * its own connections. They share a JVM only to load the frameworks once.
 */
public class App {
  /** The ZooKeeper session timeout. It equals the default of Rollcall's SDK. */
  private static final int SESSION_TIMEOUT_MS = 10_000;

  /** The interface of the Dubbo application `greeter`. */
  public interface Greeter {
    void greet(String caller);
  }

  /** The interface of `welcomer`, which registers only at the application level. */
  public interface Welcomer extends Greeter {}

  public static void main(String[] args) {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    if (System.getProperty("role").equals("callers")) Callers.run();
    else Servers.run();
  }

  /** Starts a Spring application with one of the registries: consul, eureka or zookeeper. */
  static ConfigurableApplicationContext startSpring(
      Class<?> source, String registry, String member, String... properties) {
    return new SpringApplicationBuilder(source)
        .properties(
            "spring.cloud.consul.enabled=" + registry.equals("consul"),
            "spring.cloud.consul.host=" + member,
            "eureka.client.enabled=" + registry.equals("eureka"),
            "eureka.client.service-url.defaultZone=http://" + member + ":8761/eureka",
            "spring.cloud.zookeeper.enabled=" + registry.equals("zookeeper"),
            "spring.cloud.zookeeper.connect-string=" + member + ":2181",
            "spring.cloud.zookeeper.session-timeout=" + SESSION_TIMEOUT_MS + "ms")
        .properties(properties)
        .run();
  }

  /** Configures a Dubbo application that shares no state with the others. */
  static DubboBootstrap configureDubbo(String name, String member, List<String> properties) {
    var application = new ApplicationConfig(name);
    application.setQosEnable(false);
    application.setEnableFileCache(false);
    var registry = new RegistryConfig("zookeeper://" + member + ":2181");
    registry.setSession(SESSION_TIMEOUT_MS);
    var dubbo = DubboBootstrap.newInstance(new FrameworkModel());
    var configuration = dubbo.getApplicationModel().modelEnvironment().getAppConfiguration();
    for (var property : properties) {
      var keyAndValue = property.split("=", 2);
      configuration.addProperty(keyAndValue[0], keyAndValue[1]);
    }
    return dubbo.application(application).registry(registry);
  }
}
