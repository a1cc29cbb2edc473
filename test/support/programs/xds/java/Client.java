import io.grpc.CallOptions;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.concurrent.TimeUnit;

/** Calls a gRPC target in a loop with grpc-java. The output is that of go/client/main.go. */
public class Client {
  static class TextMarshaller implements MethodDescriptor.Marshaller<String> {
    public InputStream stream(String text) {
      return new ByteArrayInputStream(text.getBytes());
    }

    public String parse(InputStream stream) {
      try {
        return new String(stream.readAllBytes());
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }
  }

  public static void main(String[] args) throws InterruptedException {
    var headers = new Metadata();
    headers.put(Metadata.Key.of("rollcall-key", Metadata.ASCII_STRING_MARSHALLER), "user-1");
    var channel =
        Grpc.newChannelBuilder(args[0], InsecureChannelCredentials.create())
            .intercept(MetadataUtils.newAttachHeadersInterceptor(headers))
            .build();
    var method =
        MethodDescriptor.newBuilder(new TextMarshaller(), new TextMarshaller())
            .setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("test.Backend/GetId")
            .build();
    while (true) {
      try {
        var options = CallOptions.DEFAULT.withDeadlineAfter(30, TimeUnit.SECONDS);
        System.out.println(ClientCalls.blockingUnaryCall(channel, method, options, ""));
      } catch (StatusRuntimeException error) {
        System.out.println("failed " + error.getMessage().replace('\n', ' '));
      }
      Thread.sleep(5);
    }
  }
}
