/** The workers of a group on simulated machines: with the SDK, as of 0.2.0, or without the SDK. */
import type { Group, OwnedKey } from '../../../../src/client/index.js';
import { sleep } from '../../../../src/common/lib/time/timeout.js';
import { asSessionId } from '../../../../src/common/model/id-types.js';
import {
  GROUP_PATH,
  KEY_COUNT,
  OUTAGE_MS,
  type OwnershipEvent,
  OwnershipLog,
  type WorkerFleet,
} from '../../../support/client/group-scenario.js';
import type { SimCluster } from '../../interfaces.js';
import { Machine } from './machine.js';
import { PlainWorker } from './plain-clients.js';
import { ReleasedWorker } from './released-worker.js';

const listKeys = (firstKey: number) => Array.from({ length: KEY_COUNT }, (_, i) => firstKey + i);

export class GroupWorkers implements WorkerFleet {
  readonly log = new OwnershipLog();
  /** The keys whose functions throw after a moment, in every worker. */
  readonly throwing = new Set<number>();
  /** The keys whose functions do not return, until they are removed from this set. */
  readonly hanging = new Set<number>();
  readonly #cluster: SimCluster;
  readonly #groups = new Map<string, Group>();
  readonly #plainWorkers = new Map<string, PlainWorker>();
  readonly #releasedWorkers = new Map<string, ReleasedWorker>();
  readonly #machines = new Map<string, Machine>();
  /** The sessions in which a function has started, and which the members still have. */
  readonly #sessions = new Set<number>();
  #revision = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  start(firstKey: number, kind: 'sdk' | 'release' | 'plain' = 'sdk'): string {
    const name = `w${this.#machines.size}`;
    const random = this.#cluster.world.stream(name);
    const machine = new Machine({ cluster: this.#cluster, name, random, timeoutMs: 5_000 });
    this.#machines.set(name, machine);
    this.log.workers.set(name, firstKey);
    if (kind === 'release') void this.#runReleased(machine, listKeys(firstKey));
    else if (kind === 'plain') {
      const options = { path: GROUP_PATH, keys: listKeys(firstKey) };
      const work = (owned: OwnedKey<number>) => this.#work(machine, owned);
      this.#plainWorkers.set(name, new PlainWorker(this.#cluster, machine, options, work));
    } else {
      const group = machine.client.group(GROUP_PATH);
      this.#groups.set(name, group);
      group
        .share(listKeys(firstKey), (owned) => this.#work(machine, owned), { value: name })
        .catch((error) => machine.reportViolation(`has failed: ${error}`));
    }
    return name;
  }

  /** Changes a worker's list in place, unless it is of 0.2.0. */
  setKeys(worker: string, firstKey: number): void {
    const group = this.#groups.get(worker) ?? this.#plainWorkers.get(worker);
    if (group === undefined) return;
    this.log.workers.set(worker, firstKey);
    this.#machines.get(worker)!.process.run(() => group.setKeys(listKeys(firstKey)));
  }

  /** `crash` ends only the process, so its connections close. `kill` may take the machine too. */
  async stop(worker: string, how: 'gracefully' | 'kill' | 'crash'): Promise<void> {
    const machine = this.#machines.get(worker)!;
    this.log.workers.delete(worker);
    if (how !== 'gracefully') {
      this.log.frozen.add(worker);
      return machine.die(how === 'crash' ? 'exit' : machine.random.pick(['exit', 'vanish']));
    }
    const leave = () => this.#plainWorkers.get(worker)?.leave() ?? machine.client.close();
    if (this.#releasedWorkers.has(worker)) this.#releasedWorkers.get(worker)!.leave();
    else machine.process.run(() => void leave().then(() => machine.die('exit')));
    while (!machine.isDead) await this.wait(10);
  }

  /** Returns a node's text, as the most up-to-date member has it. */
  read(path: string): string | undefined {
    const node = this.#machines.values().next().value!.nodeAt(path);
    return node && Buffer.from(node.data).toString();
  }

  pause(worker: string, forMs: number): void {
    this.log.frozen.add(worker);
    this.#machines.get(worker)!.pause(forMs);
  }

  async loseQuorum(): Promise<void> {
    const failing = this.#cluster.members.slice(1);
    for (const member of failing) member.stop('kill');
    await this.wait(OUTAGE_MS);
    for (const member of failing) member.start();
  }

  wait(ms: number): Promise<void> {
    return this.#cluster.world.run(ms, () => this.#recordSessionEnds());
  }

  async #runReleased(machine: Machine, keys: readonly number[]): Promise<void> {
    while (this.log.workers.has(machine.name)) {
      const worker = new ReleasedWorker(machine, GROUP_PATH, keys, (it) => this.#work(machine, it));
      this.#releasedWorkers.set(machine.name, worker);
      await worker.run().catch(() => sleep(machine.time, 200));
    }
    machine.die('exit');
  }

  /** Runs until its signal aborts, and then needs some time to finish. */
  async #work(machine: Machine, owned: OwnedKey<number>): Promise<void> {
    const { key, stopped, fencingToken } = owned;
    const node = this.#plainWorkers.get(machine.name)?.node;
    const session =
      node === undefined
        ? machine.client.describe().sessions.at(-1)!.id
        : machine.nodeAt(node)!.stat.owner;
    const record = (type: OwnershipEvent['type']): void =>
      this.log.record(machine.name, {
        type,
        key,
        token: fencingToken,
        session,
        atMs: machine.atMs,
      });
    this.#sessions.add(session);
    record('start');
    // Only the current SDK calls a function again.
    const throws = this.throwing.has(key) && this.#groups.has(machine.name);
    await (throws ? sleep(machine.time, 50, owned.signal) : stopped);
    record('abort');
    if (throws) {
      record('return');
      throw new Error('a bad record');
    }
    while (this.hanging.has(key)) await sleep(machine.time, 100);
    const finishMs = machine.random.pick([0, 0, 5, 200]);
    await new Promise<void>((resolve) => machine.time.after(finishMs, resolve));
    record('return');
  }

  #recordSessionEnds(): void {
    for (const { member } of this.#cluster.members) {
      const tree = member?.core.tree;
      if (tree === undefined || tree.revision <= this.#revision) continue;
      this.#revision = tree.revision;
      for (const session of this.#sessions) {
        if (tree.session(asSessionId(session)) !== undefined) continue;
        this.#sessions.delete(session);
        this.log.sessionEnds.set(session, tree.revision);
      }
    }
  }
}
