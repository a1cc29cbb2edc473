import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.zookeeper.ZooDefs.Ids.CREATOR_ALL_ACL;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.Watcher.WatcherType;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;
import org.apache.zookeeper.data.Stat;
import org.apache.zookeeper.recipes.leader.LeaderElectionSupport;
import org.apache.zookeeper.recipes.lock.WriteLock;
import org.apache.zookeeper.recipes.queue.DistributedQueue;

/** Compatibility test for the official ZooKeeper Java client and its bundled recipes. */
final class JavaClient {
  private final String members;
  private final ZooKeeper client;

  public static void main(String[] args) throws Exception {
    JavaClient steps = new JavaClient(args[0]);
    steps.operations();
    steps.ephemeralsAndSequences();
    steps.watches();
    steps.persistentWatches();
    steps.transactions();
    steps.accessLists();
    steps.containersAndTtl();
    steps.recipes();
    steps.sessions();
    steps.faults();
    steps.client.close();
    Steps.end();
  }

  private JavaClient(String members) throws Exception {
    this.members = members;
    client = Plain.open(members, Plain.TIMEOUT_MS);
  }

  private void operations() {
    Steps.feature("basic operations");
    Steps.step("a node is created, read, changed and deleted", () -> {
      Steps.same("/basic", Plain.create(client, "/basic", "one", CreateMode.PERSISTENT));
      Stat stat = client.setData("/basic", "two".getBytes(UTF_8), 0);
      Steps.same(1, stat.getVersion());
      Steps.same("two", Plain.read(client, "/basic"));
      client.delete("/basic", 1);
      Steps.same(null, client.exists("/basic", false));
    });
    Steps.step("a node's stat reflects its changes", this::stat);
    Steps.step("invalid operations fail with the matching KeeperException", () -> {
      Plain.create(client, "/taken");
      Plain.create(client, "/taken/child");
      Steps.fails(KeeperException.NodeExistsException.class, () -> Plain.create(client, "/taken"));
      Steps.fails(KeeperException.NoNodeException.class, () -> Plain.create(client, "/no/parent"));
      Steps.fails(KeeperException.NotEmptyException.class, () -> client.delete("/taken", -1));
      Steps.fails(KeeperException.BadVersionException.class,
          () -> client.setData("/taken", new byte[0], 7));
      Steps.fails(KeeperException.NoNodeException.class, () -> Plain.read(client, "/nobody"));
    });
    Steps.step("a node can be created with null data", () -> {
      client.create("/null", null, OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
      byte[] data = client.getData("/null", false, null);
      Steps.same(true, data == null || data.length == 0);
      Steps.same(0, client.exists("/null", false).getDataLength());
    });
    Steps.step("a node holds nearly a megabyte", () -> {
      byte[] large = new byte[1_000_000];
      large[999_999] = 7;
      client.create("/large", large, OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
      Steps.same(7, (int) client.getData("/large", false, null)[999_999]);
    });
    Steps.step("1000 pipelined requests complete in order", this::pipeline);
    Steps.step("getAllChildrenNumber, getConfig and whoAmI succeed", () -> {
      Steps.same(1, client.getAllChildrenNumber("/taken"));
      client.getConfig(false, new Stat());
      Steps.same("[config, quota]", Plain.children(client, "/zookeeper").toString());
      Steps.same("ip", client.whoAmI().get(0).getAuthScheme());
    });
  }

  private void stat() throws Exception {
    Stat created = new Stat();
    client.create("/stat", "four".getBytes(UTF_8), OPEN_ACL_UNSAFE, CreateMode.PERSISTENT, created);
    Steps.same(created.getCzxid(), created.getMzxid());
    Plain.create(client, "/stat/a");
    Plain.create(client, "/stat/b");
    client.delete("/stat/a", -1);
    client.setData("/stat", "three".getBytes(UTF_8), -1);
    Stat stat = client.exists("/stat", false);
    Steps.same("1 3 0 1 5", stat.getVersion() + " " + stat.getCversion() + " " + stat.getAversion()
        + " " + stat.getNumChildren() + " " + stat.getDataLength());
    Steps.same(created.getCzxid(), stat.getCzxid());
    Steps.same(true, stat.getCzxid() < stat.getPzxid() && stat.getPzxid() < stat.getMzxid());
    Steps.same(true, stat.getMtime() >= stat.getCtime());
    Stat listed = new Stat();
    Steps.same(List.of("b"), client.getChildren("/stat", false, listed));
    Steps.same(stat, listed);
  }

  private void pipeline() throws Exception {
    List<String> answers = Collections.synchronizedList(new ArrayList<>());
    CountDownLatch all = new CountDownLatch(1_000);
    Plain.create(client, "/many");
    for (int i = 0; i < 500; i++) {
      client.create("/many/" + i, new byte[0], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT,
          (code, path, context, name) -> {
            answers.add(code + " created " + path);
            all.countDown();
          }, null);
      client.exists("/many/" + i, false, (code, path, context, stat) -> {
        answers.add(code + " exists " + path);
        all.countDown();
      }, null);
    }
    Steps.same(true, all.await(20, TimeUnit.SECONDS));
    for (int i = 0; i < 500; i++) {
      Steps.same("0 created /many/" + i, answers.get(2 * i));
      Steps.same("0 exists /many/" + i, answers.get(2 * i + 1));
    }
    Steps.same(500, client.getChildren("/many", false).size());
  }

  private void ephemeralsAndSequences() {
    Steps.feature("ephemerals and sequences");
    Steps.step("sequence numbers increase and are never reused", () -> {
      Plain.create(client, "/seq");
      CreateMode mode = CreateMode.PERSISTENT_SEQUENTIAL;
      Steps.same("/seq/n-0000000000", Plain.create(client, "/seq/n-", "", mode));
      Steps.same("/seq/n-0000000001", Plain.create(client, "/seq/n-", "", mode));
      client.delete("/seq/n-0000000001", -1);
      Steps.same("/seq/0000000002", Plain.create(client, "/seq/", "", mode));
    });
    Steps.step("an ephemeral node cannot have children and is deleted with its session", () -> {
      ZooKeeper other = Plain.open(members, Plain.TIMEOUT_MS);
      Plain.Events events = new Plain.Events();
      String path = Plain.create(other, "/seq/e-", "", CreateMode.EPHEMERAL_SEQUENTIAL);
      Plain.sync(client);
      Steps.same(other.getSessionId(), client.exists(path, events).getEphemeralOwner());
      Steps.fails(KeeperException.NoChildrenForEphemeralsException.class,
          () -> Plain.create(client, path + "/child"));
      Steps.same(List.of(path), other.getEphemerals());
      Steps.same(List.of(), other.getEphemerals("/elsewhere"));
      other.close();
      Steps.same("NodeDeleted " + path, events.next());
      Steps.same(null, client.exists(path, false));
    });
  }

  private void watches() {
    Steps.feature("watches");
    Steps.step("a watch fires once, before any response that reflects the change", () -> {
      Plain.Events events = new Plain.Events();
      Steps.same(null, client.exists("/watched", events));
      Plain.create(client, "/watched");
      Steps.same("NodeCreated /watched", events.next());
      client.getData("/watched", events, null);
      client.setData("/watched", new byte[1], -1);
      client.setData("/watched", new byte[2], -1);
      Steps.same("NodeDataChanged /watched", events.next());
      client.getChildren("/watched", events);
      Plain.create(client, "/watched/child");
      Plain.create(client, "/watched/other");
      Steps.same("NodeChildrenChanged /watched", events.next());
      Steps.same(0, events.waiting());
    });
    Steps.step("a deletion fires data watches, child watches and the parent's child watch", () -> {
      Plain.Events data = new Plain.Events();
      Plain.Events children = new Plain.Events();
      Plain.Events parent = new Plain.Events();
      client.getData("/watched/child", data, null);
      client.getChildren("/watched/child", children);
      client.getChildren("/watched", parent);
      client.delete("/watched/child", -1);
      Steps.same("NodeDeleted /watched/child", data.next());
      Steps.same("NodeDeleted /watched/child", children.next());
      Steps.same("NodeChildrenChanged /watched", parent.next());
    });
    Steps.step("a removed watch does not fire", () -> {
      Plain.Events events = new Plain.Events();
      client.getData("/watched", events, null);
      client.removeWatches("/watched", events, WatcherType.Data, false);
      Steps.same("DataWatchRemoved /watched", events.next());
      client.setData("/watched", new byte[3], -1);
      Steps.same(0, events.waiting());
      Steps.fails(KeeperException.NoWatcherException.class,
          () -> client.removeWatches("/watched", events, WatcherType.Data, false));
    });
  }

  private void persistentWatches() {
    Steps.feature("persistent watches");
    Steps.step("a persistent watch reports changes to the node and its children", () -> {
      Plain.Events events = new Plain.Events();
      Plain.create(client, "/lasting");
      client.addWatch("/lasting", events, AddWatchMode.PERSISTENT);
      for (int i = 0; i < 2; i++) {
        client.setData("/lasting", new byte[i], -1);
        Plain.create(client, "/lasting/" + i);
        Steps.same("NodeDataChanged /lasting", events.next());
        Steps.same("NodeChildrenChanged /lasting", events.next());
      }
      client.removeWatches("/lasting", events, WatcherType.Any, false);
      Steps.same("PersistentWatchRemoved /lasting", events.next());
    });
    Steps.step("a recursive persistent watch reports changes to all descendants", () -> {
      Plain.Events events = new Plain.Events();
      client.addWatch("/lasting", events, AddWatchMode.PERSISTENT_RECURSIVE);
      Plain.create(client, "/lasting/0/deep");
      client.setData("/lasting/0/deep", new byte[1], -1);
      client.delete("/lasting/0/deep", -1);
      Steps.same("NodeCreated /lasting/0/deep", events.next());
      Steps.same("NodeDataChanged /lasting/0/deep", events.next());
      Steps.same("NodeDeleted /lasting/0/deep", events.next());
      Steps.same(0, events.waiting());
      client.removeAllWatches("/lasting", WatcherType.Any, false);
    });
  }

  private void transactions() {
    Steps.feature("transactions");
    Steps.step("a multi applies all of its operations atomically", () -> {
      Plain.create(client, "/multi");
      List<OpResult> results = client.multi(List.of(
          Op.check("/multi", 0),
          Op.create("/multi/a-", new byte[1], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_SEQUENTIAL),
          Op.setData("/multi", new byte[2], 0),
          Op.delete("/multi/a-0000000000", 0)));
      Steps.same("/multi/a-0000000000", ((OpResult.CreateResult) results.get(1)).getPath());
      Steps.same(1, ((OpResult.SetDataResult) results.get(2)).getStat().getVersion());
      Steps.same(List.of(), Plain.children(client, "/multi"));
    });
    Steps.step("a failed multi applies nothing and identifies the failing operation", () -> {
      List<Op> operations = List.of(
          Op.setData("/multi", new byte[3], -1),
          Op.check("/multi", 99),
          Op.create("/multi/b", new byte[0], OPEN_ACL_UNSAFE, CreateMode.PERSISTENT));
      try {
        client.multi(operations);
        throw new AssertionError("expected the multi to fail");
      } catch (KeeperException.BadVersionException refused) {
        List<Integer> codes = refused.getResults().stream()
            .map((one) -> ((OpResult.ErrorResult) one).getErr()).toList();
        Steps.same(List.of(0, -103, -2), codes);
      }
      Steps.same(2, client.getData("/multi", false, null).length);
    });
    Steps.step("a read-only multi returns a result for each read", () -> {
      List<OpResult> results = client.multi(List.of(
          Op.getData("/multi"), Op.getChildren("/"), Op.getData("/nobody")));
      Steps.same(2, ((OpResult.GetDataResult) results.get(0)).getData().length);
      Steps.same(true, ((OpResult.GetChildrenResult) results.get(1)).getChildren().contains("multi"));
      Steps.same(-101, ((OpResult.ErrorResult) results.get(2)).getErr());
    });
  }

  private void accessLists() {
    Steps.feature("access lists");
    Steps.step("only the creator's credentials can read a node with CREATOR_ALL_ACL", () -> {
      ZooKeeper owner = Plain.open(members, Plain.TIMEOUT_MS);
      owner.addAuthInfo("digest", "ann:secret".getBytes(UTF_8));
      owner.create("/private", "hers".getBytes(UTF_8), CREATOR_ALL_ACL, CreateMode.PERSISTENT);
      ACL granted = owner.getACL("/private", new Stat()).get(0);
      Steps.same("digest", granted.getId().getScheme());
      Steps.same(true, granted.getId().getId().startsWith("ann:"));
      Plain.sync(client);
      Steps.fails(KeeperException.NoAuthException.class, () -> Plain.read(client, "/private"));
      client.addAuthInfo("digest", "ann:wrong".getBytes(UTF_8));
      Steps.fails(KeeperException.NoAuthException.class, () -> Plain.read(client, "/private"));
      client.addAuthInfo("digest", "ann:secret".getBytes(UTF_8));
      Steps.same("hers", Plain.read(client, "/private"));
      owner.close();
    });
    Steps.step("setACL checks the ACL version", () -> {
      Plain.create(client, "/public");
      int allowed = ZooDefs.Perms.READ | ZooDefs.Perms.ADMIN;
      List<ACL> list = list(allowed, ZooDefs.Ids.ANYONE_ID_UNSAFE);
      Steps.same(1, client.setACL("/public", list, 0).getAversion());
      Steps.fails(KeeperException.BadVersionException.class,
          () -> client.setACL("/public", OPEN_ACL_UNSAFE, 0));
      Steps.fails(KeeperException.NoAuthException.class,
          () -> client.setData("/public", new byte[0], -1));
      Steps.same(list, client.getACL("/public", new Stat()));
    });
    Steps.step("the ip scheme matches the client's address, and an unknown scheme is rejected", () -> {
      List<ACL> local = list(ZooDefs.Perms.ALL, new Id("ip", "127.0.0.1"));
      client.create("/local", new byte[0], local, CreateMode.PERSISTENT);
      Steps.same("", Plain.read(client, "/local"));
      List<ACL> elsewhere = list(ZooDefs.Perms.ALL, new Id("ip", "10.0.0.0/8"));
      client.create("/elsewhere", new byte[0], elsewhere, CreateMode.PERSISTENT);
      Steps.fails(KeeperException.NoAuthException.class, () -> Plain.read(client, "/elsewhere"));
      List<ACL> unknown = list(ZooDefs.Perms.ALL, new Id("passport", "ann"));
      Steps.fails(KeeperException.InvalidACLException.class,
          () -> client.create("/none", new byte[0], unknown, CreateMode.PERSISTENT));
    });
  }

  /**
   * Returns a single-entry ACL. It avoids List.of, which throws when the client calls
   * contains(null).
   */
  private static List<ACL> list(int allowed, Id who) {
    return Arrays.asList(new ACL(allowed, who));
  }

  private void containersAndTtl() {
    Steps.feature("containers and ttl");
    Steps.step("creates container and TTL nodes, and deletes a TTL node when it expires", () -> {
      Plain.create(client, "/box", "", CreateMode.CONTAINER);
      Steps.same(0L, client.exists("/box", false).getEphemeralOwner());
      Plain.Events events = new Plain.Events();
      Stat stat = new Stat();
      CreateMode mode = CreateMode.PERSISTENT_WITH_TTL;
      client.create("/short", new byte[0], OPEN_ACL_UNSAFE, mode, stat, 500);
      Steps.same(true, client.exists("/short", events) != null);
      Steps.same("NodeDeleted /short", events.next());
    });
  }

  private void recipes() throws Exception {
    ZooKeeper other = Plain.open(members, Plain.TIMEOUT_MS);
    Steps.feature("locks");
    Steps.step("a waiter acquires the lock after the holder releases it", () -> {
      Plain.create(client, "/lock");
      WriteLock first = new WriteLock(client, "/lock", OPEN_ACL_UNSAFE);
      WriteLock second = new WriteLock(other, "/lock", OPEN_ACL_UNSAFE);
      Steps.same(true, first.lock());
      Steps.same(false, second.lock());
      first.unlock();
      Steps.until("the second holds the lock", second::isOwner);
      second.unlock();
    });
    Steps.feature("elections");
    Steps.step("the next candidate is elected when the leader stops", () -> {
      Plain.create(client, "/election");
      LeaderElectionSupport first = candidate(client, "first");
      LeaderElectionSupport second = candidate(other, "second");
      Steps.same("first", second.getLeaderHostName());
      first.stop();
      // Sync first, because the other client's member may lag, and the recipe reads every node that
      // it lists.
      other.sync("/election", (code, path, context) -> { }, null);
      Steps.until("the second leads", () -> "second".equals(second.getLeaderHostName()));
      second.stop();
    });
    Steps.feature("queues");
    Steps.step("a queue delivers items in FIFO order", () -> {
      DistributedQueue queue = new DistributedQueue(client, "/queue", OPEN_ACL_UNSAFE);
      queue.offer("a".getBytes(UTF_8));
      queue.offer("b".getBytes(UTF_8));
      DistributedQueue taker = new DistributedQueue(other, "/queue", OPEN_ACL_UNSAFE);
      Steps.same("a", new String(queue.take(), UTF_8));
      Steps.same("b", new String(queue.take(), UTF_8));
      Thread later = new Thread(() -> Steps.step("a later item wakes a waiting consumer", () ->
          Steps.same("c", new String(taker.take(), UTF_8))));
      later.start();
      queue.offer("c".getBytes(UTF_8));
      later.join();
    });
    other.close();
  }

  private static LeaderElectionSupport candidate(ZooKeeper client, String name) {
    LeaderElectionSupport candidate = new LeaderElectionSupport();
    candidate.setZooKeeper(client);
    candidate.setRootNodeName("/election");
    candidate.setHostName(name);
    candidate.start();
    return candidate;
  }

  private void sessions() {
    Steps.feature("sessions");
    Steps.step("a session resumes on another member only with its password", () -> {
      ZooKeeper first = new ZooKeeper(members.split(",")[0], Plain.TIMEOUT_MS, (event) -> {});
      Steps.until("connected", () -> first.getState().isConnected());
      Plain.create(first, "/resumed", "", CreateMode.EPHEMERAL);
      long id = first.getSessionId();
      ZooKeeper thief = new ZooKeeper(members, Plain.TIMEOUT_MS, (event) -> {}, id, new byte[16]);
      Steps.until("the client with the wrong password is rejected", () -> thief.getState() == ZooKeeper.States.CLOSED);
      String elsewhere = members.split(",")[1];
      ZooKeeper second = new ZooKeeper(
          elsewhere, Plain.TIMEOUT_MS, (event) -> {}, id, first.getSessionPasswd());
      Steps.until("connected", () -> second.getState().isConnected());
      Steps.same(id, second.getSessionId());
      Steps.same(id, second.exists("/resumed", false).getEphemeralOwner());
      second.close();
      Steps.until("the first client is closed", () -> first.getState() == ZooKeeper.States.CLOSED);
      Plain.sync(client);
      Steps.same(null, client.exists("/resumed", false));
    });
  }

  private void faults() throws Exception {
    Steps.feature("a member stopped");
    Steps.step("session, ephemeral nodes and watches survive failover to another member", () ->
        survives("/moves", "kill " + Plain.port(client)));
    Steps.ask("start all");
    Steps.feature("the leader killed");
    Steps.step("session, ephemeral nodes and watches survive a leader failure", () -> survives("/leaderless", "kill leader"));
    Steps.feature("expiry");
    Steps.step("a client paused past its timeout sees its session expire and its nodes deleted", () -> {
      ZooKeeper frozen = Plain.open(members, Plain.SHORT_MS);
      Plain.create(frozen, "/frozen", "", CreateMode.EPHEMERAL);
      Steps.ask("freeze /frozen");
      Steps.until("the session is closed", () -> frozen.getState() == ZooKeeper.States.CLOSED);
      Steps.fails(KeeperException.SessionExpiredException.class, () -> Plain.read(frozen, "/"));
      Plain.sync(client);
      Steps.same(null, client.exists("/frozen", false));
    });
    Steps.feature("reads without a quorum");
    Steps.step("a read-only client reads without a quorum, and writes once it is restored", () -> {
      ZooKeeper reader = new ZooKeeper(members, Plain.TIMEOUT_MS, (event) -> {}, true);
      Steps.until("connected", () -> reader.getState() == ZooKeeper.States.CONNECTED);
      Steps.ask("kill majority");
      Steps.until("connected read-only", () -> reader.getState() == ZooKeeper.States.CONNECTEDREADONLY);
      Steps.same(0, reader.exists("/public", false).getDataLength());
      Steps.fails(KeeperException.NotReadOnlyException.class, () -> Plain.create(reader, "/no"));
      Steps.ask("start all");
      Steps.until("connected read-write", () -> reader.getState() == ZooKeeper.States.CONNECTED);
      Plain.create(reader, "/yes");
      reader.close();
    });
  }

  /**
   * Checks that the session and watches survive a fault. Another client makes the changes, while
   * this one may still be failing over.
   */
  private void survives(String path, String fault) throws Exception {
    long id = client.getSessionId();
    Plain.Events once = new Plain.Events();
    Plain.Events lasting = new Plain.Events();
    Plain.create(client, path, "", CreateMode.EPHEMERAL);
    client.getData(path, once, null);
    // Set more watches than fit in one message when the client restores them after reconnecting.
    String absent = path + "-" + "x".repeat(200) + "-";
    Plain.Events created = new Plain.Events();
    for (int i = 0; i < 2_000; i++) client.exists(absent + i, created, (c, p, x, s) -> {}, null);
    client.addWatch(path, lasting, AddWatchMode.PERSISTENT);
    Steps.ask(fault);
    ZooKeeper other = Plain.open(members, Plain.TIMEOUT_MS);
    Plain.retry(() -> other.setData(path, new byte[1], -1));
    Plain.create(other, absent + 1_234);
    other.close();
    Steps.same("NodeDataChanged " + path, once.next());
    Steps.same("NodeCreated " + absent + 1_234, created.next());
    Steps.until("connected", () -> client.getState().isConnected());
    Steps.same(id, client.getSessionId());
    Steps.same(id, Plain.retry(() -> client.exists(path, false)).getEphemeralOwner());
    Steps.same("hers", Plain.retry(() -> Plain.read(client, "/private")));
    Plain.retry(() -> client.setData(path, new byte[2], -1));
    while (!lasting.next().equals("NodeDataChanged " + path)) continue;
  }
}
