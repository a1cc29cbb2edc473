/**
 * Simulates an overloaded host: one member is killed, and the others and their clients are paused
 * for a third of each second. A client that writes continuously must make progress whenever a newly
 * connected client does (I22).
 *
 * Only time with a leader counts. If the election timeout is shorter than the pauses, there may be
 * no leader for seconds, which is not the client's fault. Nor does time count in which writes wait
 * for a member's forwarding window: the tiny windows of some seeds saturate one member, and a new
 * client may choose another.
 */
import { isRollcallError } from '../../src/client/index.js';
import { Machine } from './clients/sdk/machine.js';
import type { SimCluster } from './interfaces.js';
import type { SeededRandom } from './world.js';

const WRITERS = 4;
const WRITES_EVERY_MS = 40;
const SECOND_MS = 1_000;
const POLL_MS = 20;
const PAUSE_MS = 333;
/** Call timeout. It is about the response time under this load, so many calls time out. */
const TIMEOUT_MS = 1_000;
/**
 * Longest allowed stall of a writer: enough for an election and for detecting an unresponsive
 * member.
 */
const HUNG_MS_MAX = 4_000;

interface Writer {
  readonly machine: Machine;
  /** Time of the writer's last successful write, counting only time with a leader. */
  lastWriteMs: number;
  /** Longest period in which this writer made no progress while a new client did. */
  hungMs: number;
}

export class OverloadScenario {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #writers: readonly Writer[];
  #probeCount = 0;
  #leaderTimeMs = 0;

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#writers = Array.from({ length: WRITERS }, (_, i) => ({
      machine: this.#createMachine(`writer-${i}`),
      lastWriteMs: 0,
      hungMs: 0,
    }));
  }

  /** Starts the scenario. Returns a function that stops it and checks the writers. */
  start(): () => void {
    const { world, members, problem } = this.#cluster;
    world.count('rolling pauses');
    const killedMember = this.#random.pick(members);
    killedMember.stop('kill');
    const stops = members.map((member) => this.#everySecond(() => member.pause(PAUSE_MS)));
    for (const writer of this.#writers) {
      const { machine } = writer;
      stops.push(this.#everySecond(() => machine.pause(PAUSE_MS)));
      machine.every(WRITES_EVERY_MS, () => write(machine, () => this.#recordWrite(writer)));
    }
    stops.push(world.every(SECOND_MS, () => this.#probeWithNewClient()));
    stops.push(world.every(POLL_MS, () => this.#accumulateLeaderTime()));
    return () => {
      for (const stop of stops) stop();
      for (const { machine, hungMs } of this.#writers) {
        machine.die('exit');
        const text = `${machine.name} completed no write for ${hungMs.toFixed(0)} ms, although new clients did`;
        if (hungMs > HUNG_MS_MAX) problem(`I22: ${text}`);
      }
    };
  }

  #createMachine(name: string): Machine {
    const cluster = this.#cluster;
    const random = cluster.world.stream(name);
    return new Machine({ cluster, name, random, timeoutMs: TIMEOUT_MS });
  }

  /** Calls `pause` at a random moment of each second. */
  #everySecond(pause: () => void): () => void {
    const { world } = this.#cluster;
    const spareMs = SECOND_MS - PAUSE_MS;
    return world.every(SECOND_MS, () => world.schedule(this.#random.below(spareMs), pause));
  }

  #recordWrite(writer: Writer): void {
    writer.lastWriteMs = this.#leaderTimeMs;
  }

  #accumulateLeaderTime(): void {
    const hasLeader = this.#cluster.members.some(
      ({ member }) => member?.core.raft.isReady === true,
    );
    const isSaturated = this.#cluster.members.some(
      ({ member }) => member?.core.parts.originQueue.hasUnsent,
    );
    if (hasLeader && !isSaturated) this.#leaderTimeMs += POLL_MS;
  }

  /**
   * Starts a new client that writes once and exits, and compares its progress with the long-running
   * writers.
   */
  #probeWithNewClient(): void {
    const probeStartMs = this.#leaderTimeMs;
    const machine = this.#createMachine(`newcomer-${this.#probeCount++}`);
    write(machine, () => {
      for (const writer of this.#writers) {
        if (writer.lastWriteMs >= probeStartMs) continue;
        writer.hungMs = Math.max(writer.hungMs, this.#leaderTimeMs - writer.lastWriteMs);
      }
    });
    machine.process.after(SECOND_MS + TIMEOUT_MS, () => machine.die('exit'));
  }
}

/**
 * Sends one write. NODE_EXISTS also counts as success, because the request went through the log.
 */
function write(machine: Machine, onResponse: () => void): void {
  machine.process.run(() => {
    machine.client.create(`/${machine.name}`).then(onResponse, (error: unknown) => {
      if (isRollcallError(error, 'NODE_EXISTS')) onResponse();
    });
  });
}
