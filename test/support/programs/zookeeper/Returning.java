import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;

/**
 * A client that polls one node forever and prints each new value or session expiry. Used to test
 * what it sees when the cluster is replaced.
 */
final class Returning {
  public static void main(String[] args) throws Exception {
    ZooKeeper client = Plain.open(args[0], 4_000);
    Plain.create(client, "/held", "", CreateMode.EPHEMERAL);
    client.getData("/here", true, null);
    for (String previous = ""; ; Thread.sleep(100)) {
      try {
        String value = new String(client.getData("/here", false, null), UTF_8);
        if (!value.equals(previous)) System.out.println(value);
        previous = value;
      } catch (KeeperException.SessionExpiredException expired) {
        System.out.println("expired");
        client = new ZooKeeper(args[0], 4_000, (event) -> {});
      } catch (KeeperException lost) {
        // Ignore connection loss. The client reconnects automatically.
      }
    }
  }
}
