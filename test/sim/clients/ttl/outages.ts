/**
 * Services whose instances are cut off from the cluster together, so that suspects are listed, held
 * and ended (M1 to M5). Each program is one service. Faults alone hardly ever cause this: every new
 * leader restarts the session timers.
 */

import { SUSPECT_TIMEOUT_FIELD } from '../../../../src/common/codec/balancing-fields.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import { withLocalClient } from '../../../../src/protocols/api/local-client.js';
import type { Fleet, SimCluster, SimProgram } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { ProbedServer } from '../managed/probed-server.js';
import { type CallMember, createMemberCaller } from './member-calls.js';
import { INTERNAL_CALLER, TtlServer } from './server.js';

const TTL_MS = 2_000;
/** The faults last 6 s, and a stable leader follows for as long. */
const STABLE_FROM_MS = 6_500;
/**
 * Duration of an outage: long enough for every instance to time out and for the leader to evaluate
 * that.
 */
const OUTAGE_MS = TTL_MS + 1_100;
/** Instances start, and so send heartbeats and return, up to this far apart. */
const STAGGER_MS = 500;
const SETTINGS_RETRY_MS = 400;

/** With `isProbed`, the instances are managed and their probes time out, rather than their sessions. */
export function createOutageFleet(cluster: SimCluster, isProbed: boolean): Fleet {
  const callMember = createMemberCaller(cluster);
  let services = 0;
  return {
    name: 'outages',
    paths: [],
    checks: [],
    create: (name, random) =>
      new Service({ cluster, name, random, callMember, isProbed }, services++),
  };
}

interface ServiceDeps {
  readonly cluster: SimCluster;
  readonly name: string;
  readonly random: SeededRandom;
  readonly callMember: CallMember;
  readonly isProbed: boolean;
}

class Service implements SimProgram {
  readonly name: string;
  readonly isGone = false;
  readonly #deps: ServiceDeps;
  /**
   * True if the service's outage begins after fault injection ends. Otherwise its suspects are
   * meant to expire under a new leader.
   */
  readonly #isOutageAfterFaults: boolean;
  readonly #servers: readonly Pick<SimProgram, 'start' | 'die'>[];

  constructor(deps: ServiceDeps, index: number) {
    const { cluster, name, random, callMember, isProbed } = deps;
    this.name = name;
    this.#deps = deps;
    const size = random.pick([2, 2, 3, 3, 3, 4]);
    const cutOffCount = random.pick([size, size, size, size - 1]);
    this.#isOutageAfterFaults = random.below(3) > 0;
    const afterMs = this.#isOutageAfterFaults
      ? STABLE_FROM_MS + random.below(500)
      : 1_000 + random.below(5_000);
    const fromMs = cluster.world.nowMs() + afterMs;
    const returningCount = random.pick([0, 0, 1, size - 1, size]);
    this.#servers = Array.from({ length: size }, (_, i) => {
      const untilMs = i < returningCount ? fromMs + OUTAGE_MS : Number.POSITIVE_INFINITY;
      const isCutOff = () =>
        i < cutOffCount && cluster.world.nowMs() >= fromMs && cluster.world.nowMs() < untilMs;
      const id = `${name}-${i}`;
      const options = { service: name, address: `10.1.${index}.${i + 1}`, ttlMs: TTL_MS, isCutOff };
      return isProbed
        ? new ProbedServer({ cluster, random, callMember }, { ...options, id })
        : new TtlServer(cluster, id, random, { ...options, isSteady: true });
    });
  }

  start(): void {
    const { cluster, random } = this.#deps;
    for (const server of this.#servers)
      cluster.world.schedule(random.below(STAGGER_MS), () => server.start());
    this.#configure();
  }

  die(): void {
    for (const server of this.#servers) server.die();
  }

  drain(): void {}

  problems(): readonly string[] {
    return [];
  }

  /** Writes the service's settings, and retries until a member confirms them. */
  #configure(): void {
    const { cluster, random, callMember } = this.#deps;
    const minimumHealthy = random.pick([0, 0, 0, 60]);
    const fields = {
      [SUSPECT_TIMEOUT_FIELD]: `${random.pick(this.#isOutageAfterFaults ? [1_000, 300_000, 300_000] : [4_000, 6_000])}`,
    };
    const data = encodeSettings({ policy: '', minimumHealthy, fields });
    const settings = { service: this.name, data, version: -1, actor: '', reason: '' };
    const stop = cluster.world.every(SETTINGS_RETRY_MS, () =>
      callMember(random, async (context) => {
        await withLocalClient(context, INTERNAL_CALLER, (client) =>
          client.write({ kind: 'setSettings', ...settings }, 0),
        );
        stop();
      }),
    );
  }
}
