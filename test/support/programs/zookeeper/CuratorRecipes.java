import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.DistributedBarrier;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.NodeCache;
import org.apache.curator.framework.recipes.cache.PathChildrenCache;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMultiLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.framework.recipes.locks.Revoker;
import org.apache.curator.framework.recipes.nodes.GroupMember;
import org.apache.curator.framework.recipes.queue.DistributedDelayQueue;
import org.apache.curator.framework.recipes.queue.DistributedPriorityQueue;
import org.apache.curator.framework.recipes.queue.DistributedQueue;
import org.apache.curator.framework.recipes.queue.QueueBuilder;
import org.apache.curator.framework.recipes.queue.QueueConsumer;
import org.apache.curator.framework.recipes.queue.QueueSerializer;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;

/** Compatibility test for Curator's recipes, each exercised by two clients. */
final class CuratorRecipes {
  private final CuratorFramework one;
  private final CuratorFramework two;

  CuratorRecipes(CuratorFramework one, CuratorFramework two) {
    this.one = one;
    this.two = two;
  }

  void run() {
    locks();
    elections();
    barriers();
    queues();
    counters();
    caches();
    groups();
  }

  private void locks() {
    Steps.feature("locks");
    Steps.step("a mutex is exclusive and reentrant", () -> {
      InterProcessMutex first = new InterProcessMutex(one, "/mutex");
      InterProcessMutex second = new InterProcessMutex(two, "/mutex");
      first.acquire();
      first.acquire();
      Steps.same(false, second.acquire(100, TimeUnit.MILLISECONDS));
      first.release();
      Steps.same(false, second.acquire(0, TimeUnit.MILLISECONDS));
      first.release();
      Steps.same(true, second.acquire(20, TimeUnit.SECONDS));
      second.release();
    });
    Steps.step("the holder of a revocable mutex is notified of a revocation request", () -> {
      CountDownLatch wanted = new CountDownLatch(1);
      InterProcessMutex held = new InterProcessMutex(one, "/revocable");
      held.makeRevocable((lock) -> wanted.countDown());
      held.acquire();
      Revoker.attemptRevoke(two, held.getParticipantNodes().iterator().next());
      Steps.same(true, wanted.await(20, TimeUnit.SECONDS));
      held.release();
    });
    Steps.step("a read-write lock admits several readers but excludes a writer", () -> {
      InterProcessReadWriteLock first = new InterProcessReadWriteLock(one, "/shared");
      InterProcessReadWriteLock second = new InterProcessReadWriteLock(two, "/shared");
      first.readLock().acquire();
      Steps.same(true, second.readLock().acquire(20, TimeUnit.SECONDS));
      second.readLock().release();
      Steps.same(false, second.writeLock().acquire(100, TimeUnit.MILLISECONDS));
      first.readLock().release();
      Steps.same(true, second.writeLock().acquire(20, TimeUnit.SECONDS));
      second.writeLock().release();
    });
    Steps.step("a semaphore enforces its limit, and a multi-lock acquires all of its locks", () -> {
      InterProcessSemaphoreV2 places = new InterProcessSemaphoreV2(one, "/places", 2);
      var held = places.acquire(2);
      InterProcessSemaphoreV2 others = new InterProcessSemaphoreV2(two, "/places", 2);
      Steps.same(null, others.acquire(100, TimeUnit.MILLISECONDS));
      places.returnAll(held);
      others.returnLease(others.acquire());
      InterProcessMultiLock all = new InterProcessMultiLock(List.of(
          new InterProcessMutex(one, "/all/a"), new InterProcessSemaphoreMutex(one, "/all/b")));
      all.acquire();
      Steps.same(false, new InterProcessSemaphoreMutex(two, "/all/b").acquire(0, TimeUnit.SECONDS));
      all.release();
    });
  }

