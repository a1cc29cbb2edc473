/**
 * A seeded simulation of the callers of one service, in virtual time. Each caller has a real load
 * balancer. Calls arrive at random (a Poisson process), and are not retried.
 */

import { resolveBalancingConfig } from '../../../src/client/discovery/balancing-config.js';
import { LoadBalancer } from '../../../src/client/discovery/load-balancer.js';
import type { DiscoverOptions } from '../../../src/client/index.js';
import type { Random } from '../../../src/common/lib/environment.js';
import type { Release } from '../../../src/common/model/release.js';
import type { Split } from '../../../src/common/model/split.js';
import { seededRandom } from '../../unit/client/balancers/support.js';
import { instance } from '../builders/instance.js';
import { toServiceNode } from '../builders/release.js';
import { SynchronousTime } from './synchronous-time.js';

export interface Traffic {
  readonly callers: number;
  /** The calls per second of all callers together. */
  readonly perSecond: number;
}

export const TRAFFIC = {
  'one busy caller': { callers: 1, perSecond: 2_000 },
  'one quiet caller': { callers: 1, perSecond: 1 },
  '40 quiet callers': { callers: 40, perSecond: 40 },
} as const satisfies Record<string, Traffic>;

/** A server, which takes 5 to 15 ms for a successful call. */
export interface Server {
  readonly weight?: number;
  readonly version?: string;
  failureRate?: number;
  /** The duration of a failed call. Default: 1 ms. */
  failureMs?: number;
}

export interface CallCounts {
  requests: number;
  failures: number;
}

interface ModelOptions extends Traffic, Pick<DiscoverOptions, 'policy' | 'balancing'> {
  readonly servers: readonly Server[];
  readonly seed: number;
}

export class BalancingModel {
  readonly #options: ModelOptions;
  readonly #time = new SynchronousTime();
  readonly #random: Random;
  readonly #balancers: readonly LoadBalancer[];

  constructor(options: ModelOptions) {
    this.#options = options;
    this.#random = seededRandom(options.seed);
    const deps = {
      service: 'web',
      time: this.#time,
      random: this.#random,
      getSubsetSeed: () => 0,
      onHealthEvent: () => {},
      trackCalls: () => {},
      onNewVersionFailure: () => {},
    };
    const instances = options.servers.map(({ weight = 100, version = '7' }, i) =>
      instance({ id: String(i), weight, tags: { version } }),
    );
    const config = this.#resolveConfig({});
    this.#balancers = Array.from({ length: options.callers }, () => new LoadBalancer(deps, config));
    for (const balancer of this.#balancers) balancer.setInstances(instances);
  }

  setSplit(split: Split): void {
    const config = this.#resolveConfig({ split });
    for (const balancer of this.#balancers) balancer.setConfig(config);
  }

  /** Starts `count` calls, and returns how many each server receives and fails. */
  run(count: number): CallCounts[] {
    const { servers, callers, perSecond } = this.#options;
    const counts = servers.map(() => ({ requests: 0, failures: 0 }));
    for (let i = 0; i < count; i++) {
      this.#time.advance((-Math.log(1 - this.#draw()) * 1_000) / perSecond);
      const handle = this.#balancers[this.#random.below(callers)]!.acquire()!;
      const index = Number(handle.instance.id);
      const { failureRate = 0, failureMs = 1 } = servers[index]!;
      const fails = this.#draw() < failureRate;
      const durationMs = fails ? failureMs : 5 + 10 * this.#draw();
      this.#time.after(durationMs, () => handle.report(fails ? 'error' : 'ok'));
      counts[index]!.requests++;
      if (fails) counts[index]!.failures++;
    }
    return counts;
  }

  #resolveConfig(release: Release) {
    return resolveBalancingConfig(this.#options, toServiceNode(release), '');
  }

  #draw(): number {
    return this.#random.below(2 ** 32) / 2 ** 32;
  }
}

export function createServers(count: number, fields: Server = {}): Server[] {
  return Array.from({ length: count }, () => ({ ...fields }));
}

export function sumCounts(counts: readonly CallCounts[]): CallCounts {
  return counts.reduce((a, b) => ({
    requests: a.requests + b.requests,
    failures: a.failures + b.failures,
  }));
}
