/**
 * Creates a grpc-js client with a dedicated connection, which is not shared with other clients and
 * closes with the client.
 */
import * as grpc from '@grpc/grpc-js';
import { getOnDemandDialOptions, toGrpcTarget } from './dial-policy.js';

/**
 * Channel options that disable connection sharing within the process and the use of an HTTP proxy.
 */
const DEDICATED_CHANNEL_OPTIONS: grpc.ChannelOptions = {
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
};

/** Capture the real `setImmediate`, so that fake timers installed by a test do not replace it. */
const { setImmediate } = globalThis;

/** `endpoint` is HOST:PORT. */
export function openClient(
  endpoint: string,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions = {},
): grpc.Client {
  const channelOptions = {
    ...DEDICATED_CHANNEL_OPTIONS,
    ...getOnDemandDialOptions(grpc),
    ...options,
  };
  return new grpc.Client(toGrpcTarget(endpoint), credentials, channelOptions);
}

/**
 * Closes a client in a later event-loop iteration, to work around two grpc-js problems. It resolves
 * an IP address in a separate iteration and then connects even if the channel was closed in
 * between, which leaks the connection. Also, a channel must not be closed from within its own state
 * change callback.
 */
export function closeClient(client: grpc.Client): void {
  setImmediate(() => client.close());
}
