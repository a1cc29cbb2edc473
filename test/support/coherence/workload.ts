/** The random operations of the coherence test. Few names are used, so that they conflict. */

import { text } from 'node:stream/consumers';
import type { Client, Registration } from '../../../src/client/index.js';
import type { Random } from '../../../src/common/lib/environment.js';
import { writeRelease } from '../builders/release.js';
import type { CoherenceCluster } from './cluster.js';
import { send } from './http.js';

/** The number of IDs of each service. `rare` is often empty. */
const ID_COUNTS = { web: 5, db: 4, rare: 1 };
export const SERVICES = Object.keys(ID_COUNTS) as readonly (keyof typeof ID_COUNTS)[];
const HOSTS = ['127.0.1.1', '127.0.1.2', '127.0.1.3'];
const KEYS = ['config/a', 'config/a/x', 'config/a/y/z', 'config/ab', 'config/b'];
const ACLS = [
  { scheme: 'world', id: 'anyone', permissions: 31 },
  { scheme: 'digest', id: 'other:aGFzaA==', permissions: 31 },
];

export class Workload {
  readonly admin: Client;
  readonly staging: Client;
  readonly cluster: CoherenceCluster;
  /** The open registrations of the default namespace, by service and ID. */
  readonly registrations = new Map<string, Promise<Registration>>();

  constructor(cluster: CoherenceCluster) {
    this.cluster = cluster;
    this.admin = cluster.connect();
    this.staging = cluster.connect('staging');
  }
}

/** The arguments of one operation. It has its own generator, so that timing does not affect them. */
export class Draw {
  readonly service: (typeof SERVICES)[number];
  readonly n: number;
  readonly id: string;
  readonly host: string;
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
    this.service = this.pick(SERVICES);
    this.n = random.below(ID_COUNTS[this.service]);
    this.id = `i${this.n}`;
    this.host = HOSTS[this.n % HOSTS.length]!;
  }

  pick<const T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)]!;
  }

  isOneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  pickStatus() {
    return this.pick(['passing', 'passing', 'passing', 'warning', 'critical']);
  }

  pickFields() {
    const role = this.isOneIn(3) && { role: this.pick(['primary', 'replica']) };
    return {
      zone: this.pick(['a', 'b']),
      weight: this.pick([100, 100, 100, 100, 50, 50, 0]),
      state: this.pick(['UP', 'UP', 'UP', 'UP', 'DRAINING', 'STARTING']),
      tags: { version: this.pick(['1', '2']), ...role },
    };
  }
}

type Operation = (workload: Workload, draw: Draw) => Promise<unknown>;

/** Sends a request from the drawn host to a random member. `route` is a method and a path. */
async function call({ cluster }: Workload, draw: Draw, route: string, body?: unknown) {
  const [method, path] = route.split(' ') as [string, string];
  const { at } = draw.pick(cluster.members);
  const address = path.startsWith('/v1') ? at.consul : at.http;
  const options = { method, body, token: cluster.tokens.root, localAddress: draw.host };
  const response = await send(`${address}${path}`, options);
  const message = await text(response);
  if (response.statusCode! >= 300) throw new Error(`${response.statusCode}: ${message}`);
}

const register: Operation = async ({ admin, registrations }, draw) => {
  const { service, id, host, n } = draw;
  const key = `${service}/${id}`;
  const fields = draw.pickFields();
  if (registrations.has(key)) return (await registrations.get(key)!).set(fields);
  const options = { ...fields, id, signals: false, sessionTimeoutMs: 120_000 } as const;
  const port = 8_000 + 10 * SERVICES.indexOf(service) + n;
  const registration = admin.register(service, { address: host, port }, options);
  registrations.set(key, registration);
  registration.catch(() => registrations.delete(key));
  return registration;
};

const drain: Operation = ({ admin }, { service, id }) =>
  admin.admin.drain(service, id, { force: true });

const undrain: Operation = ({ admin }, { service, id }) => admin.admin.undrain(service, id);

const deregister: Operation = async ({ registrations }, { service, id }) => {
  const registration = registrations.get(`${service}/${id}`);
  registrations.delete(`${service}/${id}`);
  await (await registration)?.close();
};

const grantRead =
  (service: string): Operation =>
  ({ admin }) =>
    admin.admin.access.setRole('changing', [`read ${service}`, 'read /config']);

