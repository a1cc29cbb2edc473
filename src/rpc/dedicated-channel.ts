/** A client of grpc-js with one connection that it shares with nobody, and that ends with it. */
import * as grpc from '@grpc/grpc-js';
import { dialledWhileWanted } from './dial-policy.js';

/** Neither a connection that others of this process hold already, nor a proxy in between. */
const OPTIONS: grpc.ChannelOptions = {
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
  'grpc.enable_channelz': 0,
  'grpc.service_config_disable_resolution': 1,
};

/** That of the machine, whatever a test puts in its place later. */
const { setImmediate } = globalThis;

export function openClient(
  target: string,
  credentials: grpc.ChannelCredentials,
  options: grpc.ChannelOptions = {},
): grpc.Client {
  const all = { ...OPTIONS, ...dialledWhileWanted(grpc), ...options };
  return new grpc.Client(target, credentials, all);
}

/**
 * grpc-js resolves an address that needs no lookup in a turn of its own, and begins a connection there though the channel was
 * closed meanwhile: one that nobody closes any more. Nor may a channel be closed while it tells of its state. So it is closed
 * in a turn of its own, behind what is under way.
 */
export function closeClient(client: grpc.Client): void {
  setImmediate(() => client.close());
}
