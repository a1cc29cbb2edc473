package example;

import java.util.TreeSet;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/**
 * A Spring Cloud application. It prints the property `greeting` at startup and after each refresh.
 * With the property `target`, it calls that service every second and prints the ports of the
 * instances that responded.
 */
@SpringBootApplication
@RestController
public class App {
  private final Environment environment;

  App(Environment environment, @Value("${greeting:none}") String greeting) {
    this.environment = environment;
    System.out.println("greeting " + greeting);
  }

  @EventListener(RefreshScopeRefreshedEvent.class)
  void printGreeting() {
    System.out.println("greeting " + environment.getProperty("greeting", "none"));
  }

  @GetMapping("/port")
  String port() {
    return environment.getProperty("server.port");
  }

  @Bean
  @LoadBalanced
  RestTemplate client() {
    return new RestTemplate();
  }

  public static void main(String[] args) throws InterruptedException {
    var context = SpringApplication.run(App.class, args);
    var client = context.getBean(RestTemplate.class);
    var target = context.getEnvironment().getProperty("target");
    while (target != null) {
      var ports = new TreeSet<String>();
      try {
        for (int i = 0; i < 6; i++) {
          ports.add(client.getForObject("http://" + target + "/port", String.class));
        }
      } catch (RuntimeException error) {
        System.err.println(error);
        ports.add("error");
      }
      System.out.println("ports " + String.join(",", ports));
      Thread.sleep(1000);
    }
  }
}
