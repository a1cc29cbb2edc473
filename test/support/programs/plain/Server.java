import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;

/** An HTTP server that knows nothing of Rollcall. Usage: Server PORT */
public class Server {
  public static void main(String[] args) throws Exception {
    var server = HttpServer.create(new InetSocketAddress(Integer.parseInt(args[0])), 0);
    server.createContext("/", exchange -> {
      byte[] body = ("java:" + args[0]).getBytes();
      exchange.sendResponseHeaders(200, body.length);
      exchange.getResponseBody().write(body);
      exchange.close();
    });
    server.start();
  }
}
