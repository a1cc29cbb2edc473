/**
 * State shared by the parts of the gRPC adapter: the member's service, counters of work in
 * progress, and the long-running calls that must be redirected when the member shuts down.
 */

import type { RollcallError } from '../../common/model/errors.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { ApiContext } from '../api/api-context.js';
import { GroupCoordinators } from '../api/groups/group-coordinator.js';
import type {
  ProtocolContext,
  ProtocolMetrics,
  ProtocolTlsConfig,
} from '../api/protocol-adapter.js';
import { QueueWatches } from '../api/queues/queue-watches.js';
import { StreamRegistrations } from '../api/stream-registration.js';
import type { ProtocolEnvironment } from '../environment.js';
import { EpochInterceptor } from './epoch-interceptor.js';
import { UnaryCallerPool } from './unary-calls.js';
import { WriteBatcher } from './write-batcher.js';

/** A long-running call, such as a stream, that does not finish by itself. */
export interface LongCall {
  fail(error: RollcallError): void;
}

export interface GrpcContext extends Omit<ApiContext, 'close'> {
  readonly service: MemberApi;
  readonly metrics: ProtocolMetrics;
  readonly tls?: ProtocolTlsConfig | undefined;
  readonly deps: ProtocolEnvironment;
  readonly epochInterceptor: EpochInterceptor;
  readonly callers: UnaryCallerPool;
  readonly longCalls: Set<LongCall>;
  readonly streamRegistrations: StreamRegistrations;
  readonly groups: GroupCoordinators;
  readonly queues: QueueWatches;
  readonly backups: { inProgress: number };
  readonly writeBatcher: WriteBatcher;
  readonly diagnostics?: ProtocolContext['diagnostics'];
  readonly serveConsul?: ProtocolContext['serveConsul'];
}

/**
 * Creates the gRPC adapter's shared context. A new one is created each time the member starts or
 * restarts.
 */
export function createContext(
  options: Pick<GrpcContext, 'service' | 'metrics' | 'deps' | 'tls' | 'diagnostics'> &
    Pick<ProtocolContext, 'api' | 'serveConsul'>,
): GrpcContext {
  const { api, ...sharedOptions } = options;
  const { deps, service } = sharedOptions;
  const baseContext = { ...api, ...sharedOptions };
  return {
    ...baseContext,
    epochInterceptor: new EpochInterceptor(service.status().clusterEpoch),
    callers: new UnaryCallerPool(baseContext),
    longCalls: new Set(),
    streamRegistrations: new StreamRegistrations(baseContext),
    groups: new GroupCoordinators(baseContext),
    queues: new QueueWatches(baseContext),
    backups: { inProgress: 0 },
    writeBatcher: new WriteBatcher(deps),
  };
}
