/**
 * Reports the cluster epoch (an ID that changes when the cluster is restored or recovered) to every
 * client, and rejects requests meant for another epoch, because revisions are not comparable across
 * epochs. The only cost per call is one header, which HTTP/2 header compression caches.
 */

import { type ClusterEpoch, formatEpochToken } from '../../common/model/cluster-epoch.js';
import { RollcallError } from '../../common/model/errors.js';
import { CLUSTER_EPOCH_HEADER, codec } from '../../common/rpc/service-definitions.js';
import type { WatchStart } from '../../server/member/member-api.js';
import { type CallStatus, toCallStatus } from '../grpc-common/error-status.js';
import type { AnyCall, AnyHandler, AnyReply } from '../grpc-common/recovery-interceptor.js';

export class EpochInterceptor {
  readonly #token: string;
  readonly #headers: Readonly<Record<string, string>>;
  /**
   * The encoded `cluster_epoch` field, which has the same field number in all streamed responses.
   * Prepended to the first response, it becomes part of it, because protobuf merges concatenated
   * messages.
   */
  readonly preface: Buffer;

  constructor(epoch: ClusterEpoch) {
    this.#token = formatEpochToken(epoch);
    this.#headers = { [CLUSTER_EPOCH_HEADER]: this.#token };
    this.preface = codec('StreamResponse').encode({ clusterEpoch: this.#token });
  }

  /**
   * Wraps a handler so that its responses and errors carry the cluster epoch. Unary calls meant for
   * another epoch are rejected before they reach it.
   */
  intercept(handler: AnyHandler): AnyHandler {
    return (call, reply) => {
      if (reply === undefined) {
        call.prependListener('error', (status) => this.#addEpochTrailer(status));
        return handler(call);
      }
      const replyWithEpoch: AnyReply = (status, message) => {
        if (status === null) call.sendHeaders(this.#headers);
        else this.#addEpochTrailer(status);
        reply(status, message);
      };
      const epochError = this.checkEpoch(call);
      return epochError === undefined
        ? handler(call, replyWithEpoch)
        : replyWithEpoch(toCallStatus(epochError));
    };
  }

  /** Returns the epoch that the call names. A client that knows none is taken to mean this one. */
  getClientEpoch(call: Pick<AnyCall, 'header'>): string {
    return call.header(CLUSTER_EPOCH_HEADER) || this.#token;
  }

  /** Returns a WRONG_CLUSTER error if the call was meant for another cluster epoch. */
  checkEpoch(call: Pick<AnyCall, 'header'>): RollcallError | undefined {
    const expectedEpoch = this.getClientEpoch(call);
    if (expectedEpoch === this.#token) return undefined;
    const message = `this cluster was replaced or restored (cluster epoch ${this.#token}, expected ${expectedEpoch}): restart the client`;
    return new RollcallError('WRONG_CLUSTER', message);
  }

  /**
   * Makes a watch that resumes from a revision of another cluster epoch start with a snapshot
   * instead.
   */
  resolveWatchStart(call: Pick<AnyCall, 'header'>, watch: WatchStart): WatchStart {
    const isEpochChanged = typeof watch.start === 'number' && this.checkEpoch(call) !== undefined;
    return isEpochChanged ? { ...watch, start: 'epochChanged' } : watch;
  }

  /**
   * Adds the epoch to the error's trailers. Sending separate headers would prevent gRPC retry
   * policies from retrying the call.
   */
  #addEpochTrailer({ metadata }: CallStatus): void {
    metadata.set(CLUSTER_EPOCH_HEADER, this.#token);
  }
}
