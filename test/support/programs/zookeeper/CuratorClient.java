import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.ACLProvider;
import org.apache.curator.framework.api.transaction.CuratorTransactionResult;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.framework.recipes.nodes.PersistentTtlNode;
import org.apache.curator.framework.recipes.watch.PersistentWatcher;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.data.ACL;

/**
 * Compatibility test for the Curator framework, including how its recipes behave when members fail
 * and sessions expire.
 */
final class CuratorClient {
  private final String members;
  private final CuratorFramework client;

  public static void main(String[] args) throws Exception {
    CuratorClient steps = new CuratorClient(args[0]);
    steps.operations();
    steps.watches();
    steps.transactions();
    steps.accessLists();
    steps.containersAndTtl();
    CuratorFramework other = open(args[0], Plain.TIMEOUT_MS);
    new CuratorRecipes(steps.client, other).run();
    other.close();
    steps.faults();
    steps.client.close();
    Steps.end();
  }

  static CuratorFramework open(String members, int timeoutMs) throws Exception {
    CuratorFramework opened = CuratorFrameworkFactory.builder()
        .connectString(members)
        .sessionTimeoutMs(timeoutMs)
        .connectionTimeoutMs(timeoutMs)
        .retryPolicy(new RetryNTimes(100, 100))
        .build();
    opened.start();
    opened.blockUntilConnected();
    return opened;
  }

  private CuratorClient(String members) throws Exception {
    this.members = members;
    client = open(members, Plain.TIMEOUT_MS);
  }

  private void operations() {
    Steps.feature("basic operations");
    Steps.step("creates a node with its parents and deletes it with its children", () -> {
      client.create().creatingParentsIfNeeded().forPath("/a/b/c", "deep".getBytes(UTF_8));
      Steps.same("deep", new String(client.getData().forPath("/a/b/c"), UTF_8));
      client.delete().guaranteed().deletingChildrenIfNeeded().forPath("/a");
      Steps.same(null, client.checkExists().forPath("/a"));
    });
    Steps.step("orSetData creates and then updates a compressed node in a namespace", () -> {
      CuratorFramework inner = client.usingNamespace("inner");
      inner.create().orSetData().compressed().forPath("/x", "one".getBytes(UTF_8));
      inner.create().orSetData().compressed().forPath("/x", "two".getBytes(UTF_8));
      Steps.same("two", new String(inner.getData().decompressed().forPath("/x"), UTF_8));
      Steps.same(1, client.checkExists().forPath("/inner/x").getVersion());
    });
    Steps.step("a background create calls its callback", () -> {
      BlockingQueue<String> answers = new LinkedBlockingQueue<>();
      client.create().inBackground((at, event) -> answers.add(event.getType() + " " + event.getName()))
          .forPath("/later");
      Steps.same("CREATE /later", answers.poll(20, TimeUnit.SECONDS));
    });
    Steps.feature("ephemerals and sequences");
    Steps.step("a protected ephemeral node has a GUID prefix and belongs to the session", () -> {
      String path = client.create().creatingParentsIfNeeded().withProtection()
          .withMode(CreateMode.EPHEMERAL_SEQUENTIAL).forPath("/protected/n-");
      Steps.same(true, path.matches("/protected/_c_[0-9a-f-]{36}-n-0000000000"));
      Steps.same(client.getZookeeperClient().getZooKeeper().getSessionId(),
          client.checkExists().forPath(path).getEphemeralOwner());
    });
  }

  private void watches() {
    BlockingQueue<String> seen = new LinkedBlockingQueue<>();
    Steps.feature("watches");
    Steps.step("a one-shot watcher fires only once", () -> {
      client.create().forPath("/seen");
      client.getData().usingWatcher((org.apache.zookeeper.Watcher) (event) -> seen.add(text(event)))
          .forPath("/seen");
      client.setData().forPath("/seen", new byte[1]);
      client.setData().forPath("/seen", new byte[2]);
      Steps.same("NodeDataChanged /seen", seen.poll(20, TimeUnit.SECONDS));
      Steps.same(0, seen.size());
    });
    Steps.feature("persistent watches");
    Steps.step("a recursive persistent watcher receives events for descendants", () -> {
      try (PersistentWatcher watcher = new PersistentWatcher(client, "/seen", true)) {
        watcher.getListenable().addListener((event) -> seen.add(text(event)));
        watcher.start();
        // The watch is set in the background. The response to a later request confirms that it is
        // in place.
        client.checkExists().forPath("/seen");
        client.create().forPath("/seen/below");
        client.delete().forPath("/seen/below");
        Steps.same("NodeCreated /seen/below", seen.poll(20, TimeUnit.SECONDS));
        Steps.same("NodeDeleted /seen/below", seen.poll(20, TimeUnit.SECONDS));
      }
    });
  }

  private static String text(WatchedEvent event) {
    return event.getType() + " " + event.getPath();
  }

  private void transactions() {
    Steps.feature("transactions");
    Steps.step("a transaction applies all of its operations or none", () -> {
      List<CuratorTransactionResult> results = client.transaction().forOperations(
          client.transactionOp().create().forPath("/tx", new byte[1]),
          client.transactionOp().setData().withVersion(0).forPath("/tx", new byte[2]),
          client.transactionOp().create().forPath("/tx/child"));
      Steps.same("/tx/child", results.get(2).getResultPath());
      Steps.fails(KeeperException.NodeExistsException.class, () ->
          client.transaction().forOperations(
              client.transactionOp().delete().forPath("/tx/child"),
              client.transactionOp().create().forPath("/tx")));
      Steps.same(1, client.checkExists().forPath("/tx").getNumChildren());
    });
  }

