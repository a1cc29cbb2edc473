import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;

/**
 * Contends for Curator's recipes. Usage: CuratorContenders MEMBERS
 *
 * The line "NAME RECIPE PATH" starts a contender with the value NAME, which prints "NAME holds".
 */
final class CuratorContenders {
  public static void main(String[] args) throws Exception {
    CuratorFramework client = CuratorClient.open(args[0], 30_000);
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split(" ");
      new Thread(() -> hold(client, words[0], words[1], words[2])).start();
    }
  }

  private static void hold(CuratorFramework client, String name, String recipe, String path) {
    try {
      if (recipe.equals("latch")) {
        LeaderLatch latch = new LeaderLatch(client, path, name);
        latch.start();
        latch.await();
      } else if (recipe.equals("semaphore")) {
        InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(client, path, 2);
        semaphore.setNodeData(name.getBytes());
        semaphore.acquire();
      } else {
        InterProcessReadWriteLock lock = new InterProcessReadWriteLock(client, path, name.getBytes());
        InterProcessMutex mutex = recipe.equals("read") ? lock.readLock() : lock.writeLock();
        mutex.acquire();
      }
      System.out.println(name + " holds");
    } catch (Exception error) {
      throw new RuntimeException(error);
    }
  }
}
