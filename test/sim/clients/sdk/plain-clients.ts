/** Clients of the Coordination service without the SDK, written from docs/reference/coordination.md. */
import { status } from '@grpc/grpc-js';
import type { OwnedKey } from '../../../../src/client/index.js';
import type * as wire from '../../../../src/common/gen/index.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import type { SimCluster } from '../../interfaces.js';
import { clientNetOf } from '../net/client-net.js';
import type { Machine } from './machine.js';

const RENEWAL_MS = 2_000;
const HEARTBEAT_MS = 500;
const RETRY_MS = 100;
const GONE_CODES: readonly unknown[] = [status.FAILED_PRECONDITION, status.NOT_FOUND];

type Message = Outgoing<wire.ParticipateRequest & wire.HoldRequest>;
type Response = wire.ParticipateResponse & wire.HoldResponse;

interface PlaceListener {
  getFirstMessage(): Message;
  /** Called only while the lease lasts. */
  onResponse(response: Response): void;
  onLost(): void;
}

/** A place in a queue, which follows its client from member to member. */
class Place {
  readonly left = Promise.withResolvers<void>();
  send: (message: Message) => void = () => {};
  readonly #cluster: SimCluster;
  readonly #machine: Machine;
  readonly #method: Method<Message, Response>;
  readonly #listener: PlaceListener;
  #secret!: Buffer;
  #isLeaving = false;
  #close = (): void => {};
  #cancelExpiry = (): void => {};

