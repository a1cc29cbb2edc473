/**
 * Nemesis, as in Jepsen: injects a random fault every few seconds, chosen from the seed. Faults can
 * overlap, and each reverts itself. One member is never killed, so that its resource usage after
 * hours can be compared with that after minutes; all other faults affect it too.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Rig } from './rig.js';
import type { RigRun } from './rig-run.js';
import { syncsMayBeHarmed, withFailingSync, withSlowSyncs } from './rig-syncs.js';

export interface NemesisOptions {
  readonly rig: Rig;
  readonly run: RigRun;
  /** Range of the time between the starts of two faults. */
  readonly pauseMs: readonly [number, number];
}

type Act = (nemesis: Nemesis) => Promise<unknown>;

/**
 * Maximum number of concurrent faults, so that slow faults cannot pile up and keep the run from
 * finishing.
 */
const FAULTS_AT_ONCE_MAX = 3;
const FLAP_MS = 200;

const FAULTS: Readonly<Record<string, Act>> = {
  'leader killed': async (nemesis) => nemesis.killOne(await nemesis.leader()),
  'member killed': (nemesis) => nemesis.killOne(nemesis.anyMortal()),
  'several killed': (nemesis) => nemesis.killSeveral(),
  'crash loop': (nemesis) => nemesis.crashLoop(),
  'told to go': (nemesis) => nemesis.tellToGo(),
  'leader paused': async (nemesis) => nemesis.pauseOne(await nemesis.leader()),
  'member paused': (nemesis) => nemesis.pauseOne(nemesis.anyRunning()),
  'leader isolated': async (nemesis) => nemesis.isolate(await nemesis.leader()),
  'member isolated': (nemesis) => nemesis.isolate(nemesis.anyRunning()),
  'random halves': (nemesis) => nemesis.halve(),
  'one-way cut': (nemesis) => nemesis.cutOneWay(),
  bridge: (nemesis) => nemesis.bridge(),
  'flapping link': (nemesis) => nemesis.flap(),
  'slow and lossy links': (nemesis) => nemesis.slowLinks(),
  'thin link': (nemesis) => nemesis.thinLinks(),
  'links cut in a message': (nemesis) => nemesis.cutInMessages(),
  'client cut off': (nemesis) => nemesis.cutClient(),
  'client dies': (nemesis) => nemesis.options.run.replaceClient(),
  ...(syncsMayBeHarmed && {
    'slow disk': (nemesis: Nemesis) => nemesis.slowDisk(),
    'failing disk': (nemesis: Nemesis) => nemesis.failDisk(),
  }),
};

export class Nemesis {
  readonly options: NemesisOptions;
  readonly counts = new Map<string, number>();
  readonly problems: string[] = [];
  readonly #rig: Rig;
  /** Members whose process a fault is acting on. Other faults leave them alone meanwhile. */
  readonly #held = new Set<string>();
  readonly #open = new Set<Promise<void>>();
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
    await Promise.all(this.#open);
    this.#rig.heal();
  }

  // ---- Target selection ----

  async leader(): Promise<string> {
    return this.#rig.untilLeader(2_000).catch(() => this.anyRunning());
  }

  anyRunning(): string {
    return this.#pick(this.#rig.names);
  }

  anyMortal(): string {
    return this.#pick(this.#mortals);
  }

