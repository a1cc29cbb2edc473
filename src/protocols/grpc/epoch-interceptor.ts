/**
 * Tells every caller which history answers, and refuses what was meant for another one: a revision of there
 * says nothing here, whatever its number. What a call pays for this is a header that HTTP/2 keeps.
 */

import { type History, historyToken } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import { codec, HISTORY_HEADER } from '../../rpc/definitions.js';
import type { WatchStart } from '../../server/service.js';
import type { AnyCall, AnyHandler, AnyReply } from './recovery-interceptor.js';
import { type CallStatus, callStatus } from './status.js';

export class ToldHistory {
  readonly #token: string;
  readonly #headers: Readonly<Record<string, string>>;
  /**
   * The field `cluster_epoch`, which has one number in all streamed responses: in front of the first one it becomes a
   * part of it, since protobuf joins messages that stand one behind the other.
   */
  readonly preface: Buffer;

  constructor(history: History) {
    this.#token = historyToken(history);
    this.#headers = { [HISTORY_HEADER]: this.#token };
    this.preface = codec('StreamResponse').encode({ clusterEpoch: this.#token });
  }

  /** The handler, whose answers and errors name the history. Unary calls meant for another one do not reach it. */
  told(handler: AnyHandler): AnyHandler {
    return (call, reply) => {
      if (reply === undefined) {
        call.prependListener('error', (status) => this.#addTo(status));
        return handler(call);
      }
      const answer: AnyReply = (status, message) => {
        if (status === null) call.sendHeaders(this.#headers);
        else this.#addTo(status);
        reply(status, message);
      };
      const problem = this.problem(call);
      return problem === undefined ? handler(call, answer) : answer(callStatus(problem));
    };
  }

  /** Why a call that was meant for another history is not answered by this one. */
  problem(call: Pick<AnyCall, 'header'>): RollcallError | undefined {
    const meant = call.header(HISTORY_HEADER);
    // Callers that know of none yet may send the header all the same.
    if (meant === undefined || meant === '' || meant === this.#token) return undefined;
    const text = `this cluster was replaced or restored (history ${this.#token}, expected ${meant}): start again`;
    return new RollcallError('WRONG_CLUSTER', text);
  }

  /** A watch that is to go on from a revision of another history is shown what there is here. */
  beginOf(call: Pick<AnyCall, 'header'>, watch: WatchStart): WatchStart {
    const isForeign = typeof watch.start === 'number' && this.problem(call) !== undefined;
    return isForeign ? { ...watch, start: 'foreign' } : watch;
  }

  /** Beside the error: headers of their own would keep callers' retry policies from trying again. */
  #addTo({ metadata }: CallStatus): void {
    metadata.set(HISTORY_HEADER, this.#token);
  }
}
