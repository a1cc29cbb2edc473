/** Sets up an SDK connection to a fake in-memory cluster, for unit tests of the connection. */
import { getEventListeners } from 'node:events';
import { Connection, type ConnectionOptions } from '../../../src/client/core/connection.js';
import { Endpoints } from '../../../src/client/core/endpoints.js';
import { systemEntropy } from '../../../src/client/core/entropy.js';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { MemberConnections } from '../../../src/client/core/member-connections.js';
import { TreeCalls } from '../../../src/client/core/node-operations.js';
import { NO_ROOT, type PathPrefix } from '../../../src/client/core/path-prefix.js';
import type { ClientLogger } from '../../../src/client/index.js';
import type { Random } from '../../../src/common/lib/environment.js';
import type { RollcallError } from '../../../src/common/model/errors.js';
import { FakeCluster } from './fake-cluster.js';
import { firstChoice, TestTime } from './test-time.js';

export const A = 'a:1';
export const B = 'b:1';

interface SetupOptions
  extends Partial<Pick<ConnectionOptions, 'session' | 'failFast' | 'timeoutMs'>> {
  readonly endpoints?: readonly string[];
  readonly root?: PathPrefix;
  readonly log?: ClientLogger;
  readonly learnMembers?: boolean;
  readonly random?: Random;
  readonly time?: TestTime;
}

export function setUp({
  endpoints = [A, B],
  root = NO_ROOT,
  log = NOOP_LOGGER,
  learnMembers = false,
  random = firstChoice,
  time = new TestTime(),
  ...options
}: SetupOptions = {}) {
  const cluster = new FakeCluster(endpoints);
  const clientState = new MemberConnections({
    endpoints: new Endpoints(endpoints, random),
    open: cluster.open,
    time,
    random,
    learnMembers,
    log,
  });
  const session = { timeoutMs: 10_000, graceMs: 0, isLazy: true };
  const connection = new Connection({
    clientState,
    time,
    random,
    entropy: systemEntropy,
    session,
    timeoutMs: 5_000,
    failFast: false,
    label: 'test',
    log: NOOP_LOGGER,
    ...options,
  });
  return {
    cluster,
    time,
    links: clientState,
    connection,
    tree: new TreeCalls(connection, { root, time, timeoutMs: 5_000, ...options }),
  };
}

export function captureError(call: Promise<unknown>): Promise<RollcallError> {
  return call.then(
    () => {
      throw new Error('expected the call to fail, but it succeeded');
    },
    (error) => error,
  );
}

/** Returns a function that counts the abort listeners currently attached to the signal. */
export function countListeners(signal: AbortSignal): () => number {
  return () => getEventListeners(signal, 'abort').length;
}