  get #mortals(): string[] {
    return this.#rig.names.slice(0, -1);
  }

  // ---- Process faults ----

  killOne(name: string): Promise<void> {
    const mortal = this.#mortals.includes(name) ? name : this.anyMortal();
    return this.#handling(mortal, async () => {
      await this.#rig.kill(mortal);
      await this.#lasting(300, 4_000);
      this.#rig.begin(mortal);
      await this.#rig.untilReady([mortal]).catch(() => undefined);
    });
  }

  async killSeveral(): Promise<void> {
    await Promise.all(this.#mortals.map((name) => this.killOne(name)));
  }

  crashLoop(): Promise<void> {
    const name = this.anyMortal();
    return this.#handling(name, async () => {
      for (let i = 0; i < 4; i++) {
        await this.#rig.kill(name);
        this.#rig.begin(name);
        await this.#lasting(500, 2_000);
      }
    });
  }

  tellToGo(): Promise<void> {
    const name = this.anyMortal();
    return this.#handling(name, async () => {
      const { code, signal } = await this.#rig.terminate(name);
      if (code !== 0) this.problems.push(`${name} exited with ${code ?? signal} after SIGTERM`);
      this.#rig.begin(name);
    });
  }

  pauseOne(name: string): Promise<void> {
    return this.#handling(name, async () => {
      this.#rig.pause(name);
      await this.#lasting(500, 5_000);
      this.#rig.wake(name);
    });
  }

  // ---- Network faults ----

  isolate(name: string): Promise<void> {
    const undo = this.#rig.isolate(name, this.#chance(0.5) ? 'silent' : 'reset');
    return this.#undoLater(undo, [1_000, 6_000]);
  }

  halve(): Promise<void> {
    const { names } = this.#rig;
    const left = names.filter(() => this.#chance(0.5));
    const right = names.filter((name) => !left.includes(name));
    return this.#undoLater(this.#rig.partition([left, right]), [1_000, 5_000]);
  }

  async cutOneWay(): Promise<void> {
    const name = await this.leader();
    const { names } = this.#rig;
    const isDeaf = this.#chance(0.5);
    const undo = isDeaf ? this.#rig.oneWay(names, [name]) : this.#rig.oneWay([name], names);
    await this.#undoLater(undo, [1_000, 5_000]);
  }

  bridge(): Promise<void> {
    const a = this.anyRunning();
    const b = this.#pick(this.#rig.names.filter((name) => name !== a));
    const undo = this.#rig.breach([[a, b]], 'silent', `between ${a} and ${b}`);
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
    const undo = this.#rig.onAllLinks({ delayMs: [5, 5 + 95 * this.#rig.random()], loss });
    return this.#undoLater(undo, [2_000, 8_000]);
  }

  thinLinks(): Promise<void> {
    return this.#undoLater(this.#rig.onAllLinks({ bytesPerSecond: 125_000 }), [2_000, 8_000]);
  }

  async cutInMessages(): Promise<void> {
    for (let i = 0; i < 5; i++) {
      const cutAtByte = 1 + Math.floor(20_000 * this.#rig.random());
      await this.#undoLater(this.#rig.onAllLinks({ cutAtByte }), [300, 1_000]);
    }
  }

  // ---- Client faults ----

  cutClient(): Promise<void> {
    const { rig, run } = this.options;
    const client = this.#pick(run.clients);
    const doors = rig.names.map((member) => [client, member] as const);
    const undo = rig.breach(doors, this.#chance(0.5) ? 'silent' : 'reset', client);
    return this.#undoLater(undo, [500, 8_000]);
  }

  // ---- Disk faults ----

  slowDisk(): Promise<void> {
    const name = this.anyRunning();
    const delayMs = Math.round(50 + 450 * this.#rig.random());
    return this.#handling(name, async () => {
      this.#rig.note('slow disk', `${name}, ${delayMs} ms a sync`);
      const undo = await withSlowSyncs(this.#rig.member(name).pid!, delayMs);
      await this.#lasting(1_000, 5_000);
      await undo();
    });
  }

  /**
   * Makes a member's fsync fail. The member must exit by itself, and then recover from its disk.
   */
  failDisk(): Promise<void> {
    const name = this.anyMortal();
    return this.#handling(name, async () => {
      this.#rig.note('failing disk', name);
      this.#rig.expectEnd(name);
      const undo = await withFailingSync(this.#rig.member(name).pid!);
      const ended = this.#rig.exited(name).then(() => true);
      const isOver = await Promise.race([ended, sleep(8_000).then(() => false)]);
      await undo();
      if (!isOver) {
        // The member wrote nothing in that time, so no fsync failed. Kill it instead.
        await this.#rig.kill(name);
      }
      this.#rig.begin(name);
      await this.#rig.untilReady([name]).catch(() => undefined);
    });
  }

  // ---- Scheduling ----

  async #run(): Promise<void> {
    const kinds = Object.keys(FAULTS);
    while (!this.#isStopping) {
      const kind = this.#pick(kinds);
      if (this.#open.size < FAULTS_AT_ONCE_MAX) this.#begin(kind);
      await this.#lasting(...this.options.pauseMs);
    }
  }

  #begin(kind: string): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    const act = FAULTS[kind]!(this)
      .catch((error: unknown) => void this.problems.push(`${kind}: ${error}`))
      .then(() => void this.#open.delete(act));
    this.#open.add(act);
  }

  async #handling(name: string, act: () => Promise<void>): Promise<void> {
    if (this.#held.has(name) || this.#rig.member(name).pid === undefined) return;
    this.#held.add(name);
    try {
      await act();
    } finally {
      this.#held.delete(name);
    }
  }

  async #undoLater(undo: () => void, ms: readonly [number, number]): Promise<void> {
    await this.#lasting(...ms);
    undo();
  }

  /**
   * Sleeps for a random time in the range. Long sleeps are cut short when the nemesis is stopping.
   */
  async #lasting(minMs: number, maxMs: number): Promise<void> {
    const untilMs = performance.now() + minMs + this.#rig.random() * (maxMs - minMs);
    while (performance.now() < untilMs && !(this.#isStopping && minMs > FLAP_MS)) {
      await sleep(Math.max(0, Math.min(100, untilMs - performance.now())));
    }
  }

  #chance(share: number): boolean {
    return this.#rig.random() < share;
  }

  #pick<T>(from: readonly T[]): T {
    return from[Math.floor(this.#rig.random() * from.length)]!;
  }
}
