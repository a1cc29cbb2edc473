/** Detects that another server in this process needs the port of a draining one. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';

const LISTEN_CHANNEL = 'tracing:net.server.listen:asyncStart';

/**
 * Calls `listener` just before another server in this process tries to listen on `port`. If the
 * listener frees the port synchronously, that server can bind it. Returns a function that
 * unsubscribes.
 */
export function onPortRequested(port: number, listener: () => void): () => void {
  const onMessage = (message: unknown): void => {
    const { options } = message as { readonly options: { readonly port?: unknown } };
    if (Number(options.port) === port) listener();
  };
  subscribe(LISTEN_CHANNEL, onMessage);
  return () => void unsubscribe(LISTEN_CHANNEL, onMessage);
}
