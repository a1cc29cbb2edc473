/**
 * A simulated server with a managed instance, and the members that probe it. Its probes time out
 * while it is cut off.
 */

import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../../src/common/model/access.js';
import type { CheckResult, CheckSpec, Probe } from '../../../../src/common/model/health-check.js';
import { ManagedInstances } from '../../../../src/protocols/api/managed-instances.js';
import type { SimCluster } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import type { CallMember } from '../ttl/member-calls.js';
import { INTERNAL_CALLER } from '../ttl/server.js';

const CHECK_ID = 'tcp';
const PASSING: CheckResult = { status: 'passing', output: '' };
const TIMED_OUT: CheckResult = { status: 'critical', output: '', timedOut: true };
const MEMBER_CALLER = { ...INTERNAL_CALLER, principal: { identities: [LOCAL_MEMBER_IDENTITY] } };

interface ServerDeps {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly callMember: CallMember;
}

interface ServerOptions {
  readonly service: string;
  readonly id: string;
  readonly address: string;
  readonly ttlMs: number;
  isCutOff(): boolean;
}

export class ProbedServer {
  readonly #deps: ServerDeps;
  readonly #options: ServerOptions;
  readonly #intervalMs: number;
  #isRegistered = false;
  #stop: (() => void) | undefined;

  constructor(deps: ServerDeps, options: ServerOptions) {
    this.#deps = deps;
    this.#options = options;
    this.#intervalMs = Math.floor(options.ttlMs / 3);
  }

  start(): void {
    const { cluster, random, callMember } = this.#deps;
    const tick = () =>
      callMember(random, (context) => {
        const instances = new ManagedInstances(context);
        return this.#isRegistered ? this.#probe(instances) : this.#register(instances);
      });
    tick();
    this.#stop = cluster.world.every(this.#intervalMs, tick);
  }

  die(): void {
    this.#stop?.();
  }

  async #register(instances: ManagedInstances): Promise<void> {
    const { service, id, address, ttlMs, isCutOff } = this.#options;
    if (isCutOff()) return;
    const probe: Probe = {
      target: { kind: 'tcp', host: address, port: 80 },
      intervalMs: this.#intervalMs,
      timeoutMs: this.#intervalMs,
      successesBeforePassing: 1,
      failuresBeforeCritical: 1,
    };
    const definition = { ttlMs, deregisterAfterMs: 0, protocolData: '', probe };
    const checks: CheckSpec[] = [{ id: CHECK_ID, kind: 'tcp', ...PASSING, definition }];
    const spec = applySpecDefaults({ service, id, address, port: 80 });
    await instances.register(
      { spec, checks, protocolData: { protocol: 'consul', json: '{}' }, replaceChecks: true },
      { ...INTERNAL_CALLER, host: address },
    );
    this.#isRegistered = true;
  }

  #probe(instances: ManagedInstances): Promise<void> {
    const { service, id, isCutOff } = this.#options;
    const result = isCutOff() ? TIMED_OUT : PASSING;
    return instances.report({ service, id, checkId: CHECK_ID }, result, MEMBER_CALLER);
  }
}
