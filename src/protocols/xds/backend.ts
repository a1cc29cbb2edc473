/** The interface between the xDS adapter and the catalog of a member or an agent. */

import type {
  CatalogState,
  CatalogWaitOptions,
  ServiceState,
} from '../../common/catalog/catalog-reader.js';
import type { ServiceReport } from '../../common/model/call-stats.js';
import type { SubscriberStatus } from '../../common/model/subscribers.js';
import type { XdsClientKind } from '../../common/model/xds.js';
import type { ViewSubscription } from '../api/cache/materializer.js';
import type { Principal } from '../api/member-fanout.js';
import type { AnyCall } from '../grpc-common/recovery-interceptor.js';

/**
 * How a client describes itself in the first request of a stream. The fields are truncated, and
 * empty if absent. The rest of the node's metadata is left out, because it may contain a token.
 */
export interface XdsNode {
  readonly id: string;
  readonly cluster: string;
  readonly zone: string;
  /** The name and version of the client library, such as "gRPC Go 1.86.0". */
  readonly userAgent: string;
  readonly kind: XdsClientKind;
  /** The path on Envoy's host of the CAs that it verifies TLS instances with, if it names one. */
  readonly instanceCaFile?: string | undefined;
}

/** The authenticated client of one stream. */
export interface XdsClient {
  readonly principal: Principal;
  readonly node: XdsNode;
  /** The client's IP address. */
  readonly address: string;
}

export type ResourceType = 'Listener' | 'Cluster' | 'ClusterLoadAssignment';

/** An update that a client rejected (a NACK). */
export interface RejectedUpdate {
  readonly type: ResourceType;
  /** The client's own explanation, truncated. */
  readonly reason: string;
}

export type ServiceWatch = ViewSubscription<ServiceState>;

/** The destination of one stream's load reports. */
export interface CallReporter {
  /** A RollcallError that it throws ends the stream. */
  report(reports: readonly ServiceReport[]): void;
  close(): void;
}

export interface XdsBackend {
  /**
   * Authenticates a stream, given its credentials as `Bearer TOKEN`. It calls `onAuthenticated`, or
   * else fails the call or throws a RollcallError. It may also fail the call later, as when the
   * token expires.
   */
  authenticate(
    call: AnyCall,
    authorization: string | undefined,
    onAuthenticated: (principal: Principal) => void,
  ): void;
  /**
   * Watches a service for one stream. `onChange` is called whenever the state or the client's
   * authorization may have changed. A watch that was ready and fails with UNAVAILABLE is replaced;
   * any other failure ends the stream.
   */
  watchService(service: string, client: XdsClient, onChange: () => void): ServiceWatch;
  /** A blocking query for the services that the client may read. */
  waitForCatalog(client: XdsClient, wait: CatalogWaitOptions): Promise<CatalogState>;
  /** Returns a lower bound on the age of the cluster epoch. A restore or recovery starts a new epoch. */
  getEpochAgeMs(): number;
  /** Returns a reporter that adds the client's calls to the cluster's call statistics. */
  openCallReporter(client: XdsClient): CallReporter;
  /**
   * Lists an ADS stream as a caller until the returned function is called. An agent omits it,
   * because the cluster lists the agent instead.
   */
  trackSubscriber?(client: XdsClient, getStatus: () => SubscriberStatus): () => void;
  /**
   * Returns whether clients should use another server, because this one receives no updates. An
   * agent omits it: its clients have no other server, and its states have `staleMs` instead.
   */
  isIsolated?(): boolean;
}
