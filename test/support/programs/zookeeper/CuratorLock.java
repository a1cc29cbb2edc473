import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;

/**
 * Contends for Curator's locks. Usage: CuratorLock MEMBERS
 *
 * The line "NAME PATH" starts a contender, which prints "NAME holds". The line "NAME" releases it.
 */
final class CuratorLock {
  public static void main(String[] args) throws Exception {
    CuratorFramework client = CuratorClient.open(args[0], 30_000);
    Map<String, Semaphore> releases = new ConcurrentHashMap<>();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split(" ");
      Semaphore release = releases.computeIfAbsent(words[0], name -> new Semaphore(0));
      if (words.length == 1) release.release();
      else new Thread(() -> hold(new InterProcessMutex(client, words[1]), words[0], release)).start();
    }
  }

  private static void hold(InterProcessMutex lock, String name, Semaphore release) {
    try {
      lock.acquire();
      System.out.println(name + " holds");
      release.acquire();
      lock.release();
    } catch (Exception error) {
      throw new RuntimeException(error);
    }
  }
}