  private void elections() {
    Steps.feature("elections");
    Steps.step("a leader latch passes leadership on when the leader closes it", () -> {
      LeaderLatch first = new LeaderLatch(one, "/latch", "first");
      LeaderLatch second = new LeaderLatch(two, "/latch", "second");
      first.start();
      first.await();
      second.start();
      Steps.until("both participants have joined", () -> second.getParticipants().size() == 2);
      Steps.same("first", second.getLeader().getId());
      first.close();
      Steps.same(true, second.await(20, TimeUnit.SECONDS));
      second.close();
    });
    Steps.step("a leader selector elects the next participant when the leader is interrupted", () -> {
      BlockingQueue<String> leaders = new LinkedBlockingQueue<>();
      LeaderSelector first = selector(one, "first", leaders);
      Steps.same("first", leaders.poll(20, TimeUnit.SECONDS));
      LeaderSelector second = selector(two, "second", leaders);
      Steps.until("both participants have joined", () -> second.getParticipants().size() == 2);
      first.interruptLeadership();
      Steps.same("second", leaders.poll(20, TimeUnit.SECONDS));
      first.close();
      second.close();
    });
  }

  private static LeaderSelector selector(
      CuratorFramework client, String id, BlockingQueue<String> leaders) {
    LeaderSelector selector = new LeaderSelector(client, "/selector",
        new LeaderSelectorListenerAdapter() {
          @Override
          public void takeLeadership(CuratorFramework at) throws Exception {
            leaders.add(id);
            new CountDownLatch(1).await();
          }
        });
    selector.setId(id);
    selector.start();
    return selector;
  }

  private void barriers() {
    Steps.feature("barriers");
    Steps.step("a barrier blocks until it is removed", () -> {
      DistributedBarrier barrier = new DistributedBarrier(one, "/barrier");
      barrier.setBarrier();
      two.sync().forPath("/");
      DistributedBarrier seen = new DistributedBarrier(two, "/barrier");
      Steps.same(false, seen.waitOnBarrier(100, TimeUnit.MILLISECONDS));
      barrier.removeBarrier();
      Steps.same(true, seen.waitOnBarrier(20, TimeUnit.SECONDS));
    });
    Steps.step("two clients enter and leave a double barrier together", () -> {
      DistributedDoubleBarrier first = new DistributedDoubleBarrier(one, "/double", 2);
      DistributedDoubleBarrier second = new DistributedDoubleBarrier(two, "/double", 2);
      CompletableFuture<Void> both = CompletableFuture.runAsync(() -> pass(second));
      Steps.same(true, first.enter(20, TimeUnit.SECONDS));
      Steps.same(true, first.leave(20, TimeUnit.SECONDS));
      both.get(20, TimeUnit.SECONDS);
    });
  }

  private static void pass(DistributedDoubleBarrier barrier) {
    try {
      barrier.enter();
      barrier.leave();
    } catch (Exception problem) {
      throw new IllegalStateException(problem);
    }
  }

  private void queues() {
    Steps.feature("queues");
    Steps.step("queues deliver items in FIFO, priority and delay order", () -> {
      BlockingQueue<String> taken = new LinkedBlockingQueue<>();
      DistributedQueue<String> plain = builder(null, "/queue").buildQueue();
      DistributedQueue<String> plainTaker = builder(taken, "/queue").buildQueue();
      plain.start();
      plain.put("a");
      plain.put("b");
      plainTaker.start();
      Steps.same("a b", next(taken) + " " + next(taken));
      DistributedPriorityQueue<String> ranked = builder(null, "/ranked").buildPriorityQueue(0);
      ranked.start();
      ranked.put("late", 9);
      ranked.put("soon", 1);
      DistributedPriorityQueue<String> rankedTaker =
          builder(taken, "/ranked").buildPriorityQueue(0);
      rankedTaker.start();
      Steps.same("soon late", next(taken) + " " + next(taken));
      DistributedDelayQueue<String> delayed = builder(taken, "/delayed").buildDelayQueue();
      delayed.start();
      delayed.put("second", System.currentTimeMillis() + 600);
      delayed.put("first", System.currentTimeMillis() + 100);
      Steps.same("first second", next(taken) + " " + next(taken));
      for (AutoCloseable queue : List.of(plain, plainTaker, ranked, rankedTaker, delayed)) {
        queue.close();
      }
    });
    Steps.step("a simple queue delivers an item to another client", () -> {
      new SimpleDistributedQueue(one, "/simple").offer("x".getBytes(UTF_8));
      Steps.same("x", new String(new SimpleDistributedQueue(two, "/simple").take(), UTF_8));
    });
  }

