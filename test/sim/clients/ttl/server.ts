/**
 * A simulated server with a TTL registration. It calls `Catalog.RegisterTtl` over a new connection
 * each time, as a script would.
 */

import { instancePath } from '../../../../src/common/codec/instance.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import { formatEpochToken } from '../../../../src/common/model/cluster-epoch.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import type { CallContext } from '../../../../src/protocols/api/fault-isolation.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import { createProcessTime } from '../../clock.js';
import type { SimCluster, SimProgram } from '../../interfaces.js';
import { SimProcess } from '../../process.js';
import type { Boot } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { type Caller, type ClientNet, clientNetOf } from '../net/client-net.js';
import { SimChannel } from '../sdk/channel.js';
import type { StreamTap } from '../sdk/tap.js';

export const SERVICE = 'kept';
const TIMEOUT_MS = 1_000;
/** Shorter than a typical renewal, which waits for a session tick. */
const REPEAT_AFTER_MS = 80;
const { Catalog } = services;

/** Caller identity for calls that a member makes on its own behalf. */
export const INTERNAL_CALLER = {
  principal: { identities: ['ip:10.0.0.7'] },
  address: '10.0.0.7',
  timeoutMs: TIMEOUT_MS,
};

export type MemberCall = (context: CallContext, boot: Boot) => Promise<void>;

interface TtlServerOptions {
  readonly service: string;
  readonly address: string;
  readonly ttlMs: number;
  /** If true, the server never changes its port and never deregisters. */
  readonly isSteady: boolean;
  isCutOff(): boolean;
}

export class TtlServer implements SimProgram {
  readonly name: string;
  readonly #options: TtlServerOptions;
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #net: ClientNet;
  readonly #process: SimProcess;
  readonly #time: Time;
  readonly #caller: Caller;
  readonly #recorder: ClientRecorder;
  readonly #sessions = new Map<number, SessionRecorder>();
  /** Cluster epoch of the most recent response. */
  #clusterEpoch: string | undefined;
  #port = 80;
  /**
   * True while a deregistration is unconfirmed. The request may still reach a member and end a
   * session that the server has opened since.
   */
  #isDeregistering = false;
  isGone = false;

  constructor(cluster: SimCluster, name: string, random: SeededRandom, options: TtlServerOptions) {
    const { world } = cluster;
    this.name = name;
    this.#options = options;
    this.#cluster = cluster;
    this.#random = random;
    this.#net = clientNetOf(cluster);
    this.#process = new SimProcess(world);
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    this.#time = createProcessTime(this.#process, clock);
    this.#caller = { name, process: this.#process, peer: `10.0.0.${random.below(200) + 1}:9999` };
    this.#recorder = cluster.recorder.client(name, () => this.#clusterEpoch);
  }

  start(): void {
    const tick = (): void => void (this.#options.isCutOff() || this.#tick());
    this.#process.run(tick);
    this.#process.every(this.#options.ttlMs / 3, tick);
  }

  die(): void {
    this.isGone = true;
    this.#process.kill();
    this.#recorder.died();
    for (const session of this.#sessions.values()) session.died();
    this.#net.forget(this.#caller);
  }

  drain(): void {}

  problems(): readonly string[] {
    return [];
  }

  /**
   * Sends a heartbeat. Occasionally changes the port first, deregisters until the next
   * heartbeat, or repeats the heartbeat at the same member without waiting for the response.
   */
  async #tick(): Promise<void> {
    const draw = this.#options.isSteady ? undefined : this.#random.below(20);
    if (draw === 0) this.#port++;
    const endpoint = this.#random.pick(this.#net.endpoints);
    const renew = () => this.#call(endpoint, (channel) => this.#renew(channel));
    if (draw === 1) return this.#call(endpoint, (channel) => this.#deregister(channel));
    if (draw !== undefined && draw >= 15) this.#time.after(REPEAT_AFTER_MS, () => void renew());
    return renew();
  }

  async #call(endpoint: string, send: (channel: SimChannel) => Promise<void>): Promise<void> {
    const channelOptions = {
      net: this.#net,
      caller: this.#caller,
      time: this.#time,
      tap: noStream,
    };
    const channel = new SimChannel(endpoint, channelOptions);
    try {
      await send(channel);
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      this.#cluster.world.note(`${this.name} ${error.code}`);
    } finally {
      channel.close();
    }
  }

  async #renew(channel: SimChannel): Promise<void> {
    const { world } = this.#cluster;
    const sentMs = world.nowMs();
    const endpoint = { address: this.#options.address, port: this.#port, takeover: true };
    const request = {
      service: this.#options.service,
      id: this.name,
      ...endpoint,
      ttlMs: this.#options.ttlMs,
    };
    const epochAtSend = this.#clusterEpoch;
    const applied = this.#cluster.members.flatMap(({ member }) => member?.core.tree.revision ?? []);
    const revisionAtSend = applied.length === 0 ? 0 : Math.min(...applied);
    const { instance, revision } = await channel.callUnary(Catalog.RegisterTtl, request, {
      timeoutMs: TIMEOUT_MS,
    });
    world.count('TTL renewals');
    const epoch = channel.clusterEpoch && formatEpochToken(channel.clusterEpoch);
    // An early expiry would reveal this only if it happened to the last renewal of a session.
    if (epoch === epochAtSend && revision < revisionAtSend)
      this.#cluster.problem(
        `S17: ${this.name} sent a renewal at revision ${revisionAtSend}, and got the result of one at revision ${revision}`,
      );
    this.#recordHeartbeat(instance!.incarnation, sentMs, epoch);
  }

  async #deregister(channel: SimChannel): Promise<void> {
    for (const session of this.#sessions.values()) session.recordCloseRequest();
    this.#isDeregistering = true;
    await channel.callUnary(
      Catalog.DeregisterTtl,
      { service: this.#options.service, id: this.name },
      { timeoutMs: TIMEOUT_MS },
    );
    this.#isDeregistering = false;
  }

  /**
   * Records an acknowledged heartbeat. Looks up the owning session in the members' state, and does
   * nothing if it has already ended.
   */
  #recordHeartbeat(incarnation: number, sentMs: number, clusterEpoch: string | undefined): void {
    // Session IDs start over in a new cluster epoch.
    if (clusterEpoch !== this.#clusterEpoch) this.#sessions.clear();
    this.#clusterEpoch = clusterEpoch;
    const path = instancePath(this.#options.service, this.name);
    const nodes = this.#cluster.members.flatMap(({ member }) => member?.core.tree.get(path) ?? []);
    const session = nodes.find(({ stat }) => stat.incarnation === incarnation)?.stat.owner;
    if (session === undefined) return;
    const existing = this.#sessions.get(session);
    if (existing !== undefined) return existing.touched(sentMs);
    const sessionParams = {
      session,
      timeoutMs: this.#options.ttlMs,
      graceMs: 0,
      history: this.#clusterEpoch,
    };
    const record = this.#recorder.session(sessionParams, sentMs);
    if (this.#isDeregistering) record.recordCloseRequest();
    this.#sessions.set(session, record);
  }
}

export function noStream(): StreamTap {
  throw new Error('a server with a TTL registration never opens a stream');
}
