/** Derives from the requests of a sequence what the explanations of differences depend on. */
import type { Request } from './request.js';

/** The name of the node of Consul's agent. */
export const AGENT_NODE = '127.0.0.1';

export interface Registration {
  readonly node: string;
  readonly id: string;
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly tags: readonly string[];
}

export interface Heartbeat {
  readonly status: string;
  readonly output: string;
}

const STATUS_BY_VERB: Readonly<Record<string, string>> = {
  pass: 'passing',
  warn: 'warning',
  fail: 'critical',
};

function parseRegistration({ path, body }: Request): Registration | undefined {
  if (!/^\/v1\/(agent\/service|catalog)\/register/.test(path)) return undefined;
  const fields = JSON.parse(String(body));
  const { ID, Name, Service, Address = '', Port, Tags = [] } = fields.Service ?? fields;
  const node = fields.Node ?? AGENT_NODE;
  return { node, id: ID ?? Name, name: Name ?? Service, address: Address, port: Port, tags: Tags };
}

/** Returns all registrations of a service ID on a node, oldest first. */
export function listRegistrations(history: readonly Request[], node: string, id: string) {
  return history
    .flatMap((request) => parseRegistration(request) ?? [])
    .filter((registration) => registration.node === node && registration.id === id);
}

function isRemovedBy({ path, body }: Request, { node, id }: Registration): boolean {
  if (path !== '/v1/catalog/deregister')
    return node === AGENT_NODE && decodeURIComponent(path) === `/v1/agent/service/deregister/${id}`;
  const { Node, ServiceID = id, CheckID } = JSON.parse(String(body));
  return Node === node && ServiceID === id && CheckID === undefined;
}

/** Returns the latest registration of each service that is registered after the requests. */
export function listServices(history: readonly Request[]): readonly Registration[] {
  let services: Registration[] = [];
  for (const request of history) {
    const added = parseRegistration(request);
    const isReplaced = ({ node, id }: Registration) => node === added?.node && id === added.id;
    services = services.filter((service) => !isReplaced(service) && !isRemovedBy(request, service));
    if (added !== undefined) services.push(added);
  }
  return services;
}

export function listHeartbeats(history: readonly Request[], checkId: string): Heartbeat[] {
  return history.flatMap(({ path, body }) => {
    const { pathname, searchParams } = new URL(path, 'http://server');
    const [, verb, id] = /^\/v1\/agent\/check\/(pass|warn|fail|update)\/(.*)/.exec(pathname) ?? [];
    if (verb === undefined || decodeURIComponent(id!) !== checkId) return [];
    if (verb !== 'update')
      return { status: STATUS_BY_VERB[verb]!, output: searchParams.get('note') ?? '' };
    const { Status, Output = '' } = JSON.parse(String(body));
    return { status: Status, output: Output };
  });
}