  constructor(cluster: SimCluster, machine: Machine, method: object, listener: PlaceListener) {
    this.#cluster = cluster;
    this.#machine = machine;
    this.#method = method as Method<Message, Response>;
    this.#listener = listener;
    machine.onDeath(() => machine.random.below(4) > 0 && this.#close());
    this.#drawSecret();
    machine.time.after(0, () => this.#connect());
  }

  leave(): Promise<void> {
    this.#isLeaving = true;
    this.#cancelExpiry();
    this.send({ lease: { leave: true } });
    return this.left.promise;
  }

  #drawSecret(): void {
    this.#secret = Buffer.from(Array.from({ length: 16 }, () => this.#machine.random.below(256)));
  }

  #connect(): void {
    const { name, process, random, time } = this.#machine;
    const net = clientNetOf(this.#cluster);
    const { path, requestSerialize, responseDeserialize } = this.#method;
    let [isOpen, activeAtMs] = [true, time.nowMs()];
    const reconnect = (): void => {
      if (!isOpen) return;
      this.#close();
      time.after(RETRY_MS, () => this.#connect());
    };
    const caller = { name, process, peer: '10.0.1.1:9999' };
    const handler = { connected() {}, cut() {}, lost: reconnect };
    const link = net.dial(caller, random.pick([...net.endpoints]), handler);
    const message = (bytes: Buffer): void => {
      activeAtMs = time.nowMs();
      if (isOpen && !this.#isLeaving && !this.#receive(responseDeserialize(bytes))) reconnect();
    };
    const ended = (error?: { code: number }): void => {
      if (!isOpen) return;
      if (error === undefined) this.left.resolve();
      else if (GONE_CODES.includes(error.code)) {
        this.#listener.onLost();
        this.#drawSecret();
      }
      (error === undefined ? this.#close : reconnect)();
    };
    link.toMember(0, (end) => end.begin(1, { path, timeoutMs: Infinity, end: { message, ended } }));
    const getRenewal = () => Math.max(1, Math.floor(time.nowMs()));
    const timers = [
      time.every(RENEWAL_MS, () => this.send({ lease: { renewal: getRenewal() } })),
      time.every(HEARTBEAT_MS, () => time.nowMs() - activeAtMs > 3 * HEARTBEAT_MS && reconnect()),
    ];
    this.send = (request) => {
      const bytes = requestSerialize(request);
      if (isOpen) link.toMember(bytes.length, (end) => end.message(1, bytes));
    };
    this.#close = () => {
      if (isOpen) link.toMember(0, () => link.closeByClient());
      isOpen = false;
      for (const stop of timers) stop();
    };
    const lease = { secret: this.#secret, renewal: getRenewal(), leave: this.#isLeaving };
    this.send({ ...this.#listener.getFirstMessage(), lease, heartbeatIntervalMs: HEARTBEAT_MS });
  }

  /** Returns false if the response came after its lease had ended. */
  #receive(response: Response): boolean {
    const { time } = this.#machine;
    if (response.lease === undefined) return true;
    const remainingMs = response.lease.renewal + response.lease.durationMs - time.nowMs();
    if (remainingMs <= 0) return false;
    this.#cancelExpiry();
    this.#cancelExpiry = time.after(remainingMs, () => this.#listener.onLost());
    this.#listener.onResponse(response);
    return true;
  }
}

function createRun<Key extends number>(key: Key, fencingToken: number) {
  const stop = new AbortController();
  const { signal } = stop;
  const stopped = new Promise<void>((done) => signal.addEventListener('abort', () => done()));
  return { owned: { key, fencingToken, signal, stopped }, stop: () => stop.abort() };
}

export class PlainWorker {
  /** The path of its node. */
  node = '';
  readonly #place: Place;
  readonly #fn: (owned: OwnedKey<number>) => Promise<void>;
  /** Every token that it has started, by token and key. */
  readonly #runs = new Map<string, { stop(): void; ended: Promise<unknown>; isEnded: boolean }>();
  readonly #lastRuns = new Map<string, Promise<unknown>>();
  #keys: readonly string[];

  constructor(
    cluster: SimCluster,
    machine: Machine,
    { path, keys }: { readonly path: string; readonly keys: readonly number[] },
    fn: (owned: OwnedKey<number>) => Promise<void>,
  ) {
    this.#fn = fn;
    this.#keys = keys.map(String);
    this.#place = new Place(cluster, machine, services.Coordination.Participate, {
      getFirstMessage: () => ({ path, keys: { offer: { keys: this.#keys } } }),
      onResponse: ({ participant, keys }) => {
        this.node = `${path}/${participant}`;
        if (keys !== undefined) this.#follow(keys);
      },
      onLost: () => this.#stopAll(),
    });
  }

  setKeys(keys: readonly number[]): void {
    this.#keys = keys.map(String);
    this.#place.send({ keys: { offer: { keys: this.#keys } } });
  }

  async leave(): Promise<void> {
    this.setKeys([]);
    this.#stopAll();
    await Promise.all([...this.#runs.values()].map(({ ended }) => ended));
    await this.#place.leave();
  }

  #stopAll(): void {
    for (const run of this.#runs.values()) run.stop();
  }

  #follow({ isComplete, start, stop, lost }: wire.ShareResponse): void {
    const toId = ({ key, fencingToken }: wire.KeyToken) => `${fencingToken} ${key}`;
    const confirm = ({ key, fencingToken }: wire.KeyToken) =>
      this.#place.send({ keys: { stopped: [{ key, fencingToken }] } });
    const named = new Set([...start, ...stop].map(toId));
    if (isComplete) for (const [id, run] of this.#runs) if (!named.has(id)) run.stop();
    for (const order of [...stop, ...lost]) {
      const run = this.#runs.get(toId(order));
      if (run?.isEnded === false) run.stop();
      else confirm(order);
      this.#runs.getOrInsert(toId(order), { stop() {}, ended: Promise.resolve(), isEnded: true });
    }
    for (const order of start) {
      const known = this.#runs.get(toId(order));
      if (known?.isEnded) confirm(order);
      if (known !== undefined) continue;
      const { owned, stop } = createRun(Number(order.key), order.fencingToken);
      const previous = this.#lastRuns.get(order.key);
      const work = async (): Promise<void> => {
        if (previous !== undefined) await Promise.race([previous, owned.stopped]);
        if (!owned.signal.aborted && this.#keys.length > 0) await this.#fn(owned);
        run.isEnded = true;
        confirm(order);
      };
      const run = { stop, isEnded: false, ended: Promise.resolve().then(work) };
      this.#runs.set(toId(order), run);
      this.#lastRuns.set(order.key, Promise.all([previous, run.ended]));
    }
  }
}

/** Runs a function under a lock, and returns when the lock is given up. */
export async function runLocked(
  cluster: SimCluster,
  machine: Machine,
  path: string,
  fn: (held: Pick<OwnedKey, 'signal' | 'fencingToken'>) => Promise<void>,
): Promise<void> {
  const done = Promise.withResolvers<void>();
  let run: ReturnType<typeof createRun> | undefined;
  const place = new Place(cluster, machine, services.Coordination.Hold, {
    getFirstMessage: () => ({ path }),
    onResponse: ({ isHolding, fencingToken }) => {
      if (run === undefined && isHolding) {
        run = createRun(0, fencingToken);
        done.resolve(fn(run.owned));
      } else if (run?.owned.fencingToken !== fencingToken) run?.stop();
    },
    onLost: () => run?.stop(),
  });
  await done.promise;
  await place.leave();
}
