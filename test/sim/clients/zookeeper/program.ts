/**
 * A simulated application on its own machine that uses the ZooKeeper protocol. It sends pipelined
 * requests and sets watches.
 */

import { asSessionId } from '../../../../src/common/model/id-types.js';
import { REQUEST_TIMEOUT_MS_DEFAULT } from '../../../../src/common/model/limits.js';
import type { ZkRequest } from '../../../support/zookeeper/requests.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { ZooKeeperLog } from '../../checkers/zookeeper/log.js';
import { drawRate } from '../../clock.js';
import type { SimCluster, SimProgram } from '../../interfaces.js';
import { SimProcess } from '../../process.js';
import type { SeededRandom } from '../../world.js';
import { clientNetOf } from '../net/client-net.js';
import { drawPauses, type Pauses, schedulePauses } from '../net/pauses.js';
import { ZooKeeperClient } from './client.js';
import { RequestMix } from './request-mix.js';
import { toRecordedRequest, toRecordedResult } from './translation.js';

const PENDING_MAX = 6;
const BATCH_SIZE_MAX = 4;
/**
 * Time allowed for reconnecting: enough to time out on two unresponsive members and then reach a
 * third.
 */
const RECONNECT_MS_MAX = 4_000;
/** One in this many active ticks closes the session. */
const CLOSE_ONE_IN = 150;

export class ZooKeeperProgram implements SimProgram {
  readonly name: string;
  readonly #cluster: SimCluster;
  readonly random: SeededRandom;
  readonly #process: SimProcess;
  readonly #recorder: ClientRecorder;
  readonly #mix: RequestMix;
  readonly #timeoutMs: number;
  readonly #pauses: Pauses | undefined;
  #client: ZooKeeperClient | undefined;
  #isDraining = false;
  /** Time at which the process resumed from its last pause. */
  #resumedAtMs = 0;
  isGone = false;

  constructor(cluster: SimCluster, name: string, random: SeededRandom) {
    this.name = name;
    this.#cluster = cluster;
    this.random = random;
    this.#process = new SimProcess(cluster.world);
    this.#recorder = cluster.recorder.client(name, () => this.#client?.history);
    this.#mix = new RequestMix(name, random);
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
    this.#process.every(80 + random.below(200), () => this.#tick());
    if (this.#pauses !== undefined) schedulePauses(this.#cluster, this.#pauses, this);
  }

  pause(forMs: number): void {
    const process = this.#process;
    if (process.isPaused) return;
    process.pause();
    const { world } = this.#cluster;
    world.schedule(forMs, () => {
      this.#resumedAtMs = world.nowMs();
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
    const { pendingCount = 0, disconnectedMs = 0, session } = this.#client ?? {};
    const violations =
      pendingCount === 0 ? [] : [`I21: ${pendingCount} requests received no response`];
    const { activeMembers } = this.#cluster;
    const runningMembers = activeMembers.flatMap(({ member }) => member ?? []);
    const mayReach = activeMembers.some(({ name }) => this.#client?.knowsMember(name) === true);
    const sinceResumeMs = this.#cluster.world.nowMs() - this.#resumedAtMs;
    if (mayReach && Math.min(disconnectedMs, sinceResumeMs) > RECONNECT_MS_MAX)
      violations.push(`I21: the client has been without a session for ${disconnectedMs} ms`);
    if (
      session !== undefined &&
      runningMembers.every(({ core }) => core.tree.session(asSessionId(session)) === undefined)
    )
      violations.push('I21: the session has ended, but the client was not notified');
    return violations.map((text) => `${this.name}: ${text}`);
  }

  #tick(): void {
    const client = this.#client!;
    if (this.#isDraining || client.session === undefined) return;
    const requests: ZkRequest[] = [];
    const count = Math.min(
      1 + this.random.below(BATCH_SIZE_MAX),
      PENDING_MAX - client.pendingCount,
    );
    for (let i = 0; i < count; i++) requests.push(this.#mix.draw());
    if (this.random.below(CLOSE_ONE_IN) === 0) requests.push({ op: 'closeSession' });
    if (requests.length > 0) this.#send(client, requests);
  }

  #send(client: ZooKeeperClient, requests: readonly ZkRequest[]): void {
    const session = client.session!;
    const maxPauseMs = this.#pauses?.forMsMax ?? 0;
    const calls = requests.map((request, i) => {
      const serialWaits = client.countSerialWaits(requests.slice(0, i));
      const timeoutMs = serialWaits * REQUEST_TIMEOUT_MS_DEFAULT + this.#timeoutMs + maxPauseMs;
      const record = this.#recorder.begin(toRecordedRequest(request), {
        session,
        seq: 0,
        timeoutMs,
      });
      this.#cluster.world.count('zookeeper requests');
      return [
        request,
        (response: Parameters<typeof toRecordedResult>[1]) => {
          const observed = toRecordedResult(request, response);
          if (response !== undefined) this.#cluster.world.count('zookeeper responses');
          record.end(observed);
          this.#rememberVersion(request, observed);
        },
      ] as const;
    });
    client.send(calls);
  }

  #rememberVersion(request: ZkRequest, observed: RecordedResult): void {
    const path = (request as { readonly path?: string }).path;
    if (path === undefined) return;
    const { versions } = this.#mix;
    if (
      observed.type === 'queryResult' &&
      observed.result.type === 'node' &&
      observed.result.node !== undefined
    )
      versions.set(path, observed.result.node.stat.version);
    else if (observed.type === 'outcome' && observed.outcome.type === 'set')
      versions.set(path, observed.outcome.stat.version);
  }
}
