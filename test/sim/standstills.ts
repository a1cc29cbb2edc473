/**
 * Simulates an overloaded host: one member is killed, and the others and their clients are paused
 * for a third of each second. A client that writes continuously must make progress whenever a newly
 * connected client does (I22).
 *
 * Only time with a leader counts. If the election timeout is shorter than the pauses, there may be
 * no leader for seconds, which is not the client's fault.
 */
import { isRollcallError } from '../../src/client/index.js';
import { Machine } from './clients/sdk/machine.js';
import type { SimCluster } from './parts.js';
import type { SeededRandom } from './world.js';

const WRITERS = 4;
const WRITES_EVERY_MS = 40;
const SECOND_MS = 1_000;
const LOOK_MS = 20;
const STANDS_STILL_MS = 333;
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
  writtenMs: number;
  /** Longest period in which this writer made no progress while a new client did. */
  hungMs: number;
}

export class Standstills {
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #writers: readonly Writer[];
  #newcomers = 0;
  #ledMs = 0;

  constructor(cluster: SimCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#writers = Array.from({ length: WRITERS }, (_, i) => ({
      machine: this.#createMachine(`writer-${i}`),
      writtenMs: 0,
      hungMs: 0,
    }));
  }

  /** Starts the scenario. Returns a function that stops it and checks the writers. */
  start(): () => void {
    const { world, members, problem } = this.#cluster;
    world.count('everybody stands still by turns');
    const lost = this.#random.pick(members);
    lost.stop('kill');
    const stops = members.map((member) => this.#everySecond(() => member.pause(STANDS_STILL_MS)));
    for (const writer of this.#writers) {
      const { machine } = writer;
      stops.push(this.#everySecond(() => machine.pause(STANDS_STILL_MS)));
      machine.every(WRITES_EVERY_MS, () => write(machine, () => this.#wrote(writer)));
    }
    stops.push(world.every(SECOND_MS, () => this.#compare()));
    stops.push(world.every(LOOK_MS, () => this.#look()));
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
    const spareMs = SECOND_MS - STANDS_STILL_MS;
    return world.every(SECOND_MS, () => world.schedule(this.#random.below(spareMs), pause));
  }

  #wrote(writer: Writer): void {
    writer.writtenMs = this.#ledMs;
  }

  #look(): void {
    const isLed = this.#cluster.members.some(({ member }) => member?.core.raft.isReady === true);
    if (isLed) this.#ledMs += LOOK_MS;
  }

  /**
   * Starts a new client that writes once and exits, and compares its progress with the long-running
   * writers.
   */
  #compare(): void {
    const cameMs = this.#ledMs;
    const machine = this.#createMachine(`newcomer-${this.#newcomers++}`);
    write(machine, () => {
      for (const writer of this.#writers) {
        if (writer.writtenMs >= cameMs) continue;
        writer.hungMs = Math.max(writer.hungMs, this.#ledMs - writer.writtenMs);
      }
    });
    machine.process.after(SECOND_MS + TIMEOUT_MS, () => machine.die('exit'));
  }
}

/**
 * Sends one write. NODE_EXISTS also counts as success, because the request went through the log.
 */
function write(machine: Machine, answered: () => void): void {
  machine.process.run(() => {
    machine.client.create(`/${machine.name}`).then(answered, (error: unknown) => {
      if (isRollcallError(error, 'NODE_EXISTS')) answered();
    });
  });
}
