/** The state that the proxy and the fixed ports of one agent share. */

import { ClientMemory } from '../../common/admission/client-memory.js';
import type { Logger, Time } from '../../common/lib/environment.js';
import { getMemoryBudgets, readMemoryLimits } from '../../common/lib/memory/process-memory.js';
import { parseHostName } from '../../common/lib/net/address.js';
import { RunningClock } from '../../common/lib/time/running-time.js';
import { computeUsableBytes } from '../../common/model/memory-budgets.js';
import type { InheritedSockets } from '../../common/rpc/inherited-sockets.js';
import type { AgentContext, NetworkAccess } from '../context.js';
import { BacklogLimiter } from './backlog-limiter.js';
import { Dialer } from './dialer.js';
import { ProxyMetrics } from './metrics.js';
import { ServiceTable } from './services.js';
import { WriteBatch } from './write-batch.js';

export interface ProxyRuntime {
  readonly time: Time;
  /** The clock for the latencies and timeouts of instances. */
  readonly runningClock: RunningClock;
  readonly logger: Logger;
  /** The listening sockets from systemd, if the process was socket-activated. */
  readonly inheritedSockets?: InheritedSockets | undefined;
  /** The name of the sticky header, in lowercase. */
  readonly stickyHeader: string;
  /** The names in `--allowed-hosts`, in lowercase. */
  readonly allowedHosts: readonly string[];
  readonly metrics: ProxyMetrics;
  readonly network: NetworkAccess | undefined;
  /** The memory of all connections. Each listener counts as one client. */
  readonly memory: ClientMemory;
  readonly backlog: BacklogLimiter;
  readonly dialer: Dialer;
  readonly services: ServiceTable;
  readonly writeBatch: WriteBatch;
  /** Set for a listener whose callers name a service by a host name, which has no letter case. */
  readonly resolveServiceName?: (name: string) => Promise<string>;
}

const runtimes = new WeakMap<AgentContext, ProxyRuntime>();

/** Returns the agent's runtime, so that all its listeners use one load balancer per service. */
export function getRuntime(context: AgentContext): ProxyRuntime {
  return runtimes.getOrInsertComputed(context, () => createRuntime(context));
}

function createRuntime(context: AgentContext): ProxyRuntime {
  const { time, logger, settings } = context;
  const metrics = new ProxyMetrics(context.metrics);
  const memory = new ClientMemory(getMemoryBudgets().proxy);
  const processBytesMax = computeUsableBytes(readMemoryLimits());
  return {
    time,
    runningClock: new RunningClock(time),
    logger,
    inheritedSockets: context.inheritedSockets,
    stickyHeader: settings.stickyHeader.toLowerCase(),
    allowedHosts: settings.allowedHosts?.map(parseHostName) ?? [],
    metrics,
    network: context.network,
    memory,
    backlog: new BacklogLimiter({ time, memory, processBytesMax }),
    dialer: new Dialer(time, context.network?.host),
    services: new ServiceTable(context, metrics),
    writeBatch: new WriteBatch(),
  };
}
