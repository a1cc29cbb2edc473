import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs two Kafka brokers that use Rollcall as their ZooKeeper for broker discovery and controller
 * election.
 */
final class Messages {
  private final Map<Integer, Process> brokers = new HashMap<>();
  private final List<String> addresses = new ArrayList<>();
  private Admin admin;

  public static void main(String[] args) throws Exception {
    new Messages().run(args[0]);
    Steps.end();
  }

  private void run(String zookeeper) throws Exception {
    Steps.feature("Kafka");
    Steps.need("two brokers join", () -> {
      for (int id = 1; id <= 2; id++) start(id, zookeeper);
      admin = Admin.create(settings());
      Steps.until("two brokers", () -> ids().equals(List.of(1, 2)));
    });
    Steps.need("a produced message is consumed", () -> exchange("before"));
    Steps.ask("kill leader");
    Steps.need("a topic is created and used after the Rollcall leader was killed", () -> exchange("after"));
    Steps.need("the other broker takes over when the controller dies", () -> {
      int controller = admin.describeCluster().controller().get().id();
      brokers.get(controller).destroyForcibly();
      Steps.until("one broker", () -> ids().equals(List.of(3 - controller)));
      send("after", "to the one that is left");
      Steps.same("to the one that is left", last("after"));
    });
  }

  private void start(int id, String zookeeper) throws Exception {
    String address = "127.0.0.1:" + Child.freePort();
    addresses.add(address);
    Path folder = Files.createDirectory(Path.of(System.getProperty("user.home"), "broker-" + id));
    Path file = folder.resolve("server.properties");
    Files.write(file, List.of(
        "broker.id=" + id,
        "listeners=PLAINTEXT://" + address,
        "log.dirs=" + folder.resolve("logs"),
        "zookeeper.connect=" + zookeeper,
        // The session timeout, after which other brokers learn of a dead one. The default is 18 s.
        "zookeeper.session.timeout.ms=6000"));
    brokers.put(id, Child.start("kafka.Kafka", file.toString()));
  }

  private Map<String, Object> settings() {
    return Map.of("bootstrap.servers", String.join(",", addresses), "default.api.timeout.ms", "" + Steps.PATIENCE_MS);
  }

  private List<Integer> ids() throws Exception {
    List<Integer> ids = new ArrayList<>();
    admin.describeCluster().nodes().get().forEach((node) -> ids.add(node.id()));
    ids.sort(null);
    return ids;
  }

  private void exchange(String topic) throws Exception {
    admin.createTopics(List.of(new NewTopic(topic, 1, (short) 2))).all().get();
    send(topic, "hello");
    Steps.same("hello", last(topic));
  }

  private void send(String topic, String text) throws Exception {
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings(), new StringSerializer(), new StringSerializer())) {
      producer.send(new ProducerRecord<>(topic, text)).get(Steps.PATIENCE_MS, TimeUnit.MILLISECONDS);
    }
  }

  private String last(String topic) throws Exception {
    try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings(), new StringDeserializer(), new StringDeserializer())) {
      TopicPartition partition = new TopicPartition(topic, 0);
      consumer.assign(List.of(partition));
      consumer.seekToBeginning(List.of(partition));
      String text = null;
      for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(Steps.PATIENCE_MS))) text = record.value();
      return text;
    }
  }
}
