/**
 * The columns of the matrix. They run in this order, and each starts from the state that the
 * previous one has left. Servers are numbered as in site.ts.
 */
import { DUBBO_SERVICES, type Service } from './callers.js';
import type { Site } from './site.js';

export type SituationName =
  | 'Spread over 2'
  | 'Join'
  | 'STARTING'
  | 'Spread over 4'
  | 'Critical check'
  | 'Drain'
  | 'Undrain'
  | 'Out of service'
  | 'Standby region'
  | 'Idle version'
  | 'Crash'
  | 'Failover'
  | 'All drained';

export interface Situation {
  readonly name: SituationName;
  /** The services that can be in this situation. Default: all. */
  readonly services?: readonly Service[];
  /** Runs once, before `change`. */
  readonly prepare?: (site: Site) => Promise<unknown>;
  /** Runs for each service. The time that a caller needs counts from its end. */
  readonly change: (site: Site, service: Service) => Promise<unknown>;
  /** Runs for each service, after the calls have been counted. */
  readonly undo?: (site: Site, service: Service) => Promise<unknown>;
  /** The servers that must get calls. Any other must stop getting them. */
  readonly servers: readonly number[];
  /**
   * The servers that must not get a single call. `change` adds them first, and then starts one that
   * must get calls. A caller that calls the latter has therefore had a list with all of them.
   */
  readonly excluded?: readonly number[];
  /** Whether the servers must get equal shares. */
  readonly isEven?: boolean;
}

const LOCAL = [1, 2, 3, 4];
const REMOTE = [11, 12];

const setChecks = (status: 'critical' | 'passing') => (site: Site, service: Service) =>
  Promise.all([3, 4].map((server) => site.setCheck(service, server, status)));

export const SITUATIONS: readonly Situation[] = [
  { name: 'Spread over 2', change: async () => {}, servers: [1, 2], isEven: true },
  { name: 'Join', change: (site, service) => site.start(service, 3), servers: [1, 2, 3] },
  {
    name: 'STARTING',
    services: ['web', 'rpc'],
    prepare: (site) => Promise.all(DUBBO_SERVICES.map((service) => site.start(service, 4))),
    change: async (site, service) => {
      await site.start(service, 5, { state: 'STARTING' });
      await site.start(service, 4);
    },
    undo: (site, service) => site.deregister(service, 5),
    servers: LOCAL,
    excluded: [5],
  },
  { name: 'Spread over 4', change: async () => {}, servers: LOCAL, isEven: true },
  {
    name: 'Critical check',
    change: setChecks('critical'),
    undo: setChecks('passing'),
    servers: [1, 2],
  },
  { name: 'Drain', change: (site, service) => site.drain(service, [1, 2]), servers: [3, 4] },
  { name: 'Undrain', change: (site, service) => site.undrain(service, [1, 2]), servers: LOCAL },
  {
    name: 'Out of service',
    services: ['web'],
    change: (site) => site.setSpringStatus(2, 'OUT_OF_SERVICE'),
    undo: (site) => site.setSpringStatus(2, 'UP'),
    servers: [1, 3, 4],
  },
  {
    name: 'Standby region',
    prepare: (site) => site.importWest(),
    change: (site, service) => site.start(service, 6),
    servers: [...LOCAL, 6],
    excluded: REMOTE,
  },
  {
    name: 'Idle version',
    change: async (site, service) => {
      await site.network.run(`split ${service} build=2 --weight 0`);
      await site.start(service, 8, { build: 2 });
      await site.start(service, 7);
    },
    servers: [...LOCAL, 6, 7],
    excluded: [8],
  },
  { name: 'Crash', change: (site) => site.crash(), servers: LOCAL },
  {
    name: 'Failover',
    change: async (site, service) => {
      await site.network.run(`services set ${service} --regions east,west`);
      await site.drain(service, LOCAL, '--force');
    },
    servers: REMOTE,
  },
  // It is last, because HAProxy's round robin can skip a server for a thousand calls afterwards.
  {
    name: 'All drained',
    change: (site, service) => site.drain(service, REMOTE, '--force'),
    servers: [],
  },
];
