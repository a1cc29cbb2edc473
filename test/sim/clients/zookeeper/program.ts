/**
 * A simulated application on its own machine that uses the ZooKeeper protocol. It sends pipelined
 * requests and sets watches.
 */

import { asSessionId } from '../../../../src/model/ids.js';
import { REQUEST_TIMEOUT_MS_DEFAULT } from '../../../../src/model/limits.js';
import type { ZkRequest } from '../../../support/zookeeper/asks.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { ZooKeeperLog } from '../../checkers/zookeeper/log.js';
import { drawRate } from '../../clock.js';
import type { SimCluster, SimProgram } from '../../parts.js';
import { SimProcess } from '../../process.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { drawPauses, type Pauses, standStill } from '../net/pauses.js';
import { ZooKeeperClient } from './client.js';
import { Mix } from './mix.js';
import { askedOf, seenOf } from './translation.js';

const OPEN_MAX = 6;
const AT_ONCE_MAX = 4;
/**
 * Time allowed for reconnecting: enough to time out on two unresponsive members and then reach a
 * third.
 */
const AWAY_MS_MAX = 4_000;
/** One in this many active ticks closes the session. */
const CLOSES = 150;

export class ZooKeeperProgram implements SimProgram {
  readonly name: string;
  readonly #cluster: SimCluster;
  readonly random: SeededRandom;
  readonly #process: SimProcess;
  readonly #recorder: ClientRecorder;
  readonly #mix: Mix;
  readonly #timeoutMs: number;
  readonly #pauses: Pauses | undefined;
  #client: ZooKeeperClient | undefined;
  #isDraining = false;
  /** Time at which the process resumed from its last pause. */
  #awakeAtMs = 0;
  isGone = false;

  constructor(cluster: SimCluster, name: string, random: SeededRandom) {
    this.name = name;
    this.#cluster = cluster;
    this.random = random;
    this.#process = new SimProcess(cluster.world);
    this.#recorder = cluster.recorder.client(name, () => this.#client?.history);
    this.#mix = new Mix(name, random);
    this.#timeoutMs = random.pick([2_000, 3_000, 4_000]);
    this.#pauses = drawPauses(random);
  }

  get logs(): readonly ZooKeeperLog[] {
    return this.#client?.logs ?? [];
  }

  start(): void {
    const { world } = this.#cluster;
    const random = this.random;
    const peer = `10.0.1.${random.below(200) + 1}:9999`;
    world.count('zookeeper clients');
    this.#client = new ZooKeeperClient({
      random,
      recorder: this.#recorder,
      timeoutMs: this.#timeoutMs,
      rate: drawRate(random),
      net: clientNetOf(this.#cluster),
      caller: { name: this.name, process: this.#process, peer },
      nowMs: () => world.nowMs(),
      note: (text) => world.note(`${this.name} ${text}`),
    });
    this.#process.every(80 + random.below(200), () => this.#act());
    if (this.#pauses !== undefined) standStill(this.#cluster, this.#pauses, this);
  }

  pause(forMs: number): void {
    const process = this.#process;
    if (process.isPaused) return;
    process.pause();
    const { world } = this.#cluster;
    world.schedule(forMs, () => {
      this.#awakeAtMs = world.nowMs();
      process.resume();
    });
  }

  die(): void {
    this.isGone = true;
    this.#client?.die(this.random.pick(['exit', 'vanish']));
    this.#process.kill();
    this.#recorder.died();
  }

  drain(): void {
    this.#isDraining = true;
  }

  problems(): readonly string[] {
    if (this.isGone) return [];
    const { openCount = 0, awayMs = 0, session } = this.#client ?? {};
    const found = openCount === 0 ? [] : [`I21: ${openCount} requests received no response`];
    const { standing } = this.#cluster;
    const up = standing.flatMap(({ member }) => member ?? []);
    const mayReach = standing.some(({ name }) => this.#client?.knows(name) === true);
    const awakeMs = this.#cluster.world.nowMs() - this.#awakeAtMs;
    if (mayReach && Math.min(awayMs, awakeMs) > AWAY_MS_MAX)
      found.push(`I21: the client has been without a session for ${awayMs} ms`);
    if (
      session !== undefined &&
      up.every(({ core }) => core.tree.session(asSessionId(session)) === undefined)
    )
      found.push('I21: the session has ended, but the client was not notified');
    return found.map((text) => `${this.name}: ${text}`);
  }

  #act(): void {
    const client = this.#client!;
    if (this.#isDraining || client.session === undefined) return;
    const asks: ZkRequest[] = [];
    const count = Math.min(1 + this.random.below(AT_ONCE_MAX), OPEN_MAX - client.openCount);
    for (let i = 0; i < count; i++) asks.push(this.#mix.draw());
    if (this.random.below(CLOSES) === 0) asks.push({ op: 'closeSession' });
    if (asks.length > 0) this.#ask(client, asks);
  }

  #ask(client: ZooKeeperClient, asks: readonly ZkRequest[]): void {
    const session = client.session!;
    const stillMs = this.#pauses?.forMsMax ?? 0;
    const calls = asks.map((ask, i) => {
      const turns = client.turnsOf(asks.slice(0, i));
      const timeoutMs = turns * REQUEST_TIMEOUT_MS_DEFAULT + this.#timeoutMs + stillMs;
      const record = this.#recorder.begin(askedOf(ask), { session, seq: 0, timeoutMs });
      this.#cluster.world.count('zookeeper requests');
      return [
        ask,
        (answered: Parameters<typeof seenOf>[1]) => {
          const seen = seenOf(ask, answered);
          if (answered !== undefined) this.#cluster.world.count('zookeeper answers');
          record.end(seen);
          this.#learn(ask, seen);
        },
      ] as const;
    });
    client.ask(calls);
  }

  #learn(ask: ZkRequest, seen: RecordedResult): void {
    const path = (ask as { readonly path?: string }).path;
    if (path === undefined) return;
    const { versions } = this.#mix;
    if (seen.type === 'answer' && seen.answer.type === 'node' && seen.answer.node !== undefined)
      versions.set(path, seen.answer.node.stat.version);
    else if (seen.type === 'outcome' && seen.outcome.type === 'set')
      versions.set(path, seen.outcome.stat.version);
  }
}
