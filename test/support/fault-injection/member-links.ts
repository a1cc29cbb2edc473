/**
 * Proxies between the members of a cluster, which can partition a member from its peers while its
 * clients stay connected.
 */
import { onTestFinished } from 'vitest';
import type { TestMember } from '../clusters/processes.js';
import { holdsPort } from '../network/socket-owner.js';
import { FaultProxy } from './tcp-proxy.js';

export class MemberLinks {
  /** The proxy in front of each member's peer port, by member name. */
  readonly #links = new Map<string, FaultProxy>();

  /**
   * Pass this as the cluster's `peerAddress` option to put a proxy in front of each member. The
   * proxies close when the test ends.
   */
  readonly peerAddress = async (name: string, port: number): Promise<string> => {
    const proxy = await FaultProxy.start({ target: `127.0.0.1:${port}` });
    onTestFinished(() => proxy.close());
    this.#links.set(name, proxy);
    return proxy.address;
  };

  /** Drops all traffic between this member and its peers, without closing any connection. */
  isolate({ name, pid }: TestMember): void {
    const isMemberPort = (port: number): boolean => holdsPort(pid!, port);
    for (const [target, link] of this.#links)
      if (target === name) link.blackhole();
      else link.blackhole(isMemberPort);
  }

  heal(): void {
    for (const link of this.#links.values()) link.heal();
  }
}
