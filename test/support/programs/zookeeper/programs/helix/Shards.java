import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.apache.helix.HelixManager;
import org.apache.helix.HelixManagerFactory;
import org.apache.helix.InstanceType;
import org.apache.helix.NotificationContext;
import org.apache.helix.controller.HelixControllerMain;
import org.apache.helix.model.ExternalView;
import org.apache.helix.model.IdealState.RebalanceMode;
import org.apache.helix.model.Message;
import org.apache.helix.participant.statemachine.StateModel;
import org.apache.helix.participant.statemachine.StateModelFactory;
import org.apache.helix.participant.statemachine.StateModelInfo;
import org.apache.helix.participant.statemachine.Transition;
import org.apache.helix.tools.ClusterSetup;

/** Runs an Apache Helix controller, which distributes shards among the live servers. */
final class Shards {
  private static final String CLUSTER = "cluster";
  private static final String RESOURCE = "shards";
  private static final String MODEL = "LeaderStandby";
  private static final int SHARDS = 6;

  public static void main(String[] args) throws Exception {
    new Shards(args[0]).run();
    Steps.end();
  }

  private final String zookeeper;
  private final ClusterSetup setup;

  private Shards(String zookeeper) {
    this.zookeeper = zookeeper;
    setup = new ClusterSetup(zookeeper);
  }

  private void run() throws Exception {
    Steps.feature("Helix");
    setup.addCluster(CLUSTER, true);
    for (int port = 1; port <= 3; port++) setup.addInstanceToCluster(CLUSTER, "server:" + port);
    setup.addResourceToCluster(CLUSTER, RESOURCE, SHARDS, MODEL, RebalanceMode.FULL_AUTO.name());
    setup.rebalanceStorageCluster(CLUSTER, RESOURCE, 2);
    HelixControllerMain.startHelixController(zookeeper, CLUSTER, "controller", HelixControllerMain.STANDALONE);

    Process first = serve("server_1");
    Steps.need("a server joins and leads all shards", () -> untilLead("server_1"));
    serve("server_2");
    Steps.need("another one joins and leads some", () -> untilLead("server_1", "server_2"));
    Steps.ask("kill leader");
    serve("server_3");
    Steps.need("a third server joins after the Rollcall leader was killed", () -> untilLead("server_1", "server_2", "server_3"));
    first.destroyForcibly();
    Steps.need("the shards of a dead server move to the others", () -> untilLead("server_2", "server_3"));
  }

  private Process serve(String name) throws Exception {
    return Child.start("Shards$Server", zookeeper, name);
  }

  /** Waits until every shard has a leader and the leaders are exactly these servers. */
  private void untilLead(String... names) throws Exception {
    Steps.until(String.join(" and ", names), () -> Set.of(names).equals(leaders()));
  }

  private Set<String> leaders() {
    Set<String> leaders = new HashSet<>();
    ExternalView view = setup.getClusterManagementTool().getResourceExternalView(CLUSTER, RESOURCE);
    for (int i = 0; i < SHARDS; i++) {
      Map<String, String> states = view == null ? null : view.getStateMap(RESOURCE + "_" + i);
      if (states == null || !states.containsValue("LEADER")) return Set.of();
      states.forEach((name, state) -> {
        if (state.equals("LEADER")) leaders.add(name);
      });
    }
    return leaders;
  }

  static final class Server {
    public static void main(String[] args) throws Exception {
      // The session timeout, after which the controller learns of a dead server. The default is 30
      // s.
      System.setProperty("zk.session.timeout", "4000");
      HelixManager manager = HelixManagerFactory.getZKHelixManager(CLUSTER, args[1], InstanceType.PARTICIPANT, args[0]);
      manager.getStateMachineEngine().registerStateModelFactory(MODEL, new StateModelFactory<Shard>() {
        @Override
        public Shard createNewStateModel(String resource, String partition) {
          return new Shard();
        }
      });
      manager.connect();
      Thread.currentThread().join();
    }
  }

  /** A no-op Helix state model that accepts every transition. */
  @StateModelInfo(initialState = "OFFLINE", states = {"LEADER", "STANDBY"})
  public static final class Shard extends StateModel {
    @Transition(from = "*", to = "*")
    public void change(Message message, NotificationContext context) { }
  }
}
