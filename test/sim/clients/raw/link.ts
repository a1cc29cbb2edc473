/**
 * One connection from a raw client to a member, over the service interface that protocol adapters
 * use. Each request's callback runs exactly once: with the member's reply, or with `undefined` when
 * the client abandons the connection. The connection can simulate a slow reader.
 */
import type { Delivery, Request } from '../../../../src/server/member/member-api.js';
import type { Connection, SimMember } from '../../sim-member.js';
import type { SeededRandom, World } from '../../world.js';

type WithId = Extract<Request, { readonly id: number }>;
/** A request before it has an id on its connection. */
export type UnsentRequest = WithId extends infer R
  ? R extends WithId
    ? Omit<R, 'id'>
    : never
  : never;
export type Reply = Extract<Delivery, { readonly type: 'outcome' | 'queryResult' | 'failure' }>;
export type ReplyCallback = (reply: Reply | undefined) => void;

export interface LinkOptions {
  readonly world: World;
  readonly random: SeededRandom;
  readonly member: SimMember;
  /** Receives every delivery that is not a reply to a request. */
  readonly onDelivery: (delivery: Delivery) => void;
  /** Receives replies to requests that were sent after the client abandoned the connection. */
  readonly onLateReply: (reply: Reply) => void;
}

/** Time until a member notices that a client has vanished. */
const VANISHED_MS = 2_000;
/** Base of the IDs of requests sent after the client abandoned the connection. */
const LATE_IDS = 1_000_000;

export class Link {
  readonly member: SimMember;
  lastReceivedAtMs: number;
  readonly #options: LinkOptions;
  readonly #connection: Connection;
  readonly #callbacks = new Map<number, ReplyCallback>();
  #lastId = 0;
  #isAbandoned = false;
  #unsentBytes = 0;

  constructor(options: LinkOptions) {
    const { world, member } = options;
    this.#options = options;
    this.member = member;
    this.lastReceivedAtMs = world.nowMs();
    this.#connection = member.connect({
      deliver: (batch) =>
        world.schedule(0, () => {
          for (const delivery of batch) this.#receive(delivery);
        }),
      unsentBytes: () => (this.#isAbandoned ? 0 : this.#unsentBytes),
    });
  }

  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  /** Sends several requests in one frame, each with a callback for its reply. */
  send(...calls: readonly (readonly [request: UnsentRequest, onReply: ReplyCallback])[]): void {
    const requests = calls.map(([request, onReply]) => {
      const id = ++this.#lastId;
      this.#callbacks.set(id, onReply);
      return { ...request, id } as Request;
    });
    this.submit(...requests);
  }

  /**
   * Sends a request as if it had been delayed in the network until after the client abandoned the
   * connection.
   */
  sendLate(request: UnsentRequest): void {
    this.submit({ ...request, id: LATE_IDS + ++this.#lastId } as Request);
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
      if (this.#isAbandoned) return;
      this.#unsentBytes = 0;
      this.#connection.use((attachment) => attachment.drained());
    });
  }

  /** Closes the connection from the client's side, which the member sees immediately. */
  close(): void {
    this.#abandon();
    this.#connection.use((attachment) => attachment.close('peerClosed'));
  }

  /**
   * Simulates the loss of the client's machine or route. The member closes the connection after a
   * delay.
   */
  vanish(): void {
    this.#abandon();
    const { world } = this.#options;
    world.schedule(VANISHED_MS, () =>
      this.#connection.use((attachment) => attachment.close('local')),
    );
  }

  #abandon(): void {
    if (this.#isAbandoned) return;
    this.#isAbandoned = true;
    const callbacks = [...this.#callbacks.values()];
    this.#callbacks.clear();
    for (const callback of callbacks) callback(undefined);
  }

  #receive(delivery: Delivery): void {
    const isReply = isReplyDelivery(delivery);
    if (this.#isAbandoned) {
      if (isReply && delivery.id > LATE_IDS) this.#options.onLateReply(delivery);
      return;
    }
    this.lastReceivedAtMs = this.#options.world.nowMs();
    if (!isReply) return this.#options.onDelivery(delivery);
    const onReply = this.#callbacks.get(delivery.id);
    this.#callbacks.delete(delivery.id);
    onReply?.(delivery);
  }
}

function isReplyDelivery(delivery: Delivery): delivery is Reply {
  const { type } = delivery;
  return type === 'outcome' || type === 'queryResult' || type === 'failure';
}
