/**
 * Nemesis, as in Jepsen: injects a random fault every few seconds, chosen from the seed. Faults can
 * overlap, and each reverts itself. One member is never killed, so that its resource usage after
 * hours can be compared with that after minutes; all other faults affect it too.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FaultCluster } from './cluster.js';
import type { RigRun } from './run.js';
import { canInjectSyncFaults, withFailingSync, withSlowSyncs } from './syncs.js';

export interface NemesisOptions {
  readonly rig: FaultCluster;
  readonly run: RigRun;
  /** Range of the time between the starts of two faults. */
  readonly pauseMs: readonly [number, number];
}

type Fault = (nemesis: Nemesis) => Promise<unknown>;

/**
 * Maximum number of concurrent faults, so that slow faults cannot pile up and keep the run from
 * finishing.
 */
const CONCURRENT_FAULTS_MAX = 3;
const FLAP_MS = 200;

const FAULTS: Readonly<Record<string, Fault>> = {
  'leader killed': async (nemesis) => nemesis.killOne(await nemesis.leader()),
  'member killed': (nemesis) => nemesis.killOne(nemesis.anyKillable()),
  'several killed': (nemesis) => nemesis.killSeveral(),
  'crash loop': (nemesis) => nemesis.crashLoop(),
  'graceful stop': (nemesis) => nemesis.terminateGracefully(),
  'leader paused': async (nemesis) => nemesis.pauseOne(await nemesis.leader()),
  'member paused': (nemesis) => nemesis.pauseOne(nemesis.anyRunning()),
  'leader isolated': async (nemesis) => nemesis.isolate(await nemesis.leader()),
  'member isolated': (nemesis) => nemesis.isolate(nemesis.anyRunning()),
  'random halves': (nemesis) => nemesis.partitionRandomly(),
  'one-way cut': (nemesis) => nemesis.cutOneWay(),
  bridge: (nemesis) => nemesis.bridge(),
  'flapping link': (nemesis) => nemesis.flap(),
  'slow and lossy links': (nemesis) => nemesis.slowLinks(),
  'thin link': (nemesis) => nemesis.limitBandwidth(),
  'links cut in a message': (nemesis) => nemesis.cutInMessages(),
  'client cut off': (nemesis) => nemesis.cutClient(),
  'client dies': (nemesis) => nemesis.options.run.replaceClient(),
  ...(canInjectSyncFaults && {
    'slow disk': (nemesis: Nemesis) => nemesis.slowDisk(),
    'failing disk': (nemesis: Nemesis) => nemesis.failDisk(),
  }),
};

export class Nemesis {
  readonly options: NemesisOptions;
  readonly counts = new Map<string, number>();
  readonly problems: string[] = [];
  readonly #rig: FaultCluster;
  /** Members whose process a fault is acting on. Other faults leave them alone meanwhile. */
  readonly #busyMembers = new Set<string>();
  readonly #activeFaults = new Set<Promise<void>>();
  #isStopping = false;
  #loop: Promise<void> | undefined;

  constructor(options: NemesisOptions) {
    this.options = options;
    this.#rig = options.rig;
  }

  start(): void {
    this.#loop = this.#run();
  }

