package example;

import io.micronaut.context.annotation.Value;
import io.micronaut.http.annotation.Controller;
import io.micronaut.http.annotation.Get;
import io.micronaut.http.client.annotation.Client;
import io.micronaut.runtime.Micronaut;
import java.util.TreeSet;

/**
 * A Micronaut application. It prints the property `greeting`. With the property `target`, it then
 * calls that service every second and prints the ports of the instances that responded.
 */
@Controller
public class App {
  @Client("${target}")
  interface Target {
    @Get("/port")
    String port();
  }

  @Value("${micronaut.server.port}")
  String port;

  @Get("/port")
  String port() {
    return port;
  }

  public static void main(String[] args) throws InterruptedException {
    var context = Micronaut.run(App.class, args);
    System.out.println("greeting " + context.getProperty("greeting", String.class, "none"));
    while (context.containsProperty("target")) {
      var ports = new TreeSet<String>();
      try {
        for (int i = 0; i < 6; i++) ports.add(context.getBean(Target.class).port());
      } catch (RuntimeException error) {
        System.err.println(error);
        ports.add("error");
      }
      System.out.println("ports " + String.join(",", ports));
      Thread.sleep(1000);
    }
  }
}
