/**
 * A session that a member runs for the client of a stream. The client only repeats a secret when it
 * reconnects, and sends renewals. Unlike the session of a stream registration, the member never
 * renews it by itself, so it ends with the client and not with the member.
 *
 * Invariant: no leader expires the session within a lease's duration after the client sent the
 * renewal that the lease names (guarantees S2 and S13).
 */

import { validateBody } from '../../../common/codec/command.js';
import type * as wire from '../../../common/gen/index.js';
import type { Cancel } from '../../../common/lib/environment.js';
import type { CommandBody } from '../../../common/model/command.js';
import type { SessionAttached } from '../../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import { CLOCK_RATE_ERROR, SESSION_TIMEOUT_MS_DEFAULT } from '../../../common/model/limits.js';
import type {
  Attachment,
  Delivery,
  OpenSessionRequest,
  Request,
  SessionEnd,
} from '../../../server/member/member-api.js';
import type { Query } from '../../../server/member/read-query-types.js';
import { attachIsolated, type CallContext, type CallSink } from '../fault-isolation.js';
import type { RequestWithoutId } from '../local-client.js';
import type { Principal } from '../member-fanout.js';
import { expectOutcome, getRejection, type SuccessDelivery, toWriteRequest } from '../operation.js';
import { hashSecret } from '../session-operations.js';
import type { SharedTicker } from '../shared-ticker.js';

export interface LeaseContext extends CallContext {
  readonly ticker: SharedTicker;
}

export type SessionConfig = RequestWithoutId<OpenSessionRequest>;

/** Its methods must not call the member's API. */
export interface LeaseListener {
  onRenewed(): void;
  onFailed(error: RollcallError): void;
}

/** Validates the `lease` of a stream's first message. */
export function parseSessionConfig(
  message: wire.LeaseRequest | undefined,
  defaultLabel: string,
): SessionConfig | RollcallError {
  if (message === undefined || message.renewal === 0)
    return invalidArgument('the first message needs lease.secret and a lease.renewal above 0');
  const secretHash = hashSecret(message.secret);
  if (secretHash instanceof RollcallError) return secretHash;
  const timeoutMs = message.timeoutMs || SESSION_TIMEOUT_MS_DEFAULT;
  const fields = { secretHash, graceMs: 0, label: message.label || defaultLabel };
  const error = validateBody({ kind: 'openSession', ...fields, timeoutMs });
  return error ?? { type: 'openSession', ...fields, requestedTimeoutMs: timeoutMs };
}

export class LeasedSession implements CallSink {
  /** Resolves when the session is attached to this stream. */
  readonly attached: Promise<SessionAttached>;
  readonly #context: LeaseContext;
  readonly #listener: LeaseListener;
  readonly #attachment: Attachment;
  readonly #pending = new Map<number, PromiseWithResolvers<SuccessDelivery>>();
  readonly #stopQuorumChecks: Cancel;
  readonly #timeoutMs: number;
  #lastId = 0;
  /** The client's latest renewal, and the latest that counts. Opening counts as the first. */
  #requested: number;
  #renewed: number;
  #failure: RollcallError | undefined;

  constructor(
    context: LeaseContext,
    options: { principal: Principal; config: SessionConfig; renewal: number },
    listener: LeaseListener,
  ) {
    const { principal, config, renewal } = options;
    this.#context = context;
    this.#listener = listener;
    this.#timeoutMs = config.requestedTimeoutMs;
    this.#requested = renewal;
    this.#renewed = renewal;
    this.#attachment = attachIsolated(context, { ...principal, ordered: true }, this);
    this.#stopQuorumChecks = context.ticker.add(this.#timeoutMs / 10, () => this.#checkQuorum());
    this.attached = this.#send(config).then((delivery) => {
      // The member ignores a touch that precedes the attach.
      if (this.#requested > this.#renewed) this.#touch();
      return expectOutcome(delivery, 'attached');
    });
  }

  /** Valid once the session is attached. */
  get lease(): wire.Lease {
    const durationMs = Math.floor(this.#timeoutMs * (1 - CLOCK_RATE_ERROR));
    return { renewal: this.#renewed, durationMs };
  }

  renew(renewal: number): void {
    if (renewal <= this.#requested) return;
    this.#requested = renewal;
    this.#touch();
  }

  /** Reads a state that includes the session's attach. */
  read(query: Query): Promise<SuccessDelivery> {
    return this.#send({ type: 'read', query, consistency: 'session', minRevision: NO_INDEX });
  }

  /** Writes in the session. It is not repeated, because the next stream looks at the nodes. */
  async write(body: CommandBody): Promise<SuccessDelivery> {
    const { session, epoch } = await this.attached;
    const request = toWriteRequest(body, { id: 0, seq: 0, timeoutMs: 0 });
    if (request instanceof RollcallError) throw request;
    return this.#send({ ...request, onBehalfOf: { session, epoch } });
  }

  /** Leaves the session to the client's next stream, or to expire. */
  close(): void {
    this.#stopQuorumChecks();
    this.#rejectAll(new RollcallError('CLOSED', 'the stream has ended'));
    this.#context.deps.defer(() => this.#attachment.close('local'));
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      const rejection = getRejection(delivery);
      if ('id' in delivery) {
        const pending = this.#pending.get(delivery.id);
        this.#pending.delete(delivery.id);
        if (rejection === undefined) pending?.resolve(delivery as SuccessDelivery);
        else pending?.reject(toStreamError(rejection.error));
      } else if (rejection !== undefined) this.fail(rejection.error);
      else if (delivery.type === 'sessionEnded') this.fail(sessionEndedError(delivery.cause));
      else if (delivery.type === 'touched') {
        this.#renewed = Math.max(this.#renewed, delivery.number);
        this.#listener.onRenewed();
      }
    }
  }

  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#listener.onFailed(error);
  }

  #touch(): void {
    this.#attachment.submit([{ type: 'touch', number: this.#requested }]);
  }

  #send(request: RequestWithoutId<Request>): Promise<SuccessDelivery> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const id = ++this.#lastId;
    const pending = Promise.withResolvers<SuccessDelivery>();
    this.#pending.set(id, pending);
    this.#attachment.submit([{ ...request, id, timeoutMs: 0 } as Request]);
    return pending.promise;
  }

  #rejectAll(error: RollcallError): void {
    this.#failure ??= error;
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }

  /** The other members may have a quorum, and the client needs time to move there. */
  #checkQuorum(): void {
    const { hasQuorum, ageMs } = this.#context.service.leaderContact();
    if (hasQuorum || ageMs < this.#timeoutMs / 4) return;
    const text = `this member has had no quorum for ${Math.round(ageMs)} ms: connect to another member`;
    this.fail(new RollcallError('NO_QUORUM', text));
  }
}

/** A delayed first message of the client's own earlier stream can take the session away. */
function toStreamError(error: RollcallError): RollcallError {
  return error.code === 'MOVED' ? sessionEndedError('moved') : error;
}

function sessionEndedError(cause: SessionEnd): RollcallError {
  if (cause === 'moved')
    return new RollcallError('UNAVAILABLE', 'another stream has used this secret: connect again');
  const text = `the session has ended (${cause}): stop the work, and start again with a new secret`;
  return new RollcallError('SESSION_EXPIRED', text);
}