  /** Returns a queue builder. If `taken` is null, the queue is a producer only. */
  private QueueBuilder<String> builder(BlockingQueue<String> taken, String path) {
    QueueSerializer<String> text = new QueueSerializer<>() {
      public byte[] serialize(String item) {
        return item.getBytes(UTF_8);
      }

      public String deserialize(byte[] bytes) {
        return new String(bytes, UTF_8);
      }
    };
    QueueConsumer<String> taker = taken == null ? null : new QueueConsumer<>() {
      public void consumeMessage(String item) {
        taken.add(item);
      }

      public void stateChanged(CuratorFramework at, ConnectionState state) {}
    };
    return QueueBuilder.builder(taken == null ? one : two, taker, text, path);
  }

  private static String next(BlockingQueue<String> queue) throws InterruptedException {
    return queue.poll(20, TimeUnit.SECONDS);
  }

  private void counters() {
    Steps.feature("counters");
    Steps.step("a shared count reaches other clients, and an atomic counter loses no increments", () -> {
      SharedCount first = new SharedCount(one, "/count", 1);
      SharedCount second = new SharedCount(two, "/count", 1);
      first.start();
      second.start();
      first.setCount(7);
      Steps.until("the second client sees the new count", () -> second.getCount() == 7);
      first.close();
      second.close();
      CompletableFuture<Void> both = CompletableFuture.runAsync(() -> count(two));
      count(one);
      both.get(20, TimeUnit.SECONDS);
      one.sync().forPath("/");
      Steps.same(40L, atomic(one).get().postValue());
    });
  }

  private static void count(CuratorFramework client) {
    try {
      for (int i = 0; i < 20; i++) {
        while (!atomic(client).increment().succeeded()) continue;
      }
    } catch (Exception problem) {
      throw new IllegalStateException(problem);
    }
  }

  private static DistributedAtomicLong atomic(CuratorFramework client) {
    return new DistributedAtomicLong(client, "/atomic", new RetryNTimes(100, 1));
  }

  /**
   * Tests the cache recipes. In ZooKeeper before 3.9, a one-shot watch cancels the same client's
   * persistent watch on the same path, so CuratorCache uses a separate client.
   */
  private void caches() {
    Steps.feature("caches");
    Steps.step("every cache type converges to the contents of the tree", () -> {
      one.create().creatingParentsIfNeeded().forPath("/cached/old/deep", new byte[1]);
      CuratorCache whole = CuratorCache.build(two, "/cached");
      TreeCache tree = new TreeCache(one, "/cached");
      PathChildrenCache children = new PathChildrenCache(one, "/cached", true);
      NodeCache node = new NodeCache(one, "/cached/old/deep");
      whole.start();
      tree.start();
      children.start(PathChildrenCache.StartMode.BUILD_INITIAL_CACHE);
      node.start(true);
      Steps.same(1, node.getCurrentData().getData().length);
      for (int i = 0; i < 50; i++) one.create().forPath("/cached/" + i, new byte[i]);
      one.setData().forPath("/cached/old/deep", new byte[9]);
      one.delete().forPath("/cached/7");
      Steps.until("CuratorCache is current", () -> whole.size() == 52 && length(whole, "/cached/old/deep") == 9);
      Steps.until("TreeCache is current", () -> tree.getCurrentChildren("/cached").size() == 50
          && tree.getCurrentData("/cached/old/deep").getData().length == 9);
      Steps.until("PathChildrenCache is current", () -> children.getCurrentData().size() == 50);
      Steps.until("NodeCache is current", () -> node.getCurrentData().getData().length == 9);
      for (AutoCloseable cache : List.of(whole, tree, children, node)) cache.close();
    });
  }

  private static int length(CuratorCache cache, String path) {
    return cache.get(path).map((found) -> found.getData().length).orElse(-1);
  }

  private void groups() {
    Steps.feature("groups");
    Steps.step("group members see each other join and leave", () -> {
      GroupMember first = new GroupMember(one, "/group", "first");
      GroupMember second = new GroupMember(two, "/group", "second");
      first.start();
      second.start();
      Steps.until("both members have joined", () -> first.getCurrentMembers().size() == 2);
      second.close();
      Steps.until("one member remains", () -> first.getCurrentMembers().size() == 1);
      first.close();
    });
  }
}
