// This program registers an instance, and drains it at shutdown.
// Usage: java Register SERVICE PORT MEMBER...
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.*;
import io.grpc.stub.MetadataUtils;
import java.io.File;
import java.io.IOException;
import java.util.EnumSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import rollcall.v1.CatalogGrpc;
import rollcall.v1.CatalogGrpc.CatalogBlockingStub;
import rollcall.v1.InstanceState;
import rollcall.v1.RegisterStreamRequest;
import rollcall.v1.RegisterStreamResponse;
import rollcall.v1.SetStateRequest;

public final class Register {
  /** Permanent errors: a retry would fail again or undo a deliberate deregistration. */
  static final EnumSet<Status.Code> FINAL = EnumSet.of(Status.Code.ABORTED,
      Status.Code.ALREADY_EXISTS, Status.Code.INVALID_ARGUMENT, Status.Code.PERMISSION_DENIED);
  static final int HEARTBEAT_MS = 1000;
  static volatile ManagedChannel channel;
  /** Stays open until another member has responded, because closing it deregisters. */
  static ManagedChannel registered;
  static volatile boolean isStopping;

  /** Opens a channel, with TLS if ROLLCALL_CA is the path of a CA certificate. */
  static ManagedChannel connect(String member) throws IOException {
    String ca = System.getenv("ROLLCALL_CA");
    ChannelCredentials security = ca == null ? InsecureChannelCredentials.create()
        : TlsChannelCredentials.newBuilder().trustManager(new File(ca)).build();
    return Grpc.newChannelBuilder(member, security).keepAliveTime(10, SECONDS).build();
  }

  /** Returns a stub that authenticates with the token in ROLLCALL_TOKEN. */
  static CatalogBlockingStub catalog() {
    Metadata headers = new Metadata();
    String token = System.getenv("ROLLCALL_TOKEN");
    if (token != null)
      headers.put(Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER), "Bearer " + token.strip());
    return CatalogGrpc.newBlockingStub(channel)
        .withInterceptors(MetadataUtils.newAttachHeadersInterceptor(headers));
  }

  /** Keeps the instance registered through `channel`, until the stream ends or its member hangs. */
  static Status register(RegisterStreamRequest request) throws InterruptedException {
    BlockingQueue<Object> inbox = new LinkedBlockingQueue<>();
    CatalogBlockingStub catalog = catalog();
    Thread.startVirtualThread(() -> {
      try {
        catalog.registerStream(request).forEachRemaining(inbox::add);
        inbox.add(Status.OK);
      } catch (StatusRuntimeException error) {
        inbox.add(error.getStatus());
      }
    });
    boolean hasHeartbeats = false; // an older member sends none
    Object next = inbox.poll(3 * HEARTBEAT_MS, MILLISECONDS);
    while (next instanceof RegisterStreamResponse response) {
      if (response.hasHeartbeat()) hasHeartbeats = true;
      else {
        if (registered != null && registered != channel) registered.shutdownNow();
        registered = channel;
        System.out.println("registered " + response.getState() + " " + response.getInstance().getUrl());
      }
      long transferMs = response.getHeartbeat().getNextMessageBytes() * 1000L / 16384;
      next = hasHeartbeats ? inbox.poll(3 * HEARTBEAT_MS + transferMs, MILLISECONDS) : inbox.take();
    }
    return next instanceof Status status ? status : Status.UNAVAILABLE;
  }

  /** Drains the instance, waits for callers to switch, then closes the stream. */
  static void deregister(RegisterStreamRequest request) {
    try {
      catalog().withDeadlineAfter(1, SECONDS).setState(SetStateRequest.newBuilder()
          .setService(request.getService()).setId(request.getId()).setState(InstanceState.INSTANCE_STATE_DRAINING).build());
      Thread.sleep(500);
      isStopping = true;
      channel.shutdownNow().awaitTermination(1, SECONDS);
    } catch (StatusRuntimeException | InterruptedException error) {
      System.err.println("failed to drain: " + error);
    }
  }

  public static void main(String[] args) throws Exception {
    int port = Integer.parseInt(args[1]);
    RegisterStreamRequest request = RegisterStreamRequest.newBuilder().setService(args[0]).setId("java-" + port)
        .setAddress("127.0.0.1").setPort(port).setHeartbeatIntervalMs(HEARTBEAT_MS).build();
    channel = connect(args[2]);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> deregister(request)));
    for (int attempt = 1; ; attempt++) {
      Status status = register(request);
      if (isStopping) return;
      if (FINAL.contains(status.getCode())) throw status.asRuntimeException();
      if (channel != registered) channel.shutdownNow();
      Thread.sleep((long) (Math.random() * 200));
      channel = connect(args[2 + attempt % (args.length - 2)]);
    }
  }
}
