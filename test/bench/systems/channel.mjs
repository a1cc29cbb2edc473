/**
 * A raw gRPC client that takes paths and bytes without a codec, so that every system is measured
 * with the same client.
 */
import { Client, credentials } from '@grpc/grpc-js';

const RECONNECT = {
  'grpc.initial_reconnect_backoff_ms': 50,
  'grpc.min_reconnect_backoff_ms': 50,
  'grpc.max_reconnect_backoff_ms': 200,
  // Give each channel its own connection.
  'grpc.use_local_subchannel_pool': 1,
};

const identity = (bytes) => bytes;

/** With `ca`, the channel uses TLS and expects a certificate for localhost. */
export function openChannel(address, ca = undefined) {
  const client =
    ca === undefined
      ? new Client(address, credentials.createInsecure(), RECONNECT)
      : new Client(address, credentials.createSsl(Buffer.from(ca)), {
          ...RECONNECT,
          'grpc.ssl_target_name_override': 'localhost',
        });
  return {
    call: (path, message, timeoutMs = 5_000) =>
      new Promise((resolve, reject) => {
        const deadline = Date.now() + timeoutMs;
        const done = (error, response) => (error === null ? resolve(response) : reject(error));
        client.makeUnaryRequest(path, identity, identity, message, { deadline }, done);
      }),
    /** Opens a server-streaming call. */
    subscribe: (path, message) => client.makeServerStreamRequest(path, identity, identity, message),
    /** Opens a bidirectional stream. */
    bidiStream: (path) => client.makeBidiStreamRequest(path, identity, identity),
    close: () => client.close(),
  };
}
