/**
 * A simulated server that registers a managed instance with one TTL check, and reports to a random
 * member each time, as a Consul client behind a load balancer does.
 */

import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import { instancePath } from '../../../../src/common/codec/instance.js';
import type { CheckStatus } from '../../../../src/common/model/health-check.js';
import { ManagedInstances } from '../../../../src/protocols/api/managed-instances.js';
import type { SimCluster, SimProgram } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import type { CallMember } from '../ttl/member-calls.js';
import { INTERNAL_CALLER } from '../ttl/server.js';

export const SERVICES = ['managed-a', 'managed-b'];
const CHECK_ID = 'ttl';
/** Late heartbeats are sent up to this long before or after the TTL runs out. */
const RACE_MS = 200;
/** Servers stop sending heartbeats at any time up to this, which is near the end of the run. */
const LIFETIME_MS_MAX = 12_000;

/** What a server has sent and which responses it has received, for the checker. */
export interface ServerRecord {
  readonly path: string;
  readonly ttlMs: number;
  readonly deregisterAfterMs: number;
  /** The registration and the reports that were acknowledged. */
  readonly acknowledged: { readonly sentMs: number; readonly ackedMs: number }[];
  /** The last time at which a request was sent or began to be handled. */
  lastActiveMs: number;
  /** When the server first asked to be deregistered. */
  leavingMs: number | undefined;
  /** When a deregistration was first acknowledged. */
  leftMs: number | undefined;
}

interface ServerDeps {
  readonly cluster: SimCluster;
  readonly name: string;
  readonly random: SeededRandom;
  readonly callMember: CallMember;
}

export class ManagedServer implements SimProgram {
  readonly name: string;
  readonly record: ServerRecord;
  isGone = false;
  readonly #deps: ServerDeps;
  readonly #target: { readonly service: string; readonly id: string };
  readonly #address: string;
  #status: CheckStatus = 'passing';

  constructor(deps: ServerDeps, index: number) {
    const { name, random } = deps;
    this.name = name;
    this.#deps = deps;
    this.#target = { service: random.pick(SERVICES), id: name };
    this.#address = `10.2.0.${index + 1}`;
    this.record = {
      path: instancePath(this.#target.service, name),
      ttlMs: random.pick([600, 1_000, 1_500]),
      deregisterAfterMs: random.pick([0, 700, 2_000]),
      acknowledged: [],
      lastActiveMs: 0,
      leavingMs: undefined,
      leftMs: undefined,
    };
  }

  /** Registers only once, so that nothing may add the instance again. */
  start(): void {
    const { cluster, random } = this.#deps;
    const { ttlMs, deregisterAfterMs, acknowledged } = this.record;
    const spec = applySpecDefaults({ ...this.#target, address: this.#address, port: 80 });
    const definition = { ttlMs, deregisterAfterMs, protocolData: '' };
    const check = { id: CHECK_ID, kind: 'ttl', status: 'passing', output: '', definition } as const;
    const protocolData = { protocol: 'consul', json: '{}' } as const;
    const registration = { spec, checks: [check], protocolData, replaceChecks: true };
    this.#send((instances) => instances.register(registration, this.#caller));
    this.#scheduleReport();
    cluster.world.schedule(random.below(LIFETIME_MS_MAX), () => this.die());
    // Let another server take the place of one whose registration was probably lost.
    cluster.world.schedule(INTERNAL_CALLER.timeoutMs, () => acknowledged.length > 0 || this.die());
  }

  die(): void {
    this.isGone = true;
  }

  drain(): void {}

  problems(): readonly string[] {
    return [];
  }

  get #caller() {
    return { ...INTERNAL_CALLER, host: this.#address };
  }

  /** Most reports are on time. The others race with the expiry. */
  #scheduleReport(): void {
    const { cluster, random } = this.#deps;
    const { ttlMs } = this.record;
    const isLate = random.below(3) === 0;
    const delayMs = isLate ? ttlMs - RACE_MS + random.below(2 * RACE_MS) : ttlMs / 3;
    cluster.world.schedule(delayMs, () => {
      if (this.isGone) return;
      if (random.below(40) === 0) this.#deregister();
      // Reports continue after a deregistration, and must not bring the instance back.
      this.#report();
      this.#scheduleReport();
    });
  }

  #report(): void {
    const { random } = this.#deps;
    if (random.below(6) === 0) this.#status = random.pick(['passing', 'warning', 'critical']);
    const result = { status: this.#status, output: '' };
    const target = { ...this.#target, checkId: CHECK_ID };
    this.#send((instances) => instances.report(target, result, this.#caller));
  }

  #deregister(): void {
    const { cluster, random, callMember } = this.#deps;
    if (this.record.acknowledged.length === 0) return;
    this.record.leavingMs ??= cluster.world.nowMs();
    callMember(random, async (context) => {
      await new ManagedInstances(context).deregister(this.#target, this.#caller);
      this.record.leftMs ??= cluster.world.nowMs();
    });
  }

  /** Sends a request that restarts the TTL, and records it if it is acknowledged. */
  #send(request: (instances: ManagedInstances) => Promise<void>): void {
    const { cluster, random, callMember } = this.#deps;
    const { world } = cluster;
    const sentMs = world.nowMs();
    callMember(random, async (context) => {
      this.record.lastActiveMs = world.nowMs();
      await request(new ManagedInstances(context));
      world.count('checks: acknowledged reports');
      this.record.acknowledged.push({ sentMs, ackedMs: world.nowMs() });
    });
  }
}
