import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.netflix.eureka.server.EnableEurekaServer;

/** Spring's Eureka server. It takes its settings from the command line. */
@EnableAutoConfiguration
@EnableEurekaServer
public class Server {
  public static void main(String[] arguments) {
    SpringApplication.run(Server.class, arguments);
    System.out.println("started");
  }
}
