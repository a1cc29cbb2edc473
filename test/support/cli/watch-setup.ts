/** Runs `watchService` over a real `Discovery`, whose watch, reads and clock the test controls. */

import {
  type ServiceUpdate,
  watchService,
} from '../../../src/cli/commands/watch/service-updates.js';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { ServiceDiscovery } from '../../../src/client/discovery/discovery.js';
import type { DiscoverOptions } from '../../../src/client/index.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import type { PendingRead } from '../client/service-cache-setup.js';
import { firstChoice, TestTime } from '../client/test-time.js';

export function startWatchService(service: string) {
  const time = new TestTime();
  const reads: PendingRead[] = [];
  const ignore = () => undefined;
  const stream = {
    clusterEpoch: 'c1.1',
    startWatch: ignore,
    stopWatch: ignore,
    checkStaleness: ignore,
  };
  const abort = new AbortController();
  const options = { scope: 'subtree', signal: abort.signal } as const;
  const watch = new TreeWatch(stream, `/services/${service}`, options);
  const deps: ConstructorParameters<typeof ServiceDiscovery>[0] = {
    time,
    random: firstChoice,
    getSubsetSeed: () => 0,
    watch: () => watch,
    getUnconfirmedMs: () => Number.POSITIVE_INFINITY,
    read: () => new Promise((resolve, reject) => reads.push({ resolve, reject })),
    onClosed: ignore,
    zone: '',
    calls: { track: ignore, reportSoon: ignore },
    activeRequests: { track: ignore },
    log: NOOP_LOGGER,
    createTimeoutError: (message) => new RollcallError('TIMEOUT', message),
  };
  const discover = (name: string, discoverOptions: DiscoverOptions = {}) =>
    new ServiceDiscovery(deps, name, discoverOptions);
  const generator = watchService({ discover }, service, abort.signal);
  const updates: ServiceUpdate[] = [];
  /** While this is set to a pending promise, the consumer is busy. */
  const consumer: { busy?: Promise<void> } = {};
  const consume = async (): Promise<void> => {
    for await (const update of generator) {
      updates.push(update);
      await consumer.busy;
    }
  };
  const ended = consume();
  ended.catch(ignore);
  return { time, reads, stream, watch, updates, consumer, ended, stop: () => abort.abort() };
}
