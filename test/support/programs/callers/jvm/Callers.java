package example;

import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryForever;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.dubbo.config.ReferenceConfig;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.web.client.RestTemplate;

/**
 * Calls services with Spring Cloud, Curator and Dubbo. The properties are `rate` in calls per
 * second, and `callers`, with one `NAME,SERVICE,MEMBER,KEY=VALUE,…` for each caller and its
 * settings. It prints `NAME failed REASON` if a call fails, and
 * `done start` once all are calling.
 */
final class Callers {
  private interface Call {
    void run() throws Exception;
  }

  @EnableAutoConfiguration
  static class SpringCaller {
    @Bean
    @LoadBalanced
    RestTemplate client() {
      return new RestTemplate();
    }
  }

  static void run() {
    for (var caller : System.getProperty("callers").split(" ")) {
      var fields = caller.split(",");
      String name = fields[0], service = fields[1], member = fields[2];
      var settings = Stream.of(fields).skip(3).toList();
      try {
        repeat(name, switch (name.split("-")[0]) {
          case "spring" -> startSpring(name, service, member, settings);
          case "dubbo" -> startDubbo(name, service, member, settings);
          case "curator" -> startCurator(name, service, member);
          default -> throw new IllegalArgumentException("unknown caller " + name);
        });
      } catch (Exception error) {
        throw new IllegalStateException(name + " did not start", error);
      }
    }
    System.out.println("done start");
  }

  private static void repeat(String name, Call call) {
    Runnable attempt = () -> {
      try {
        call.run();
      } catch (Exception error) {
        System.out.println(name + " failed " + error);
      }
    };
    var intervalMs = 1000 / Integer.getInteger("rate");
    Executors.newSingleThreadScheduledExecutor()
        .scheduleWithFixedDelay(attempt, 0, intervalMs, TimeUnit.MILLISECONDS);
  }

  private static Call startSpring(String name, String service, String member, List<String> settings) {
    var properties = new ArrayList<>(settings);
    properties.add("spring.main.web-application-type=none");
    properties.add("spring.cloud.service-registry.auto-registration.enabled=false");
    properties.add("eureka.client.register-with-eureka=false");
    var registry = name.split("-")[1];
    var client = App.startSpring(SpringCaller.class, registry, member, properties.toArray(String[]::new))
        .getBean(RestTemplate.class);
    return () -> client.getForObject("http://" + service + "/" + name, String.class);
  }

  private static Call startCurator(String name, String service, String member) throws Exception {
    var client = CuratorFrameworkFactory.newClient(member + ":2181", new RetryForever(100));
    client.start();
    var discovery = ServiceDiscoveryBuilder.builder(Object.class).client(client).basePath("/services").build();
    discovery.start();
    var provider = discovery.serviceProviderBuilder().serviceName(service).build();
    provider.start();
    return () -> {
      var instance = provider.getInstance();
      URI.create(instance.buildUriSpec() + "/" + name).toURL().openStream().close();
    };
  }

  private static Call startDubbo(String name, String service, String member, List<String> settings) {
    var reference = new ReferenceConfig<App.Greeter>();
    reference.setInterface(service.equals("welcomer") ? App.Welcomer.class : App.Greeter.class);
    App.configureDubbo(name, member, settings).reference(reference).start();
    var greeter = reference.get();
    return () -> greeter.greet(name);
  }
}
