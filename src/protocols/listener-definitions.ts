/**
 * Defines the listeners (client, peer, HTTP and optional protocol ports) of a member. The member's
 * settings and flags, `config check`, the startup message and local test clusters are derived from
 * this list. To add a protocol adapter, add a directory next to this file, an entry here, and its
 * documentation. Adapters are imported lazily.
 */

import { parseDuration } from '../common/lib/duration.js';
import { parseIpRange } from '../common/lib/net/address.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../common/model/limits.js';
import { validateNamespaceName } from '../common/model/namespace.js';
import type { ProtocolServerFactory } from './api/protocol-adapter.js';

/**
 * A setting of an optional listener, other than its port. The adapter parses the raw text itself.
 */
export interface ListenerSetting {
  /**
   * The setting's name. The flag is prefixed with the listener's name, as in
   * `--zookeeper-namespace`.
   */
  readonly name: string;
  /** The placeholder for the value in `--help`. */
  readonly value: string;
  readonly purpose: string;
  /** The error message for an invalid value. */
  readonly rule: string;
  readonly isValid: (text: string) => boolean;
  /** Whether the text is separated by commas, so that a file may give it as a list. */
  readonly isList?: boolean;
}

export interface ListenerDefinition {
  /** The listener's name, which prefixes its flags, as in `--http-port`. */
  readonly name: string;
  /** The default port. */
  readonly port: number;
  /** The description of the port in `--help`. */
  readonly purpose: string;
  /**
   * Describes the clients of an optional listener, which is disabled unless `--NAME` is given.
   * Absent for listeners that are always enabled.
   */
  readonly clientDescription?: string;
  /**
   * Extra settings of an optional listener. A setting named `namespace` puts all its clients in one
   * namespace, for protocols that cannot specify one.
   */
  readonly settings?: readonly ListenerSetting[];
  /** Set for the listener that reports readiness, so that all others start before it. */
  readonly isLast?: true;
  /**
   * Imports the protocol adapter that serves this listener. Absent for the peer listener, which the
   * member opens itself before it joins a cluster.
   */
  readonly load?: () => Promise<ProtocolServerFactory>;
}

/** Creates the `namespace` setting for a protocol that has no concept of namespaces. */
function createNamespaceSetting(clientDescription: string): ListenerSetting {
  return {
    name: 'namespace',
    value: 'name',
    purpose: `namespace for all ${clientDescription}`,
    rule: 'must be a valid namespace name',
    isValid: (text) => validateNamespaceName(text) === undefined,
  };
}

const MAX_SESSION_TIMEOUT: ListenerSetting = {
  name: 'max-session-timeout',
  value: 'duration',
  purpose: 'maximum session timeout for ZooKeeper clients (default: 40s)',
  rule: 'must be a duration from 2s to 10m',
  isValid: (text) => {
    const timeoutMs = parseDuration(text) ?? 0;
    return timeoutMs >= SESSION_TIMEOUT_MS_MIN && timeoutMs <= SESSION_TIMEOUT_MS_MAX;
  },
};

export const IP_RANGES_VALIDATION = {
  rule: 'must be IP addresses or CIDR ranges, such as 10.0.0.0/8,::1',
  isValid: (text: string) =>
    text.split(',').every((range) => parseIpRange(range.trim()) !== undefined),
  isList: true,
};

const CONSUL_TRUSTED_PROXIES: ListenerSetting = {
  name: 'trusted-proxies',
  value: 'ranges',
  purpose:
    "load balancers whose X-Forwarded-For header names a Consul client's machine (default: none)",
  ...IP_RANGES_VALIDATION,
};

const DNS_SETTINGS: readonly ListenerSetting[] = [
  {
    name: 'zone',
    value: 'name',
    purpose: 'DNS zone for service names (default: rollcall.internal)',
    rule: 'must be a domain name such as rollcall.internal',
    isValid: (text) => text.length < 128 && /^[a-z\d]([\w-]{0,62}\.)*[\w-]{0,62}$/i.test(text),
  },
  {
    name: 'from',
    value: 'ranges',
    purpose:
      'addresses allowed to query, such as 10.0.0.0/8,::1 (default: loopback and private networks)',
    ...IP_RANGES_VALIDATION,
  },
  {
    name: 'ttl',
    value: 'duration',
    purpose: 'TTL of DNS responses (default: 1s)',
    rule: 'must be whole seconds, from 1s to 5s',
    isValid: (text) => [1, 2, 3, 4, 5].includes((parseDuration(text) ?? 0) / 1_000),
  },
];

export const LISTENERS: readonly ListenerDefinition[] = [
  {
    name: 'client',
    port: 8655,
    purpose: 'port for client connections',
    load: async () => (await import('./client-port.js')).startClientPort,
  },
  { name: 'peer', port: 8656, purpose: 'port for connections between members' },
  {
    name: 'http',
    port: 8657,
    purpose: 'port for metrics and health checks',
    isLast: true,
    load: async () => (await import('./http/server.js')).startHttpServer,
  },
  {
    name: 'zookeeper',
    port: 2181,
    purpose: 'port for ZooKeeper clients',
    clientDescription: 'ZooKeeper clients',
    settings: [createNamespaceSetting('ZooKeeper clients'), MAX_SESSION_TIMEOUT],
    load: async () => (await import('./zookeeper/server.js')).startZooKeeperServer,
  },
  {
    name: 'consul',
    port: 8500,
    purpose: 'port for the Consul HTTP API',
    clientDescription: 'Consul clients',
    settings: [CONSUL_TRUSTED_PROXIES],
    load: async () => (await import('./consul/server.js')).startConsulServer,
  },
  {
    name: 'dns',
    port: 8600,
    purpose: 'port for DNS queries',
    clientDescription: 'DNS queries',
    settings: [createNamespaceSetting('DNS queries'), ...DNS_SETTINGS],
    load: async () => (await import('./dns/server.js')).startDnsServer,
  },
  {
    name: 'eureka',
    port: 8761,
    purpose: 'port for Eureka clients',
    clientDescription: 'Eureka clients',
    settings: [createNamespaceSetting('Eureka clients')],
    load: async () => (await import('./eureka/server.js')).startEurekaServer,
  },
  {
    name: 'xds',
    port: 18000,
    purpose: 'port for xDS clients',
    clientDescription: 'xDS clients',
    settings: [createNamespaceSetting('xDS clients')],
    load: async () => (await import('./xds/server.js')).startXdsServer,
  },
];

/** The listeners that are disabled by default and enabled by a flag. */
export const OPTIONAL_LISTENERS = LISTENERS.filter(
  ({ clientDescription }) => clientDescription !== undefined,
);
