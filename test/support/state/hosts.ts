/** A driver for the commands of hosts. Its senders are clients, so access rules apply to them. */

import { decodeInstances } from '../../../src/common/catalog/instance-filter.js';
import { decodeInstance, encodeInstance } from '../../../src/common/codec/instance.js';
import { type AgentReport, EMPTY_REPORT } from '../../../src/common/model/agent-problems.js';
import type { CommandBody } from '../../../src/common/model/command.js';
import type { DrainHost } from '../../../src/common/model/host-commands.js';
import { getHostName } from '../../../src/common/model/hosts.js';
import { asTerm, type SessionId } from '../../../src/common/model/id-types.js';
import type { InstanceSpec } from '../../../src/common/model/instance.js';
import { toNamespaceRoot } from '../../../src/common/model/namespace.js';
import type { HostsRequest } from '../../../src/server/state/hosts/host-listing.js';
import { spec } from '../builders/instance.js';
import { Driver, type EnvelopeOptions, openBody, register, sid } from './driver.js';
import { AUDIT_INFO, ROOT_USER } from './rbac-driver.js';

export const drainHost = (host: string, fields: Partial<DrainHost> = {}): DrainHost => {
  return { kind: 'drainHost', host, ...AUDIT_INFO, until: 0, force: true, ...fields };
};
export const undrainHost = (host: string) =>
  ({ kind: 'undrainHost', host, ...AUDIT_INFO }) as const;
export const removeHost = (host: string) => ({ kind: 'removeHost', host, ...AUDIT_INFO }) as const;
export const announce = (host: string, address: string, report: Partial<AgentReport> = {}) =>
  ({ kind: 'announceHost', host, agentId: 'first', address, ...EMPTY_REPORT, ...report }) as const;

export function override(name: string, action: 'drain' | 'lift') {
  const [service = '', id = ''] = name.split('/');
  return { kind: 'setOverride', service, id, action, ...AUDIT_INFO, until: 0 } as const;
}

/** Returns the registration of "service/id". Its port depends on its name. */
export function registration(name: string, fields: Partial<InstanceSpec>, isStatic = true) {
  const [service = '', id = ''] = name.split('/');
  const port = [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 60_000, 0) + 1;
  const instance = spec({ service, id, address: '10.0.0.1', port, ...fields });
  const data = encodeInstance(instance);
  return register(service, id, { address: instance.address, port, data, isStatic, takeover: true });
}

export class HostDriver extends Driver {
  #number = 0;

  /** Returns the envelope of the next request of a client. */
  as(identity = ROOT_USER, options: EnvelopeOptions = {}): EnvelopeOptions {
    const epoch = options.session === undefined ? 0 : 1;
    return { identities: [identity], number: ++this.#number, epoch, ...options };
  }

  run(body: CommandBody, identity?: string, options?: EnvelopeOptions): string {
    return this.executeForCode(body, this.as(identity, options));
  }

  openAs(identity?: string, options?: EnvelopeOptions): SessionId {
    const outcome = this.execute(openBody(), this.as(identity, options));
    return outcome.type === 'attached' ? outcome.session : sid(0);
  }

  startAgent(host: string, address: string, identity?: string, options?: EnvelopeOptions) {
    const session = this.openAs(identity, options);
    return { session, code: this.run(announce(host, address), identity, { ...options, session }) };
  }

  expire(session: SessionId, suspects: 'listed' | 'unlisted' = 'unlisted') {
    const { epoch, lastRevision } = this.tree.session(session)!;
    const fence = { session, epoch, lastRevision, term: asTerm(1) };
    return this.apply({ kind: 'expireSession', ...fence, cause: 'expiry', suspects });
  }

  instance(name: string, namespace = '') {
    const root = namespace === '' ? '' : toNamespaceRoot(namespace);
    return decodeInstance(this.tree.get(`${root}/services/${name}`)!)!;
  }

  /** Returns "host:STATE" for each of the instances. */
  locate(...names: string[]): string[] {
    return names.map((name) => `${getHostName(this.instance(name))}:${this.instance(name).state}`);
  }

  page(request: Partial<HostsRequest> = {}) {
    const defaults = { root: '/', name: '', recordsOnly: false, after: undefined, limit: 1_000 };
    const { hosts, next } = this.tree.hosts({
      ...defaults,
      seesAllHosts: true,
      isVisible: () => true,
      isServiceVisible: () => true,
      ...request,
    });
    return {
      hosts: hosts.map(({ nodes, ...host }) => ({ ...host, instances: decodeInstances(nodes) })),
      next,
    };
  }

  /** Returns the names of each host's instances. */
  list(request?: Partial<HostsRequest>): Record<string, string[]> {
    const toNames = ({ service, id }: InstanceSpec) => `${service}/${id}`;
    const { hosts } = this.page(request);
    return Object.fromEntries(hosts.map(({ name, instances }) => [name, instances.map(toNames)]));
  }
}
