/**
 * A simulated server with a TTL registration. It calls `Catalog.RegisterTtl` over a new connection
 * each time, as a script would.
 */
import type { CallContext } from '../../../../src/api/fault-isolation.js';
import { TtlRegistrations } from '../../../../src/api/ttl-registration.js';
import { instancePath } from '../../../../src/codec/instance.js';
import type { Time } from '../../../../src/lib/environment.js';
import { formatEpochToken } from '../../../../src/model/cluster-epoch.js';
import { isRollcallError } from '../../../../src/model/errors.js';
import { services } from '../../../../src/rpc/definitions.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import { timeOf } from '../../clock.js';
import type { SimCluster, SimProgram } from '../../parts.js';
import { SimProcess } from '../../process.js';
import type { Life } from '../../sim-member.js';
import type { SeededRandom } from '../../world.js';
import { type Caller, type ClientNet, clientNetOf } from '../net/client-net.js';
import { SimChannel } from '../sdk/channel.js';
import type { StreamTap } from '../sdk/tap.js';

export const SERVICE = 'kept';
const TIMEOUT_MS = 1_000;
const { Catalog } = services;

/** Caller identity for calls that a member makes on its own behalf. */
export const OWN_CALLER = {
  principal: { identities: ['ip:10.0.0.7'] },
  address: '10.0.0.7',
  timeoutMs: TIMEOUT_MS,
};

export type MemberCall = (context: CallContext, life: Life) => Promise<void>;

export interface ServerTerms {
  readonly service: string;
  readonly address: string;
  readonly ttlMs: number;
  /** If true, the server never changes its port and never deregisters. */
  readonly isSteady: boolean;
  isCutOff(): boolean;
  /** While it is cut off, a member renews its session and reports that its probes time out. */
  probe?(call: MemberCall): void;
}

export class KeptServer implements SimProgram {
  readonly name: string;
  readonly #terms: ServerTerms;
  readonly #cluster: SimCluster;
  readonly #random: SeededRandom;
  readonly #net: ClientNet;
  readonly #process: SimProcess;
  readonly #time: Time;
  readonly #caller: Caller;
  readonly #recorder: ClientRecorder;
  readonly #sessions = new Map<number, SessionRecorder>();
  /** Cluster epoch of the most recent response. */
  #history: string | undefined;
  #port = 80;
  /**
   * True while a deregistration is unconfirmed. The request may still reach a member and end a
   * session that the server has opened since.
   */
  #isLeaving = false;
  isGone = false;

  constructor(cluster: SimCluster, name: string, random: SeededRandom, terms: ServerTerms) {
    const { world } = cluster;
    this.name = name;
    this.#terms = terms;
    this.#cluster = cluster;
    this.#random = random;
    this.#net = clientNetOf(cluster);
    this.#process = new SimProcess(world);
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    this.#time = timeOf(this.#process, clock);
    this.#caller = { name, process: this.#process, peer: `10.0.0.${random.below(200) + 1}:9999` };
    this.#recorder = cluster.recorder.client(name, () => this.#history);
  }

  start(): void {
    const act = (): void => void (this.#terms.isCutOff() ? this.#probe() : this.#act());
    this.#process.run(act);
    this.#process.every(this.#terms.ttlMs / 3, act);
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
   * Sends a heartbeat. Occasionally changes the port first, or deregisters until the next
   * heartbeat.
   */
  async #act(): Promise<void> {
    const chance = this.#terms.isSteady ? undefined : this.#random.below(20);
    if (chance === 0) this.#port++;
    const terms = { net: this.#net, caller: this.#caller, time: this.#time, tap: noStream };
    const channel = new SimChannel(this.#random.pick(this.#net.endpoints), terms);
    try {
      await (chance === 1 ? this.#leave(channel) : this.#keep(channel));
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      this.#cluster.world.note(`${this.name} ${error.code}`);
    } finally {
      channel.close();
    }
  }

  async #keep(channel: SimChannel): Promise<void> {
    const { world } = this.#cluster;
    const sentMs = world.nowMs();
    const place = { address: this.#terms.address, port: this.#port, takeover: true };
    const said = {
      service: this.#terms.service,
      id: this.name,
      ...place,
      ttlMs: this.#terms.ttlMs,
    };
    const { instance } = await channel.callUnary(Catalog.RegisterTtl, said, {
      timeoutMs: TIMEOUT_MS,
    });
    world.count('kept registrations heard');
    this.#heard(
      instance!.incarnation,
      sentMs,
      channel.history && formatEpochToken(channel.history),
    );
  }

  #probe(): void {
    const { service, ttlMs, probe } = this.#terms;
    const { history, world } = this.#cluster;
    const sentMs = world.nowMs();
    const path = instancePath(service, this.name);
    probe?.(async (context, { member }) => {
      // A member probes only registered instances. Otherwise it would renew an unrecorded session.
      if (member.core.tree.get(path) === undefined) return;
      const named = { service, id: this.name };
      await new TtlRegistrations(context).reportTimeout(named, OWN_CALLER, ttlMs);
      const node = member.core.tree.get(path);
      if (node !== undefined) this.#heard(node.stat.incarnation, sentMs, history);
    });
  }

  async #leave(channel: SimChannel): Promise<void> {
    for (const session of this.#sessions.values()) session.closeAsked();
    this.#isLeaving = true;
    await channel.callUnary(
      Catalog.DeregisterTtl,
      { service: this.#terms.service, id: this.name },
      { timeoutMs: TIMEOUT_MS },
    );
    this.#isLeaving = false;
  }

  /**
   * Records an acknowledged heartbeat. Looks up the owning session in the members' state, and does
   * nothing if it has already ended.
   */
  #heard(incarnation: number, sentMs: number, history: string | undefined): void {
    // Session IDs start over in a new cluster epoch.
    if (history !== this.#history) this.#sessions.clear();
    this.#history = history;
    const path = instancePath(this.#terms.service, this.name);
    const nodes = this.#cluster.members.flatMap(({ member }) => member?.core.tree.get(path) ?? []);
    const session = nodes.find(({ stat }) => stat.incarnation === incarnation)?.stat.owner;
    if (session === undefined) return;
    const known = this.#sessions.get(session);
    if (known !== undefined) return known.touched(sentMs);
    const terms = { session, timeoutMs: this.#terms.ttlMs, graceMs: 0, history: this.#history };
    const record = this.#recorder.session(terms, sentMs);
    if (this.#isLeaving) record.closeAsked();
    this.#sessions.set(session, record);
  }
}

function noStream(): StreamTap {
  throw new Error('a server with a TTL registration never opens a stream');
}