  /**
   * Stops injecting faults. Resolves once all faults are reverted and every member has been started
   * again.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#loop;
    await Promise.all(this.#activeFaults);
    this.#rig.heal();
  }

  // ---- Target selection ----

  async leader(): Promise<string> {
    return this.#rig.untilLeader(2_000).catch(() => this.anyRunning());
  }

  anyRunning(): string {
    return this.#pick(this.#rig.names);
  }

  anyKillable(): string {
    return this.#pick(this.#killable);
  }

  get #killable(): string[] {
    return this.#rig.names.slice(0, -1);
  }

  // ---- Process faults ----

  killOne(name: string): Promise<void> {
    const victim = this.#killable.includes(name) ? name : this.anyKillable();
    return this.#withMember(victim, async () => {
      await this.#rig.kill(victim);
      await this.#sleepRandom(300, 4_000);
      this.#rig.startMember(victim);
      await this.#rig.untilReady([victim]).catch(() => undefined);
    });
  }

  async killSeveral(): Promise<void> {
    await Promise.all(this.#killable.map((name) => this.killOne(name)));
  }

  crashLoop(): Promise<void> {
    const name = this.anyKillable();
    return this.#withMember(name, async () => {
      for (let i = 0; i < 4; i++) {
        await this.#rig.kill(name);
        this.#rig.startMember(name);
        await this.#sleepRandom(500, 2_000);
      }
    });
  }

  terminateGracefully(): Promise<void> {
    const name = this.anyKillable();
    return this.#withMember(name, async () => {
      const { code, signal } = await this.#rig.terminate(name);
      if (code !== 0) this.problems.push(`${name} exited with ${code ?? signal} after SIGTERM`);
      this.#rig.startMember(name);
    });
  }

  pauseOne(name: string): Promise<void> {
    return this.#withMember(name, async () => {
      this.#rig.pause(name);
      await this.#sleepRandom(500, 5_000);
      this.#rig.resume(name);
    });
  }

  // ---- Network faults ----

  isolate(name: string): Promise<void> {
    const undo = this.#rig.isolate(name, this.#chance(0.5) ? 'silent' : 'reset');
    return this.#undoLater(undo, [1_000, 6_000]);
  }

  partitionRandomly(): Promise<void> {
    const { names } = this.#rig;
    const left = names.filter(() => this.#chance(0.5));
    const right = names.filter((name) => !left.includes(name));
    return this.#undoLater(this.#rig.partition([left, right]), [1_000, 5_000]);
  }

  async cutOneWay(): Promise<void> {
    const name = await this.leader();
    const { names } = this.#rig;
    const dropsInbound = this.#chance(0.5);
    const undo = dropsInbound
      ? this.#rig.blockOneWay(names, [name])
      : this.#rig.blockOneWay([name], names);
    await this.#undoLater(undo, [1_000, 5_000]);
  }

  bridge(): Promise<void> {
    const a = this.anyRunning();
    const b = this.#pick(this.#rig.names.filter((name) => name !== a));
    const undo = this.#rig.breakLinks([[a, b]], 'silent', `between ${a} and ${b}`);
    return this.#undoLater(undo, [2_000, 8_000]);
  }

  async flap(): Promise<void> {
    const name = this.anyRunning();
    for (let i = 0; i < 12; i++) {
      await this.#undoLater(this.#rig.isolate(name), [FLAP_MS, FLAP_MS]);
      await sleep(FLAP_MS);
    }
  }

  slowLinks(): Promise<void> {
    const loss = 0.2 * this.#rig.random();
    const undo = this.#rig.applyToAllLinks({ delayMs: [5, 5 + 95 * this.#rig.random()], loss });
    return this.#undoLater(undo, [2_000, 8_000]);
  }

  limitBandwidth(): Promise<void> {
    return this.#undoLater(this.#rig.applyToAllLinks({ bytesPerSecond: 125_000 }), [2_000, 8_000]);
  }

  async cutInMessages(): Promise<void> {
    for (let i = 0; i < 5; i++) {
      const cutAtByte = 1 + Math.floor(20_000 * this.#rig.random());
      await this.#undoLater(this.#rig.applyToAllLinks({ cutAtByte }), [300, 1_000]);
    }
  }

  // ---- Client faults ----

  cutClient(): Promise<void> {
    const { rig, run } = this.options;
    const client = this.#pick(run.clients);
    const memberLinks = rig.names.map((member) => [client, member] as const);
    const undo = rig.breakLinks(memberLinks, this.#chance(0.5) ? 'silent' : 'reset', client);
    return this.#undoLater(undo, [500, 8_000]);
  }

  // ---- Disk faults ----

  slowDisk(): Promise<void> {
    const name = this.anyRunning();
    const delayMs = Math.round(50 + 450 * this.#rig.random());
    return this.#withMember(name, async () => {
      this.#rig.logAction('slow disk', `${name}, ${delayMs} ms a sync`);
      const undo = await withSlowSyncs(this.#rig.member(name).pid!, delayMs);
      await this.#sleepRandom(1_000, 5_000);
      await undo();
    });
  }

  /**
   * Makes a member's fsync fail. The member must exit by itself, and then recover from its disk.
   */
  failDisk(): Promise<void> {
    const name = this.anyKillable();
    return this.#withMember(name, async () => {
      this.#rig.logAction('failing disk', name);
      this.#rig.expectExit(name);
      const undo = await withFailingSync(this.#rig.member(name).pid!);
      const exited = this.#rig.exited(name).then(() => true);
      const hasExited = await Promise.race([exited, sleep(8_000).then(() => false)]);
      await undo();
      if (!hasExited) {
        // The member wrote nothing in that time, so no fsync failed. Kill it instead.
        await this.#rig.kill(name);
      }
      this.#rig.startMember(name);
      await this.#rig.untilReady([name]).catch(() => undefined);
    });
  }

  // ---- Scheduling ----

  async #run(): Promise<void> {
    const kinds = Object.keys(FAULTS);
    while (!this.#isStopping) {
      const kind = this.#pick(kinds);
      if (this.#activeFaults.size < CONCURRENT_FAULTS_MAX) this.#startFault(kind);
      await this.#sleepRandom(...this.options.pauseMs);
    }
  }

  #startFault(kind: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    const fault = FAULTS[kind]!(this)
      .catch((error: unknown) => void this.problems.push(`${kind}: ${error}`))
      .then(() => void this.#activeFaults.delete(fault));
    this.#activeFaults.add(fault);
  }

  async #withMember(name: string, action: () => Promise<void>): Promise<void> {
    if (this.#busyMembers.has(name) || this.#rig.member(name).pid === undefined) return;
    this.#busyMembers.add(name);
    try {
      await action();
    } finally {
      this.#busyMembers.delete(name);
    }
  }

  async #undoLater(undo: () => void, ms: readonly [number, number]): Promise<void> {
    await this.#sleepRandom(...ms);
    undo();
  }

  /**
   * Sleeps for a random time in the range. Long sleeps are cut short when the nemesis is stopping.
   */
  async #sleepRandom(minMs: number, maxMs: number): Promise<void> {
    const untilMs = performance.now() + minMs + this.#rig.random() * (maxMs - minMs);
    while (performance.now() < untilMs && !(this.#isStopping && minMs > FLAP_MS)) {
      await sleep(Math.max(0, Math.min(100, untilMs - performance.now())));
    }
  }

  #chance(probability: number): boolean {
    return this.#rig.random() < probability;
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#rig.random() * items.length)]!;
  }
}
