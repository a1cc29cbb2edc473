/**
 * One connection from a raw client to a member, over the service interface that protocol adapters
 * use. Each request's callback runs exactly once: with the member's reply, or with `undefined` when
 * the client abandons the connection. The connection can simulate a slow reader.
 */
import type { Delivery, Request } from '../../../../src/server/service.js';
import type { Connection, SimMember } from '../../sim-member.js';
import type { SeededRandom, World } from '../../world.js';

type WithId = Extract<Request, { readonly id: number }>;
/** A request before it has an id on its connection. */
export type Question = WithId extends infer R ? (R extends WithId ? Omit<R, 'id'> : never) : never;
export type Reply = Extract<Delivery, { readonly type: 'outcome' | 'answer' | 'failure' }>;
export type Waiting = (reply: Reply | undefined) => void;

export interface LinkOptions {
  readonly world: World;
  readonly random: SeededRandom;
  readonly member: SimMember;
  /** Receives every delivery that is not a reply to a request. */
  readonly tell: (delivery: Delivery) => void;
  /** Receives replies to requests that were sent after the client abandoned the connection. */
  readonly late: (reply: Reply) => void;
}

/** Time until a member notices that a client has vanished. */
const VANISHED_MS = 2_000;
/** Base of the IDs of requests sent after the client abandoned the connection. */
const LATE_IDS = 1_000_000;

export class Link {
  readonly member: SimMember;
  heardAtMs: number;
  readonly #options: LinkOptions;
  readonly #connection: Connection;
  readonly #waiting = new Map<number, Waiting>();
  #lastId = 0;
  #isLeft = false;
  #unsentBytes = 0;

  constructor(options: LinkOptions) {
    const { world, member } = options;
    this.#options = options;
    this.member = member;
    this.heardAtMs = world.nowMs();
    this.#connection = member.connect({
      deliver: (batch) =>
        world.schedule(0, () => {
          for (const delivery of batch) this.#take(delivery);
        }),
      unsentBytes: () => (this.#isLeft ? 0 : this.#unsentBytes),
    });
  }

  get isLeft(): boolean {
    return this.#isLeft;
  }

  /** Sends several requests in one frame, each with a callback for its reply. */
  ask(...asked: readonly (readonly [question: Question, waiting: Waiting])[]): void {
    const requests = asked.map(([question, waiting]) => {
      const id = ++this.#lastId;
      this.#waiting.set(id, waiting);
      return { ...question, id } as Request;
    });
    this.submit(...requests);
  }

  /**
   * Sends a request as if it had been delayed in the network until after the client abandoned the
   * connection.
   */
  askLate(question: Question): void {
    this.submit({ ...question, id: LATE_IDS + ++this.#lastId } as Request);
  }

  submit(...requests: readonly Request[]): void {
    this.#connection.use((attachment) => attachment.submit(requests));
  }

  acknowledge(seq: number): void {
    this.#connection.use((attachment) => attachment.acknowledge(seq));
  }

  /** Stops reading for a random time, so that the member's send buffer fills up. */
  stall(): void {
    const { world, random } = this.#options;
    this.#unsentBytes = Number.POSITIVE_INFINITY;
    world.schedule(random.below(500), () => {
      if (this.#isLeft) return;
      this.#unsentBytes = 0;
      this.#connection.use((attachment) => attachment.drained());
    });
  }

  /** Closes the connection from the client's side, which the member sees immediately. */
  close(): void {
    this.#leave();
    this.#connection.use((attachment) => attachment.close('peerClosed'));
  }

  /**
   * Simulates the loss of the client's machine or route. The member closes the connection after a
   * delay.
   */
  vanish(): void {
    this.#leave();
    const { world } = this.#options;
    world.schedule(VANISHED_MS, () =>
      this.#connection.use((attachment) => attachment.close('local')),
    );
  }

  #leave(): void {
    if (this.#isLeft) return;
    this.#isLeft = true;
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const one of waiting) one(undefined);
  }

  #take(delivery: Delivery): void {
    const isReply = isAnswer(delivery);
    if (this.#isLeft) {
      if (isReply && delivery.id > LATE_IDS) this.#options.late(delivery);
      return;
    }
    this.heardAtMs = this.#options.world.nowMs();
    if (!isReply) return this.#options.tell(delivery);
    const waiting = this.#waiting.get(delivery.id);
    this.#waiting.delete(delivery.id);
    waiting?.(delivery);
  }
}

function isAnswer(delivery: Delivery): delivery is Reply {
  const { type } = delivery;
  return type === 'outcome' || type === 'answer' || type === 'failure';
}