function inSequence(...operations: readonly Operation[]): Operation {
  return async (workload, draw) => {
    for (const operation of operations) await operation(workload, draw);
  };
}

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  register,
  changeTwice: inSequence(register, register),
  deregister,
  replace: inSequence(deregister, register),
  drain,
  undrain,
  drainBriefly: inSequence(register, drain, undrain),
  changeWhileDrained: inSequence(register, drain, register, undrain),
  inStaging: ({ staging }, draw) => {
    const { service, id, host, n } = draw;
    if (draw.isOneIn(3)) return staging.deregister(service, id);
    const options = { ...draw.pickFields(), id, static: true };
    return staging.register(service, { address: host, port: 6_000 + n }, options);
  },
  drainHost: ({ admin: { admin } }, draw) =>
    draw.isOneIn(3) ? admin.drainHost(draw.host, { force: true }) : admin.undrainHost(draw.host),
  promote: ({ admin: { admin } }, draw) =>
    draw.isOneIn(3) ? admin.resetPrimary(draw.service) : admin.promote(draw.service, draw.id),
  settings: ({ admin }, draw) =>
    admin.admin.setService(draw.service, {
      minimumHealthy: draw.pick([0, 60]),
      fields: draw.isOneIn(2) ? { failOpen: 'on' } : {},
    }),
  split: ({ admin }, draw) => {
    const versions = { tag: 'version', value: '2', oldValues: ['1'], seed: 'abc' };
    const split = draw.isOneIn(3) ? { ...versions, weight: draw.pick([0, 30, 100]) } : undefined;
    return writeRelease(admin, draw.service, { split });
  },
  consulService: (workload, draw) => {
    const id = `${draw.service}-c${draw.n % HOSTS.length}`;
    if (draw.isOneIn(3)) return call(workload, draw, `PUT /v1/agent/service/deregister/${id}`);
    return call(workload, draw, 'PUT /v1/agent/service/register', {
      Name: draw.service,
      ID: id,
      Address: draw.host,
      Port: 7_000 + draw.n,
      Tags: [draw.pick(['x', 'y'])],
      Meta: { version: draw.pick(['1', '2']) },
      Check: { TTL: '1h', Status: draw.pickStatus() },
    });
  },
  hostMaintenance: (workload, draw) =>
    call(workload, draw, `PUT /v1/agent/maintenance?enable=${draw.isOneIn(4)}`),
  hostCheck: (workload, draw) => {
    const check = { Name: 'disk', TTL: '1h', Status: draw.pickStatus() };
    return call(workload, draw, 'PUT /v1/agent/check/register', check);
  },
  externalNode: (workload, draw) => {
    const node = { Node: `ext${draw.n % 2}` };
    if (draw.isOneIn(3)) return call(workload, draw, 'PUT /v1/catalog/deregister', node);
    return call(workload, draw, 'PUT /v1/catalog/register', {
      ...node,
      Address: `10.9.0.${draw.pick([1, 2, 3])}`,
      NodeMeta: { rack: draw.pick(['1', '2']) },
      ...(draw.isOneIn(2) && { Service: { Service: draw.service, Port: 99 } }),
      Check: { CheckID: 'n', Name: 'n', Status: draw.pickStatus() },
    });
  },
  expiring: (workload, draw) => {
    const route = `PUT /api/v1/services/${draw.service}/instances/t${draw.n}?ttl=2s`;
    return call(workload, draw, route, { address: `10.8.0.${1 + draw.n}`, port: 80 });
  },
  deleteService: async ({ admin, registrations }) => {
    const registration = registrations.get('rare/i0');
    registrations.delete('rare/i0');
    await (await registration)?.close();
    await admin.delete('/services/rare', { recursive: true });
  },
  dropSuspects: ({ admin }, { service }) => admin.admin.dropSuspects(service),
  putKey: (workload, draw) =>
    call(workload, draw, `PUT /v1/kv/${draw.pick(KEYS)}?flags=${draw.n}`, draw.pick([1, 2])),
  deleteKey: (workload, draw) =>
    call(workload, draw, `DELETE /v1/kv/${draw.pick(KEYS)}${draw.isOneIn(3) ? '?recurse' : ''}`),
  role: ({ admin }, draw) =>
    admin.admin.access.setRole('changing', [
      `read ${draw.pick(['db', 'rare', '*'])}`,
      `read ${draw.pick(['/config', '/config/a'])}`,
    ]),
  changeWhileDenied: inSequence(grantRead('rare'), register, grantRead('*')),
  // ZooKeeper clients read `web`, and in their protocol a new ACL fires no watch.
  acl: ({ admin }, draw) => admin.setAcl(`/services/db/${draw.id}`, [draw.pick(ACLS)]),
};
