/**
 * Forwards client requests about a specific member from the member that received them to that
 * member. The protocol adapter on the target interprets and authorizes them.
 */

import { quotaKey, UsageLedger, withinFairShare } from '../../common/admission/fair-share.js';
import { RollcallError } from '../../common/model/errors.js';
import type { ForwardedRequest } from '../../common/model/peer-messages.js';
import type { Transport } from '../transport/transport.js';
import { FORWARDED_REQUESTS_MAX } from './limits.js';
import type {
  AccessChecker,
  ForwardedRequestHandler,
  ForwardingCaller,
  MemberForwarding,
  MemberView,
} from './member-api.js';

interface MemberForwarderDeps {
  /** Name of this member. */
  readonly self: () => string;
  readonly members: () => readonly MemberView[];
  readonly transport: Pick<Transport, 'forwardRequest'>;
  readonly isOperator: AccessChecker['isOperator'];
}

export class MemberForwarder implements MemberForwarding {
  readonly #deps: MemberForwarderDeps;
  #respond: ForwardedRequestHandler | undefined;
  /**
   * Forwarded requests in flight. They are limited per client, because any client with a role may
   * send them.
   */
  readonly #inFlight = new UsageLedger(FORWARDED_REQUESTS_MAX);

  constructor(deps: MemberForwarderDeps) {
    this.#deps = deps;
  }

  setHandler(respond: ForwardedRequestHandler): void {
    this.#respond = respond;
  }

  /** Serves a request on this member, whether it comes from a local client or was forwarded. */
  async respond(request: ForwardedRequest): Promise<Uint8Array> {
    if (this.#respond === undefined)
      throw new RollcallError('UNAVAILABLE', 'the member is still starting');
    return this.#respond(request);
  }

  /** Forwards a request to the named member. Fails immediately if that member is unreachable. */
  async forward(
    name: string,
    request: ForwardedRequest,
    { identities, timeoutMs }: ForwardingCaller,
  ): Promise<Uint8Array> {
    const { members, transport } = this.#deps;
    const self = this.#deps.self();
    if (name === self) return this.respond(request);
    const member = members().find(({ status }) => status.name === name);
    if (member === undefined) throw new RollcallError('INVALID_ARGUMENT', `unknown member ${name}`);
    if (!member.reachable)
      throw new RollcallError('UNAVAILABLE', `${name} is unreachable from ${self}`);
    const key = quotaKey(identities);
    if (!withinFairShare(this.#inFlight.getUsage(key), () => this.#deps.isOperator(identities)))
      throw new RollcallError('OVERLOADED', `${self} has too many forwarded requests in flight`);
    this.#inFlight.add(key, 1);
    try {
      return await transport.forwardRequest(member.status.id, request, timeoutMs);
    } catch (cause) {
      const { code, message } = cause as RollcallError;
      const reason = message.replace(`${code}: `, '');
      throw new RollcallError(code, `${self} failed to forward the request to ${name}: ${reason}`, {
        cause,
      });
    } finally {
      this.#inFlight.add(key, -1);
    }
  }
}
