/**
 * The doors of a member: all places where it listens. Its settings and flags, `config check`, what it says when it is
 * ready, and local clusters follow from this list. A new door is a folder beside this file, an entry
 * here, and its document. Importing the list loads none of them.
 */

import { parseDuration } from '../lib/duration.js';
import { parseIpRange } from '../lib/net/address.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../model/limits.js';
import { namespaceProblem } from '../model/namespace.js';
import type { DoorOpener } from '../server/protocol.js';

/** What an operator may say of a door for guests besides its port. The door reads the text by itself. */
export interface DoorSetting {
  /** It is called after its door: `--zookeeper-namespace`. */
  readonly name: string;
  /** What stands for its value in `--help`. */
  readonly value: string;
  readonly purpose: string;
  /** What is said of a text that will not do. */
  readonly rule: string;
  readonly isValid: (text: string) => boolean;
}

export interface Door {
  /** Its settings are called after it: `--http-port`. */
  readonly name: string;
  /** Where it listens unless told otherwise. */
  readonly port: number;
  /** What the port is for, in `--help`. */
  readonly purpose: string;
  /** Who comes in by a door that stays closed until `--NAME` asks for it. Left out: it is always open. */
  readonly guests?: string;
  /** Of a door for guests. One called `namespace` puts all of them in one: their protocol has no word for it. */
  readonly settings?: readonly DoorSetting[];
  /** It says that the member is ready, so the others open before it. */
  readonly isLast?: true;
  /** Left out: the member opens it by itself, before it knows its cluster. */
  readonly load?: () => Promise<DoorOpener>;
}

/** For a door whose protocol has no word for it. */
function namespaceOf(guests: string): DoorSetting {
  return {
    name: 'namespace',
    value: 'name',
    purpose: `namespace of all ${guests}`,
    rule: 'must be the name of a namespace',
    isValid: (text) => namespaceProblem(text) === undefined,
  };
}

const MAX_SESSION_TIMEOUT: DoorSetting = {
  name: 'max-session-timeout',
  value: 'duration',
  purpose: 'longest session timeout of ZooKeeper clients (default: 40s)',
  rule: 'must be a duration from 2s to 10m',
  isValid: (text) => {
    const timeoutMs = parseDuration(text) ?? 0;
    return timeoutMs >= SESSION_TIMEOUT_MS_MIN && timeoutMs <= SESSION_TIMEOUT_MS_MAX;
  },
};

const RANGES = {
  rule: 'must be addresses or ranges of them, as in 10.0.0.0/8,::1',
  isValid: (text: string) =>
    text.split(',').every((range) => parseIpRange(range.trim()) !== undefined),
};

const CONSUL_CHECKS: DoorSetting = {
  name: 'checks',
  value: 'ranges',
  purpose:
    'let members make the HTTP and TCP checks of services at these addresses, as in 10.0.0.0/8 (default: none)',
  ...RANGES,
};

const DNS_SETTINGS: readonly DoorSetting[] = [
  {
    name: 'zone',
    value: 'name',
    purpose: 'services are found below this name (default: rollcall.internal)',
    rule: 'must be a name as in rollcall.internal',
    isValid: (text) => text.length < 128 && /^[a-z\d]([\w-]{0,62}\.)*[\w-]{0,62}$/i.test(text),
  },
  {
    name: 'from',
    value: 'ranges',
    purpose:
      'addresses that may ask, as in 10.0.0.0/8,::1 (default: this machine and private networks)',
    ...RANGES,
  },
  {
    name: 'ttl',
    value: 'duration',
    purpose: 'for how long an answer is used (default: 1s)',
    rule: 'must be whole seconds, from 1s to 5s',
    isValid: (text) => [1, 2, 3, 4, 5].includes((parseDuration(text) ?? 0) / 1_000),
  },
];

export const DOORS: readonly Door[] = [
  {
    name: 'client',
    port: 8655,
    purpose: 'clients connect here',
    load: async () => (await import('./grpc/server.js')).openGrpcDoor,
  },
  { name: 'peer', port: 8656, purpose: 'members connect here' },
  {
    name: 'http',
    port: 8657,
    purpose: 'metrics and health',
    isLast: true,
    load: async () => (await import('./http/server.js')).openHttpDoor,
  },
  {
    name: 'zookeeper',
    port: 2181,
    purpose: 'ZooKeeper clients connect here',
    guests: "ZooKeeper's clients",
    settings: [namespaceOf('ZooKeeper clients'), MAX_SESSION_TIMEOUT],
    load: async () => (await import('./zookeeper/server.js')).openZooKeeperDoor,
  },
  {
    name: 'consul',
    port: 8500,
    purpose: "programs that use Consul's HTTP API connect here",
    guests: "Consul's clients",
    settings: [CONSUL_CHECKS],
    load: async () => (await import('./consul/server.js')).openConsulDoor,
  },
  {
    name: 'dns',
    port: 8600,
    purpose: 'names of services are asked here',
    guests: 'questions over DNS',
    settings: [namespaceOf('questions over DNS'), ...DNS_SETTINGS],
    load: async () => (await import('./dns/server.js')).openDnsDoor,
  },
  {
    name: 'eureka',
    port: 8761,
    purpose: 'clients of Eureka connect here',
    guests: "Eureka's clients",
    settings: [namespaceOf('clients of Eureka')],
    load: async () => (await import('./eureka/server.js')).openEurekaDoor,
  },
];

/** Those that open when they are asked for. */
export const GUEST_DOORS = DOORS.filter(({ guests }) => guests !== undefined);
