/**
 * Simulated ZooKeeper listener for one boot of a member: the production protocol adapter in virtual
 * time, without a real socket.
 */
import { ZooKeeperConnectionFactory as RealDoor } from '../../../../src/protocols/zookeeper/connection-factory.js';
import { type DoorTerms, FAULTS, METRICS, MemberDoor } from '../net/door.js';
import type { Link } from '../net/link.js';
import { SocketEnd } from './socket-end.js';

export class ZooKeeperDoor extends MemberDoor<SocketEnd> {
  readonly #door: RealDoor;

  constructor(terms: DoorTerms) {
    super(terms);
    const { service, process } = terms;
    this.#door = new RealDoor({
      service,
      metrics: METRICS,
      logger: FAULTS,
      deps: this.ports,
    });
    process.run(() => this.#door.start());
  }

  moveAll(): void {
    this.process.run(() => this.#door.endAll());
  }

  protected open(link: Link<SocketEnd>): SocketEnd {
    return new SocketEnd({ door: this, link, open: (wire) => this.#door.open(wire) });
  }
}
