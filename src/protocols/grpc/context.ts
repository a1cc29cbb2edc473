/**
 * State shared by the parts of the gRPC adapter: the member's service, counters of work in
 * progress, and the long-running calls that must be redirected when the member shuts down.
 */

import { Rolls } from '../../api/cache/catalog-cache.js';
import { type Fault, faultsTo } from '../../api/fault-isolation.js';
import { Pulse } from '../../api/shared-ticker.js';
import { Holds } from '../../api/stream-registration.js';
import { KeptRegistrations } from '../../api/ttl-registration.js';
import type { RollcallError } from '../../model/errors.js';
import { Bearers } from '../../security/auth/token-authenticator.js';
import type { DoorContext, DoorMetrics, DoorTls } from '../../server/protocol.js';
import type { Service } from '../../server/service.js';
import type { Ports } from '../environment.js';
import { ToldHistory } from './epoch-interceptor.js';
import { InstanceBytes } from './instance-bytes.js';
import { SnapshotQueue } from './snapshot-queue.js';
import { AnonymousCallers } from './unary-calls.js';

/** A long-running call, such as a stream, that does not finish by itself. */
export interface LongCall {
  fail(error: RollcallError): void;
}

export interface GrpcContext {
  readonly service: Service;
  readonly metrics: DoorMetrics;
  readonly tls?: DoorTls | undefined;
  readonly ports: Ports;
  readonly fault: Fault;
  readonly history: ToldHistory;
  readonly callers: AnonymousCallers;
  readonly longCalls: Set<LongCall>;
  readonly holds: Holds;
  readonly kept: KeptRegistrations;
  /** The number of instances buffered for slow clients, across all subscriptions on this member. */
  readonly waiting: { total: number };
  readonly backups: { underWay: number };
  readonly snapshots: SnapshotQueue;
  readonly instances: InstanceBytes;
  /** The cache of services whose subscribers receive effective instances. */
  readonly rolls: Rolls;
  readonly pulse: Pulse;
  readonly bearers: Bearers;
  readonly examiner?: DoorContext['examiner'];
}

/** Creates the context, which lasts for one boot of the member. */
export function createContext(
  given: Pick<GrpcContext, 'service' | 'metrics' | 'ports' | 'tls'> &
    Pick<DoorContext, 'logger' | 'ownerHash' | 'examiner'>,
): GrpcContext {
  const { logger, ownerHash, ...parts } = given;
  const { ports, service } = parts;
  const base = { ...parts, fault: faultsTo(logger), pulse: new Pulse(ports) };
  return {
    ...base,
    history: new ToldHistory(service.status().history),
    callers: new AnonymousCallers(base),
    longCalls: new Set(),
    holds: new Holds(base),
    kept: new KeptRegistrations(base),
    waiting: { total: 0 },
    backups: { underWay: 0 },
    snapshots: new SnapshotQueue(ports),
    instances: new InstanceBytes(),
    rolls: new Rolls(base),
    bearers: new Bearers({
      member: service.status().self.name,
      access: service.access,
      ownerHash,
      logger,
      metrics: parts.metrics,
      ports,
    }),
  };
}
