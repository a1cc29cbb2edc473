/**
 * Simulated ZooKeeper listener for one boot of a member: the production protocol adapter in virtual
 * time, without a real socket.
 */
import { ZooKeeperConnectionFactory } from '../../../../src/protocols/zookeeper/connection-factory.js';
import type { Link } from '../net/link.js';
import { type ListenerOptions, METRICS, MemberListener, THROWING_LOGGER } from '../net/listener.js';
import { SocketEnd } from './socket-end.js';

export class ZooKeeperListener extends MemberListener<SocketEnd> {
  readonly #adapter: ZooKeeperConnectionFactory;

  constructor(options: ListenerOptions) {
    super(options);
    const { service, process } = options;
    this.#adapter = new ZooKeeperConnectionFactory({
      service,
      metrics: METRICS,
      logger: THROWING_LOGGER,
      deps: this.environment,
    });
    process.run(() => this.#adapter.start());
  }

  redirectAllClients(): void {
    this.process.run(() => this.#adapter.endAll());
  }

  protected open(link: Link<SocketEnd>): SocketEnd {
    return new SocketEnd({ listener: this, link, open: (wire) => this.#adapter.open(wire) });
  }
}
