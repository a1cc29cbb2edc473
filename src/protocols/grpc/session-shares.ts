/**
 * The participants of groups that share keys over one session stream. The client has created their
 * nodes itself, and renews the session. They end with the stream's attachment to that session.
 */

import type * as wire from '../../common/gen/index.js';
import type { SessionAttached } from '../../common/model/command-outcome.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { KeySharing, type SharingContext } from '../api/groups/key-sharing.js';
import type { Principal } from '../api/member-fanout.js';

type Send = (response: Outgoing<wire.StreamShareResponse>) => void;

export class SessionShares {
  readonly #context: SharingContext;
  readonly #principal: Principal;
  readonly #session: SessionAttached;
  readonly #send: Send;
  readonly #sharings = new Map<string, KeySharing>();
  #activeAtMs: number;

  constructor(context: SharingContext, principal: Principal, session: SessionAttached, send: Send) {
    this.#context = context;
    this.#principal = principal;
    this.#session = session;
    this.#send = send;
    this.#activeAtMs = context.deps.nowMs();
  }

  onActivity(nowMs: number): void {
    this.#activeAtMs = nowMs;
  }

  receive({ path, createRevision, request }: wire.StreamShareRequest): RollcallError | undefined {
    const key = `${createRevision} ${path}`;
    if (request === undefined) {
      this.#sharings.get(key)?.close('local');
      this.#sharings.delete(key);
      return undefined;
    }
    const sharing =
      this.#sharings.get(key) ??
      KeySharing.open(this.#context, {
        principal: this.#principal,
        session: this.#session,
        path,
        createRevision,
        getActiveAtMs: () => this.#activeAtMs,
        send: (response) => this.#send({ path, createRevision, response }),
      });
    if (sharing instanceof RollcallError) return sharing;
    const error = sharing.receive(request);
    if (error === undefined) this.#sharings.set(key, sharing);
    else if (!this.#sharings.has(key)) sharing.close('local');
    return error;
  }

  close(reason: 'peerClosed' | 'local'): void {
    for (const sharing of this.#sharings.values()) sharing.close(reason);
    this.#sharings.clear();
  }
}
