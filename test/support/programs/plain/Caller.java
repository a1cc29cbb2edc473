import java.io.IOException;
import java.net.URI;

/** Requests a URL in a loop, and prints each result as JSON. Usage: Caller URL */
public class Caller {
  public static void main(String[] args) throws Exception {
    while (true) {
      try (var body = URI.create(args[0]).toURL().openStream()) {
        System.out.println("{\"from\":\"" + new String(body.readAllBytes()) + "\"}");
      } catch (IOException error) {
        System.out.println("{\"error\":\"" + error.toString().replace('"', '\'') + "\"}");
      }
      Thread.sleep(20);
    }
  }
}
