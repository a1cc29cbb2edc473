/** The workers of a group, each with the production SDK on a simulated machine. */
import { once } from 'node:events';
import type { OwnedKey } from '../../../../src/client/index.js';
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

export class GroupWorkers implements WorkerFleet {
  readonly log = new OwnershipLog();
  readonly #cluster: SimCluster;
  readonly #machines = new Map<string, Machine>();
  /** The sessions in which a function has started, and which the members still have. */
  readonly #sessions = new Set<number>();
  #revision = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  start(firstKey: number): string {
    const name = `w${this.#machines.size}`;
    const random = this.#cluster.world.stream(name);
    const machine = new Machine({ cluster: this.#cluster, name, random, timeoutMs: 5_000 });
    const keys = Array.from({ length: KEY_COUNT }, (_, i) => firstKey + i);
    this.#machines.set(name, machine);
    this.log.workers.set(name, firstKey);
    machine.client
      .group(GROUP_PATH)
      .join({ value: name })
      .then((me) => me.share(keys, (owned) => this.#work(machine, owned)))
      .catch((error) => {
        if (this.log.workers.has(name)) machine.reportViolation(`has failed: ${error}`);
      });
    return name;
  }

  async stop(worker: string, how: 'gracefully' | 'kill'): Promise<void> {
    const machine = this.#machines.get(worker)!;
    this.log.workers.delete(worker);
    if (how === 'kill') {
      this.log.frozen.add(worker);
      return machine.die(machine.random.pick(['exit', 'vanish']));
    }
    machine.process.run(() => void machine.client.close().then(() => machine.die('exit')));
    while (!machine.isDead) await this.wait(10);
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

  /** Runs until its signal aborts, and then needs some time to finish. */
  async #work(machine: Machine, { key, signal, fencingToken }: OwnedKey<number>): Promise<void> {
    const session = machine.client.describe().sessions[0]!.id;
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
    await once(signal, 'abort');
    record('abort');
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
