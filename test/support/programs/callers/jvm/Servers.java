package example;

import jakarta.servlet.http.HttpServletRequest;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.zookeeper.serviceregistry.ZookeeperRegistration;
import org.springframework.cloud.zookeeper.serviceregistry.ZookeeperServiceRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;

/**
 * Runs servers that register through the ZooKeeper protocol: Spring Cloud for the service `web`,
 * and Dubbo for the others. Its input and output are those of ../servers.mjs.
 */
final class Servers {
  private static final Map<String, ApplicationContext> SPRING_BY_ADDRESS = new HashMap<>();
  private static final Map<String, DubboBootstrap> DUBBO_BY_ADDRESS = new HashMap<>();

  @EnableAutoConfiguration
  @RestController
  static class SpringServer {
    @GetMapping("/{caller}")
    void respond(@PathVariable String caller, HttpServletRequest request) {
      printCall(caller, request.getLocalAddr());
    }
  }

  static void run() {
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      var line = input.nextLine();
      var words = line.split(" ");
      if (words[0].equals("status")) setStatus(words[1], words[2]);
      else if (words[0].equals("stop")) stopDubbo(words[1]);
      else if (words[2].equals("web")) startSpring(words[1], words[3], words[4], words[5]);
      else startDubbo(words[2], words[1], words[3], words[4], words[5]);
      System.out.println("done " + line);
    }
  }

  private static void printCall(String caller, String address) {
    System.out.println("call " + caller + " " + address);
  }

  private static void startSpring(String address, String id, String member, String build) {
    SPRING_BY_ADDRESS.put(address, App.startSpring(SpringServer.class, "zookeeper", member,
        "spring.application.name=web",
        "server.address=" + address,
        "spring.cloud.zookeeper.discovery.instance-host=" + address,
        "spring.cloud.zookeeper.discovery.instance-id=" + id,
        "spring.cloud.zookeeper.discovery.metadata.build=" + build));
  }

  /** Does what the actuator's endpoint `serviceregistry` does. */
  private static void setStatus(String address, String status) {
    var context = SPRING_BY_ADDRESS.get(address);
    context.getBean(ZookeeperServiceRegistry.class).setStatus(context.getBean(ZookeeperRegistration.class), status);
  }

  private static void stopDubbo(String address) {
    DUBBO_BY_ADDRESS.remove(address).getApplicationModel().getFrameworkModel().destroy();
  }

  /** Dubbo's instance ID is the address and the port. */
  private static void startDubbo(String name, String address, String id, String member, String build) {
    var protocol = new ProtocolConfig("dubbo", Integer.parseInt(id.split(":")[1]));
    protocol.setHost(address);
    var service = new ServiceConfig<App.Greeter>();
    var isWelcomer = name.equals("welcomer");
    service.setInterface(isWelcomer ? App.Welcomer.class : App.Greeter.class);
    service.setRef((App.Welcomer) caller -> printCall(caller, address));
    // By default, the weight of a new provider grows for ten minutes.
    service.setWarmup(0);
    var properties = new ArrayList<>(List.of("dubbo.labels=build=" + build));
    if (isWelcomer) properties.add("dubbo.application.register-mode=instance");
    var dubbo = App.configureDubbo(name, member, properties).protocol(protocol).service(service);
    DUBBO_BY_ADDRESS.put(address, dubbo.start());
  }
}
