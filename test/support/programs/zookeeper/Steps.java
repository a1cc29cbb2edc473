import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.Objects;
import java.util.concurrent.Callable;

/**
 * Minimal test harness. Runs named steps, prints one result line for each, and asks the parent test
 * to inject faults.
 */
final class Steps {
  static final long PATIENCE_MS = Long.getLong("patience", 20_000);
  private static final BufferedReader IN = new BufferedReader(new InputStreamReader(System.in));
  private static String feature;

  interface Body {
    void run() throws Exception;
  }

  static void feature(String name) {
    feature = name;
  }

  /** Runs a step and prints its result. A failure does not stop later steps. */
  static boolean step(String name, Body body) {
    String of = feature + ": " + name;
    try {
      body.run();
      say("ok " + of);
      return true;
    } catch (Throwable problem) {
      StackTraceElement[] stack = problem.getStackTrace();
      String where = Arrays.stream(stack)
          .filter((at) -> at.getFileName() != null && at.getClassName().indexOf('.') < 0)
          .filter((at) -> !at.getClassName().equals("Steps"))
          .map((at) -> at.getFileName() + ":" + at.getLineNumber())
          .findFirst().orElse("");
      say("FAILED " + of + ": " + String.valueOf(problem).replace('\n', ' ') + " " + where);
      return false;
    }
  }

  /** Runs a step that later steps depend on, and exits if it fails. */
  static void need(String name, Body body) {
    if (!step(name, body)) end();
  }

  static void ask(String what) throws IOException {
    say("ask " + what);
    if (IN.readLine() == null) throw new IOException("the parent test closed stdin");
  }

  static void same(Object expected, Object actual) {
    if (!Objects.equals(expected, actual)) {
      throw new AssertionError("expected " + expected + ", got " + actual);
    }
  }

  static void fails(Class<? extends Throwable> type, Body body) {
    try {
      body.run();
    } catch (Throwable problem) {
      if (type.isInstance(problem)) return;
      throw new AssertionError("expected " + type.getSimpleName() + ", got " + problem);
    }
    throw new AssertionError("expected " + type.getSimpleName() + ", got no failure");
  }

  static void until(String what, Callable<Boolean> isSo) throws Exception {
    long deadline = System.nanoTime() + PATIENCE_MS * 1_000_000;
    while (!isSo.call()) {
      if (System.nanoTime() > deadline) throw new AssertionError("timed out waiting until: " + what);
      Thread.sleep(10);
    }
  }

  /** Exits explicitly, so that leftover client threads do not keep the JVM alive. */
  static void end() {
    say("end");
    System.exit(0);
  }

  private static synchronized void say(String line) {
    System.out.println(line);
    System.out.flush();
  }
}
