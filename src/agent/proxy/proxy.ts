/** The agent's HTTP proxy, which balances requests for SERVICE.localhost over the instances. */
import type { AgentContext, Listener } from '../context.js';
import { ProxyListener } from './proxy-listener.js';
import { getRuntime } from './runtime.js';

/** Starts the proxy. `listen` is HOST:PORT. */
export async function startProxy(
  context: AgentContext,
  { listen }: { readonly listen: string },
): Promise<Listener> {
  const runtime = getRuntime(context);
  const listener = new ProxyListener(runtime);
  listener.activate({ protocol: 'http' });
  await listener.bind(listen);
  return {
    address: listener.address,
    close: async (timeoutMs) => {
      await listener.close(timeoutMs);
      runtime.services.closeIdle(0);
    },
  };
}
