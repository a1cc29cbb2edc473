/**
 * Selects the port on which callers reach the pods of a Kubernetes Service. An EndpointSlice lists
 * only the ports that its pods have, and does not say which is the callers'. So the first choice
 * goes by name, and a Service then keeps the port that callers already use.
 */

import { validateProtocol } from '../../../common/codec/instance-address.js';
import type { InstanceSpec } from '../../../common/model/instance.js';

export interface Port {
  readonly name?: string | null;
  readonly port?: number | null;
  readonly protocol?: string | null;
  readonly appProtocol?: string | null;
}

export interface TcpPort extends Port {
  /** Empty for the only port of a Service that does not name it. */
  readonly name: string;
  readonly port: number;
}

/** The label with which a Service names its callers' port. Kubernetes copies it to the slices. */
export const PORT_LABEL = 'rollcall/port';

/** The prefixes of port names, in order of preference. */
const PREFERRED_PROTOCOLS = ['http', 'https', 'grpc', 'grpcs'];
/** Matches the names of metrics, health and admin ports, which serve no application traffic. */
const OPERATIONS_PORT =
  /\b(?:metrics?|prom|prometheus|exporter|monitoring|healthz?|admin|management|debug|pprof)\b/;

/** The application ports that the copies of one Service have had, so that callers keep theirs. */
export class PortHistory {
  /** Port numbers by name, oldest first, so that a port which returns takes precedence again. */
  readonly #numbers = new Map<string, number>();

  /** The name of the oldest port, if there is one. */
  get firstName(): string | undefined {
    return this.#numbers.keys().next().value;
  }

  add({ name, port }: TcpPort): void {
    if (!isOperationsPort(name)) this.#numbers.set(name, port);
  }

  /** Adds the port of a copy that an earlier mirror has registered. */
  addCopy({ port, ports }: Pick<InstanceSpec, 'port' | 'ports'>): void {
    const names = Object.keys(ports).filter((name) => ports[name] === port);
    this.add({ name: names.sort(comparePortNames)[0] ?? '', port });
  }

  /**
   * Selects one of a slice's ports, which are in order of preference. A Service that has had an
   * application port never falls back to an operations port, which is all that workers have.
   */
  select(ports: readonly TcpPort[]): TcpPort | undefined {
    if (this.#numbers.size === 0) return ports[0];
    const candidates = ports.filter(({ name }) => !isOperationsPort(name));
    for (const [name, port] of this.#numbers) {
      // A Service must name its only port when it gains a second, so the number counts too.
      const used =
        candidates.find((it) => it.name === name) ??
        (name === '' ? ports : candidates).find((it) => it.port === port);
      if (used !== undefined) return used;
    }
    return candidates[0];
  }
}

/** Returns the TCP ports in order of preference. Their order differs between slices. */
export function listTcpPorts(ports: readonly Port[]): TcpPort[] {
  return ports
    .filter(({ protocol, port }) => (protocol ?? 'TCP') === 'TCP' && typeof port === 'number')
    .map((it) => ({ ...it, name: it.name ?? '', port: it.port! }))
    .sort((a, b) => comparePortNames(a.name, b.name));
}

export function isOperationsPort(name: string): boolean {
  return OPERATIONS_PORT.test(name);
}

/** Orders ports by purpose and protocol preference, then by name. */
export function comparePortNames(a: string, b: string): number {
  return (
    Number(isOperationsPort(a)) - Number(isOperationsPort(b)) ||
    protocolRank(a) - protocolRank(b) ||
    (a < b ? -1 : 1)
  );
}

function protocolRank(name: string): number {
  const rank = PREFERRED_PROTOCOLS.indexOf(portNamePrefix(name));
  return rank < 0 ? PREFERRED_PROTOCOLS.length : rank;
}

/**
 * Returns the part of a port name before the first dash. Names such as "http-api" and "grpc-orders"
 * are common.
 */
function portNamePrefix(name: string): string {
  return name.split('-')[0]!;
}

export function inferProtocol({ name, appProtocol }: TcpPort): string | undefined {
  const declaredProtocol = (appProtocol ?? '').replace(/^kubernetes\.io\//, '').toLowerCase();
  // h2c is HTTP/2 without TLS.
  if (declaredProtocol === 'h2c') return 'http';
  // Not every value is a URL scheme: a vendor's protocol has a name such as example.com/mcp.
  if (validateProtocol(declaredProtocol) === undefined) return declaredProtocol;
  const prefix = portNamePrefix(name);
  return PREFERRED_PROTOCOLS.includes(prefix) ? prefix : undefined;
}
