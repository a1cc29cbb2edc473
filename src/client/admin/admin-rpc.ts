/**
 * Sends admin RPCs to a member. Reads and idempotent actions are retried on another member. Other
 * actions fail with outcome `unknown` if their result cannot be determined.
 */

import type { Method, Outgoing } from '../../rpc/message-types.js';
import { plainOf } from '../../rpc/schema.js';
import { ofAnotherHistory, type ReadTerms, readTerms, type Seen } from '../core/operation.js';
import { type Answered, UnaryCalls, type UnaryOptions } from '../core/unary.js';
import type { AuditInfo, CallOptions, MemberCallOptions } from '../types.js';
import { byline, type Signed } from './actor.js';

export class Questions extends UnaryCalls {
  readonly #seen: Seen;

  constructor(options: UnaryOptions) {
    super(options);
    this.#seen = options.links.cluster;
  }

  get history(): string {
    return this.#seen.history;
  }

  /**
   * Throws if the cluster epoch is no longer `epoch`, because a paginated listing cannot continue
   * in a different epoch.
   */
  checkHistory(history: string): void {
    if (history !== '' && history !== this.#seen.history) throw ofAnotherHistory();
  }

  terms(options: CallOptions): ReadTerms {
    return readTerms(options, this.#seen);
  }

  /**
   * Sends a read RPC. `memberMsMax` raises the per-member timeout for reads that are slower than
   * usual.
   */
  read<Request, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: MemberCallOptions & { readonly memberMsMax?: number },
  ): Promise<Response> {
    const { memberMsMax, ...terms } = options;
    const kind = { kind: 'read', ...(memberMsMax && { memberMsMax }) } as const;
    return this.#heed(this.ask({ method, request, ...kind }, terms));
  }

  /**
   * Sends an operator action with its audit fields. `kind` specifies whether the action is safe to
   * retry.
   */
  act<Request extends Signed, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Omit<Request, keyof Signed>>,
    options: CallOptions & AuditInfo,
    kind: 'repeatable' | 'once' = 'repeatable',
  ): Promise<Response> {
    const signed = { ...(request as object), ...byline(options) } as Outgoing<Request>;
    return this.#heed(this.ask({ method, request: signed, kind }, options));
  }

  async #heed<Response extends object>(call: Promise<Answered<Response>>): Promise<Response> {
    const { history } = this.#seen;
    const { answer } = await call;
    const { revision = 0 } = answer as { readonly revision?: number };
    const isOurs = history === '' || history === this.#seen.history;
    // Record the revision, so that this client's later session reads are at least as recent.
    if (isOurs && revision > this.#seen.revision) this.#seen.revision = revision;
    return plainOf(answer);
  }
}
