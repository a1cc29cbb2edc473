/**
 * Operators' calls as the member is asked them. Reads and acts that come to the same when done twice are
 * asked again of another member; the others say `unknown` when it is not known what became of them.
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

  /** A list that was begun in `history` cannot go on in another. */
  checkHistory(history: string): void {
    if (history !== '' && history !== this.#seen.history) throw ofAnotherHistory();
  }

  terms(options: CallOptions): ReadTerms {
    return readTerms(options, this.#seen);
  }

  /** `memberMsMax`: for what takes a member longer than other reads. */
  read<Request, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: MemberCallOptions & { readonly memberMsMax?: number },
  ): Promise<Response> {
    const { memberMsMax, ...terms } = options;
    const kind = { kind: 'read', ...(memberMsMax && { memberMsMax }) } as const;
    return this.#heed(this.ask({ method, request, ...kind }, terms));
  }

  /** In the name of whoever acts. `kind`: whether it may be done twice. */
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
    // Later session reads of this client see at least as much.
    if (isOurs && revision > this.#seen.revision) this.#seen.revision = revision;
    return plainOf(answer);
  }
}
