import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooKeeper;

/**
 * Helpers for tests with the plain ZooKeeper client: connecting, node operations and ordered event
 * recording.
 */
final class Plain {
  static final int TIMEOUT_MS = 10_000;
  /** A session timeout that is short enough for a test to wait for its expiry. */
  static final int SHORT_MS = 3_000;

  /** A watcher that queues events and returns them as text for assertions. */
  static final class Events implements Watcher {
    private final BlockingQueue<WatchedEvent> seen = new LinkedBlockingQueue<>();

    @Override
    public void process(WatchedEvent event) {
      if (event.getType() != Event.EventType.None) seen.add(event);
    }

    String next() throws InterruptedException {
      WatchedEvent event = seen.poll(20, TimeUnit.SECONDS);
      return event == null ? "nothing" : event.getType() + " " + event.getPath();
    }

    int waiting() {
      return seen.size();
    }
  }

  static ZooKeeper open(String members, int timeoutMs) throws Exception {
    ZooKeeper opened = new ZooKeeper(members, timeoutMs, (event) -> {});
    Steps.until("connected", () -> opened.getState().isConnected());
    return opened;
  }

  static String create(ZooKeeper client, String path, String data, CreateMode mode)
      throws KeeperException, InterruptedException {
    return client.create(path, data.getBytes(UTF_8), OPEN_ACL_UNSAFE, mode);
  }

  static String create(ZooKeeper client, String path) throws Exception {
    return create(client, path, "", CreateMode.PERSISTENT);
  }

  static String read(ZooKeeper client, String path) throws Exception {
    return new String(client.getData(path, false, null), UTF_8);
  }

  /**
   * Syncs with the leader, so that this client's later reads see all earlier writes of other
   * clients.
   */
  static void sync(ZooKeeper client) {
    client.sync("/", (code, path, context) -> {}, null);
  }

  /**
   * Retries a call on connection loss, as every ZooKeeper application must while members restart.
   */
  static <T> T retry(Callable<T> call) throws Exception {
    while (true) {
      try {
        return call.call();
      } catch (KeeperException.ConnectionLossException lost) {
        Thread.sleep(10);
      }
    }
  }

  static List<String> children(ZooKeeper client, String path) throws Exception {
    return client.getChildren(path, false).stream().sorted().toList();
  }

  /** Returns the port of the member that this client is connected to. */
  static String port(ZooKeeper client) {
    return client.toString().replaceAll("(?s).*remoteserver:[^:]*:(\\d+).*", "$1");
  }

  private Plain() {}
}
