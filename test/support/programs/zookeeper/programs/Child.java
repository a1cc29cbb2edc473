import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.List;

/** Runs a main class in a child JVM that exits immediately when its parent process does. */
final class Child {
  private static final List<String> INHERITED = List.of("java.class.path", "user.home");

  /**
   * Starts the child process. Its output is discarded, because the test observes it from the
   * outside.
   */
  static Process start(String main, String... args) throws IOException {
    List<String> command = new ArrayList<>(List.of("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"));
    for (String name : INHERITED) command.add("-D" + name + "=" + System.getProperty(name));
    command.addAll(List.of("Child", main));
    command.addAll(List.of(args));
    return new ProcessBuilder(command).redirectOutput(Redirect.DISCARD).redirectError(Redirect.DISCARD).start();
  }

  public static void main(String[] args) throws Exception {
    Thread watch = new Thread(Child::endWithParent);
    watch.setDaemon(true);
    watch.start();
    String[] rest = List.of(args).subList(1, args.length).toArray(new String[0]);
    Class.forName(args[0]).getMethod("main", String[].class).invoke(null, (Object) rest);
  }

  private static void endWithParent() {
    try {
      while (System.in.read() >= 0) { }
    } catch (IOException closed) {
      // Treat a read error like the end of the input: the parent process exited.
    }
    Runtime.getRuntime().halt(0);
  }

  static int freePort() throws IOException {
    try (ServerSocket socket = new ServerSocket(0)) {
      return socket.getLocalPort();
    }
  }
}
