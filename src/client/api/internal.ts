/** The part of the client that only the agent and the importer use. The package does not export it. */

import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/agent.js';
import type { ActiveRequests } from '../../common/model/active-requests.js';
import type { AgentReport } from '../../common/model/agent-problems.js';
import type { ServiceReport } from '../../common/model/call-stats.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Lag } from '../../common/model/reader-lag.js';
import type { ObservableValue } from '../core/observable.js';
import type { InstanceListCache } from '../discovery/disk-cache.js';
import type { RegisterOptions } from './catalog.js';
import type { Client } from './client.js';
import type { CallOptions, WatchEvent } from './tree.js';

/** Receives the events of a watch without buffering. */
export interface WatchListener {
  onEvent(event: WatchEvent): void;
  /** Called when the watch is denied by access rules. The watch keeps retrying. */
  onDenied?(error: RollcallError): void;
  /** Called after each page of an incomplete snapshot. */
  checkSnapshot?: SnapshotCheck;
  /**
   * Called once when the watch ends: with an error if it failed, or undefined if it was closed or
   * aborted.
   */
  onEnd(error: RollcallError | undefined): void;
}

/** Called with the nodes that a snapshot has so far. An error ends the watch. */
export type SnapshotCheck = (nodes: Iterable<TreeNode>) => RollcallError | undefined;

/** Options for `InternalClient.pruneResumed`. */
export type PruneResumedOptions = CallOptions &
  Pick<RegisterOptions, 'sessionTimeoutMs' | 'graceMs'>;

/** Options for `InternalClient.announceHost`. */
export interface AnnounceHostOptions {
  readonly host: string;
  readonly agentId: string;
  /** Undefined stands for the detected address of this host. */
  readonly address: string | undefined;
  readonly sessionTimeoutMs: number;
  readonly graceMs: number;
  /** Each change is written to the cluster, so the caller must limit their rate. */
  readonly report: ObservableValue<AgentReport>;
  /** Called after each attempt, whether or not it has succeeded. */
  onAttempt?(): void;
  /** It must abort before the client is closed. */
  readonly signal: AbortSignal;
}

/** A client that outlives its process and acts for other programs. `connectInternal` returns it. */
export interface InternalClient extends Client {
  /**
   * Like `close`, but leaves the instances registered until their sessions expire or are resumed.
   */
  detach(): Promise<void>;
  /** Ends `failFast`, and sets the timeout of later calls unless the client has its own. */
  waitThroughOutages(timeoutMs: number): void;
  /** Makes a running or later close go on without the functions that run under locks. */
  stopWaitingForFunctions(): void;
  /**
   * Deregisters the instances of the resumed session that `register` has not adopted. It opens the
   * session if necessary, which then stays open until the client closes. Needs a `sessionStore`.
   */
  pruneResumed(options?: PruneResumedOptions): Promise<void>;
  /**
   * Declares the resumed session, and every session that replaces it, to be that of a host's agent.
   * It retries after every error, and resolves when the signal aborts. Needs a `sessionStore`.
   */
  announceHost(options: AnnounceHostOptions): Promise<void>;
  /** Returns how long the watches have been without a confirmation from a leader. */
  getUnconfirmedMs(): number;
  /** Returns whether large data is arriving, behind which a new watch may be waiting. */
  isLoading(): boolean;
  /** Returns a lower bound on the age of the cluster epoch. A restore or recovery starts a new epoch. */
  getEpochAgeMs(): number;
  /** Why no member serves the client. It changes only while the client is in use. */
  readonly connectionFault: 'unreachable' | 'unauthenticated' | undefined;
  /** True if a discovery view serves a stale list. */
  readonly hasStaleViews: boolean;
  readonly diskCache: InstanceListCache | undefined;
  /** Returns the services that have instances in the disk cache, without contacting the cluster. */
  cachedServices(): Promise<readonly string[]>;
  /** Reports a reader behind this client, so that draining instances wait for it. */
  reportLag(lag: Lag): void;
  /**
   * Reports the untimed calls of a client of this process as its own. Returns false if too much is
   * waiting to be reported.
   */
  forwardCalls(report: ServiceReport): boolean;
  /** Counts the requests that all callers still have in flight on instances that get no new ones. */
  countActiveRequests(
    instances: readonly { readonly service: string; readonly id: string }[],
    options: CallOptions,
  ): Promise<ActiveRequests>;
  /** Sends a Consul request that does not block. `kind` says whether it is safe to retry. */
  forwardConsul(
    request: ForwardConsulRequest,
    options: CallOptions & { readonly kind: 'read' | 'repeatable' | 'once' },
  ): Promise<ForwardConsulResponse>;
  readonly blockingQueries: {
    /** Makes one attempt, which ends with undefined if the member fails or stops responding. */
    send(
      request: ForwardConsulRequest,
      options: { readonly timeoutMs: number; readonly signal: AbortSignal },
    ): Promise<ForwardConsulResponse | undefined>;
  };
  /** Watches a service's node and its local instances, with their protocol data. */
  watchExports(
    service: string,
    checkSnapshot: SnapshotCheck,
  ): { deliverTo(listener: WatchListener): void; close(): Promise<void> };
  /** False if a token might cross an untrusted network in plaintext. */
  readonly canForwardTokens: boolean;
}
