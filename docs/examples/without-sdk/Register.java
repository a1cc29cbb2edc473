// This program registers an instance, and drains it at shutdown.
// Usage: java Register SERVICE PORT MEMBER...
import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.*;
import io.grpc.stub.MetadataUtils;
import java.io.File;
import java.io.IOException;
import java.util.EnumSet;
import rollcall.v1.CatalogGrpc;
import rollcall.v1.CatalogGrpc.CatalogBlockingStub;
import rollcall.v1.InstanceState;
import rollcall.v1.RegisterStreamRequest;
import rollcall.v1.SetStateRequest;

public final class Register {
  /** Permanent errors: a retry would fail again or undo a deliberate deregistration. */
  static final EnumSet<Status.Code> FINAL = EnumSet.of(Status.Code.ABORTED,
      Status.Code.ALREADY_EXISTS, Status.Code.INVALID_ARGUMENT, Status.Code.PERMISSION_DENIED);
  static volatile ManagedChannel channel;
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
        .setAddress("127.0.0.1").setPort(port).build();
    channel = connect(args[2]);
    Runtime.getRuntime().addShutdownHook(new Thread(() -> deregister(request)));
    for (int attempt = 1; ; attempt++) {
      try {
        catalog().registerStream(request).forEachRemaining(response ->
            System.out.println("registered " + response.getState() + " " + response.getInstance().getUrl()));
      } catch (StatusRuntimeException error) {
        if (isStopping) return;
        if (FINAL.contains(error.getStatus().getCode())) throw error;
      }
      channel.shutdownNow();
      Thread.sleep((long) (Math.random() * 200));
      channel = connect(args[2 + attempt % (args.length - 2)]);
    }
  }
}
