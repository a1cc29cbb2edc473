/** Local ports that each forward to one service, for programs that cannot use a proxy. */
import { isPort } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import type { AgentContext, FixedPort, PreparedChange } from '../context.js';
import { ProxyListener } from './proxy-listener.js';
import { getRuntime, type ProxyRuntime } from './runtime.js';
import { Selection } from './selection.js';
import type { Service } from './services.js';

export type PortListener = Pick<ProxyListener, 'bind' | 'activate' | 'closeDeselected' | 'close'>;

interface OpenPort {
  readonly config: FixedPort;
  readonly listener: PortListener;
  readonly service: Service;
  subscription?: Disposable;
}

export class FixedPorts {
  readonly #runtime: ProxyRuntime;
  readonly #createListener: (runtime: ProxyRuntime) => PortListener;
  #ports: readonly OpenPort[] = [];

  constructor(
    context: AgentContext,
    createListener = (runtime: ProxyRuntime): PortListener => new ProxyListener(runtime),
  ) {
    this.#createListener = createListener;
    this.#runtime = getRuntime(context);
  }

  /**
   * Binds the new ports, or rejects and changes nothing. The commit closes the connections of
   * changed and removed ports only. One change must end before the next is prepared.
   */
  async prepare(configs: readonly FixedPort[]): Promise<PreparedChange> {
    checkPortNumbers(configs);
    const next: OpenPort[] = [];
    const rollback = (): Promise<void> => closeUnused(next, this.#ports, 0);
    try {
      for (const config of configs) next.push(await this.#open(config));
    } catch (error) {
      await rollback();
      throw error;
    }
    const commit = (): Promise<void> => {
      const previous = this.#ports;
      this.#ports = next;
      for (const port of next) if (!previous.includes(port)) this.#activate(port);
      return closeUnused(previous, next, 0);
    };
    return { commit, rollback };
  }

  async close(timeoutMs: number): Promise<void> {
    const ports = this.#ports;
    this.#ports = [];
    await closeUnused(ports, [], timeoutMs);
    this.#runtime.services.closeIdle(0);
  }

  async #open(config: FixedPort): Promise<OpenPort> {
    const current = this.#ports.find((port) => port.config.listen === config.listen);
    if (current !== undefined && hasSameRoute(current.config, config)) return current;
    const service = this.#runtime.services.retain(config.service);
    const listener = current?.listener ?? this.#createListener(this.#runtime);
    try {
      if (current === undefined) await listener.bind(`127.0.0.1:${config.listen}`);
    } catch (error) {
      service.release();
      throw error;
    }
    return { config, listener, service };
  }

  #activate(port: OpenPort): void {
    const { service, select, protocol, listen } = port.config;
    const selection = new Selection(select);
    port.listener.activate({ protocol, route: { service, selection } });
    port.subscription = port.service.discovery.subscribe(({ instances, state }) => {
      // After a denial the list is unknown, which does not mean that the primary has changed.
      if (state === 'PENDING') return;
      selection.update(instances);
      const count = port.listener.closeDeselected();
      if (count === 0) return;
      this.#runtime.logger.info(
        { service, port: listen, count },
        `closed the connections of port ${listen} to the former primary of ${service}`,
      );
    });
  }
}

/** Releases the ports that are not in `retained`, and closes the listeners that none of it uses. */
async function closeUnused(
  ports: readonly OpenPort[],
  retained: readonly OpenPort[],
  timeoutMs: number,
): Promise<void> {
  const close = async ({ listener, subscription, service }: OpenPort): Promise<void> => {
    if (!retained.some((port) => port.listener === listener)) await listener.close(timeoutMs);
    subscription?.[Symbol.dispose]();
    service.release();
  };
  await Promise.all(ports.filter((port) => !retained.includes(port)).map(close));
}

function hasSameRoute(a: FixedPort, b: FixedPort): boolean {
  return a.service === b.service && a.select === b.select && a.protocol === b.protocol;
}

function checkPortNumbers(configs: readonly FixedPort[]): void {
  for (const [i, { service, listen }] of configs.entries()) {
    if (!isPort(listen))
      throw invalidArgument(`the fixed port of ${service} is ${listen}: use 1 to 65535`);
    const other = configs.slice(0, i).find((config) => config.listen === listen);
    if (other !== undefined)
      throw invalidArgument(
        `port ${listen} is defined for both ${other.service} and ${service}: change one of them`,
      );
  }
}