  private void accessLists() {
    Steps.feature("access lists");
    Steps.step("only the authenticated creator can read a node with CREATOR_ALL_ACL", () -> {
      CuratorFramework owner = CuratorFrameworkFactory.builder()
          .connectString(members)
          .retryPolicy(new RetryOneTime(100))
          .authorization("digest", "bob:secret".getBytes(UTF_8))
          .aclProvider(new ACLProvider() {
            public List<ACL> getDefaultAcl() {
              return ZooDefs.Ids.CREATOR_ALL_ACL;
            }

            public List<ACL> getAclForPath(String path) {
              return ZooDefs.Ids.CREATOR_ALL_ACL;
            }
          })
          .build();
      owner.start();
      owner.create().forPath("/bobs", "private".getBytes(UTF_8));
      client.sync().forPath("/");
      Steps.fails(KeeperException.NoAuthException.class, () -> client.getData().forPath("/bobs"));
      Steps.same("private", new String(owner.getData().forPath("/bobs"), UTF_8));
      owner.close();
    });
  }

  private void containersAndTtl() {
    Steps.feature("containers and ttl");
    Steps.step("creates parent containers, and keeps a TTL node alive until it is closed", () -> {
      client.create().creatingParentContainersIfNeeded().forPath("/crate/inner/x");
      Steps.same(1, client.checkExists().forPath("/crate/inner").getNumChildren());
      PersistentTtlNode node = new PersistentTtlNode(client, "/kept", 1_500, new byte[0]);
      node.start();
      Steps.until("the touch node exists", () -> client.checkExists().forPath("/kept/touch") != null);
      node.close();
      Steps.until("the touch node is deleted", () -> client.checkExists().forPath("/kept/touch") == null);
    });
  }

  private void faults() throws Exception {
    Steps.feature("a member stopped");
    Steps.step("lock, leadership and cache survive failover to another member", () -> {
      String port = Plain.port(client.getZookeeperClient().getZooKeeper());
      survives("/member", "kill " + port);
    });
    Steps.ask("start all");
    Steps.feature("the leader killed");
    Steps.step("protected creates during a leader failure are applied exactly once", this::createsOnce);
    Steps.ask("start all");
    Steps.step("lock, leadership and cache survive a leader failure", () -> survives("/leader", "kill leader"));
    Steps.feature("expiry");
    Steps.step("reports LOST after session expiry and recreates the ephemeral node", this::expires);
  }

  private void createsOnce() throws Exception {
    client.create().forPath("/once");
    CompletableFuture<Void> all = CompletableFuture.runAsync(() -> {
      try {
        for (int i = 0; i < 1_000; i++) {
          client.create().withProtection().withMode(CreateMode.PERSISTENT_SEQUENTIAL)
              .forPath("/once/n-");
        }
      } catch (Exception problem) {
        throw new IllegalStateException(problem);
      }
    });
    Steps.until("more than 50 nodes are created", () -> client.checkExists().forPath("/once").getNumChildren() > 50);
    Steps.ask("kill leader");
    all.get(30, TimeUnit.SECONDS);
    Steps.same(1_000, client.checkExists().forPath("/once").getNumChildren());
  }

  private void survives(String path, String fault) throws Exception {
    BlockingQueue<String> seen = new LinkedBlockingQueue<>();
    CuratorFramework other = open(members, Plain.TIMEOUT_MS);
    InterProcessMutex lock = new InterProcessMutex(client, path + "/lock");
    LeaderLatch latch = new LeaderLatch(client, path + "/latch");
    CuratorCache cache = CuratorCache.build(client, path + "/cached");
    cache.listenable().addListener(CuratorCacheListener.builder()
        .forCreates((node) -> seen.add(node.getPath())).build());
    lock.acquire();
    latch.start();
    latch.await();
    cache.start();
    Steps.ask(fault);
    other.create().creatingParentsIfNeeded().forPath(path + "/cached");
    Steps.same(path + "/cached", seen.poll(20, TimeUnit.SECONDS));
    Steps.same(false, new InterProcessMutex(other, path + "/lock").acquire(0, TimeUnit.SECONDS));
    Steps.until("the latch regains leadership", latch::hasLeadership);
    lock.release();
    latch.close();
    cache.close();
    other.close();
  }

  private void expires() throws Exception {
    BlockingQueue<ConnectionState> states = new LinkedBlockingQueue<>();
    CuratorFramework frozen = open(members, Plain.SHORT_MS);
    frozen.getConnectionStateListenable().addListener((at, state) -> states.add(state));
    PersistentNode node =
        new PersistentNode(frozen, CreateMode.EPHEMERAL, false, "/frozen", new byte[0]);
    node.start();
    Steps.same(true, node.waitForInitialCreate(20, TimeUnit.SECONDS));
    client.sync().forPath("/");
    long before = client.checkExists().forPath("/frozen").getEphemeralOwner();
    Steps.ask("freeze /frozen");
    while (states.poll(20, TimeUnit.SECONDS) != ConnectionState.LOST) continue;
    Steps.same(ConnectionState.RECONNECTED, states.poll(20, TimeUnit.SECONDS));
    Steps.until("the node is recreated", () -> client.checkExists().forPath("/frozen") != null);
    Steps.same(false, before == client.checkExists().forPath("/frozen").getEphemeralOwner());
    node.close();
    frozen.close();
  }
}
