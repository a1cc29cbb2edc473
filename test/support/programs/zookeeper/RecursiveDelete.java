import org.apache.curator.framework.CuratorFramework;
import org.apache.zookeeper.ZKUtil;

/**
 * Deletes one subtree twice as zkCli's `deleteall` does, and another once with Curator. Usage:
 * RecursiveDelete MEMBERS PATH PATH
 */
final class RecursiveDelete {
  public static void main(String[] args) throws Exception {
    try (CuratorFramework client = CuratorClient.open(args[0], Plain.TIMEOUT_MS)) {
      for (int attempt = 0; attempt < 2; attempt++) {
        ZKUtil.deleteRecursive(client.getZookeeperClient().getZooKeeper(), args[1], 1000);
        System.out.println(client.checkExists().forPath(args[1]) == null);
      }
      client.delete().deletingChildrenIfNeeded().forPath(args[2]);
    }
    System.out.println("done");
  }
}
