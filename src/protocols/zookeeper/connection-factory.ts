/**
 * Creates ZooKeeper connections, independently of the listener. It owns the state that all
 * connections share, creates the reserved nodes that clients expect, and closes everything on
 * shutdown. It accepts any socket or socket-like transport.
 */
import { faultsTo } from '../../api/fault-isolation.js';
import type { Unnumbered } from '../../api/local-client.js';
import type { Answered } from '../../api/operation.js';
import { encodeBody } from '../../codec/command.js';
import { parseDuration } from '../../lib/duration.js';
import type { Cancel } from '../../lib/environment.js';
import type { Create } from '../../model/command.js';
import { NO_INDEX } from '../../model/ids.js';
import { ZOOKEEPER_SESSION_TIMEOUT_MS_MAX } from '../../model/limits.js';
import { READ } from '../../model/node.js';
import type { DoorContext } from '../../server/protocol.js';
import type { Request, ServiceStatus } from '../../server/service.js';
import type { Ports } from '../environment.js';
import { type Wire, ZooKeeperConnection } from './connection.js';
import { Counts, Doubts, type ZooKeeperContext } from './context.js';
import { Enabled } from './curator-enabled-flag.js';
import { ask } from './four-letter/collect.js';
import { Passwords } from './identity.js';
import { ReplyWriter } from './jute/replies.js';
import { RESERVED_PATHS } from './requests.js';

type Terms = Pick<DoorContext, 'service' | 'metrics' | 'logger' | 'choices'> & {
  readonly ports: Ports;
};

export class ZooKeeperDoor {
  readonly #context: ZooKeeperContext;
  readonly #enabled: Enabled;
  #stopEnsuring: Cancel = () => {};

  constructor({ service, metrics, logger, ports, choices }: Terms) {
    const longest = choices?.['max-session-timeout'];
    const connections: ZooKeeperContext['connections'] = new Set();
    this.#enabled = new Enabled({ service, fault: faultsTo(logger), ports }, (paths, revision) => {
      for (const connection of connections) connection.shownAnew(paths, revision);
    });
    this.#context = {
      service,
      metrics,
      ports,
      sessionTimeoutMsMax: parseDuration(longest ?? '') ?? ZOOKEEPER_SESSION_TIMEOUT_MS_MAX,
      counts: new Counts(),
      doubts: new Doubts(() => isLed(service.status()), ports),
      passwords: new Passwords(),
      connections,
      enabled: this.#enabled,
      writer: new ReplyWriter(),
      fault: faultsTo(logger, 'a ZooKeeper connection was closed by an internal error'),
    };
  }

  /** Starts the adapter's background work, once the listener is accepting connections. */
  begin(): void {
    this.#context.metrics.door('zookeeper', () => countOpen(this.#context));
    this.#stopEnsuring = ensureReservedNodes(this.#context);
    this.#enabled.begin();
  }

  open(wire: Wire): ZooKeeperConnection {
    return new ZooKeeperConnection(this.#context, wire);
  }

  /** Closes every connection, so that its client moves to another member. */
  endAll(): void {
    for (const connection of [...this.#context.connections]) connection.end();
  }

  close(): void {
    this.#stopEnsuring();
    this.#enabled.close();
    this.endAll();
  }
}

function countOpen({ connections }: ZooKeeperContext) {
  let watches = 0;
  for (const { watchCount } of connections) watches += watchCount;
  return { connections: connections.size, watches };
}

/** Returns whether the member has a leader with a quorum and is healthy enough to follow it. */
function isLed({ hasQuorum, isCorrupt, self }: ServiceStatus): boolean {
  return hasQuorum && !isCorrupt && self.disk === 'ok';
}

const RETRY_MS = 1_000;
const LOOK: Unnumbered<Request> = {
  type: 'read',
  query: { type: 'several', queries: RESERVED_PATHS.map((path) => ({ type: 'stat', path })) },
  consistency: 'linearizable',
  minRevision: NO_INDEX,
};

/**
 * Ensures that ZooKeeper's reserved nodes exist. They are ordinary nodes, created by the first
 * member that starts this adapter. Retries until they exist, and returns a function that stops the
 * retries.
 */
function ensureReservedNodes(context: ZooKeeperContext): Cancel {
  let isOver = false;
  let cancel: Cancel = () => {};
  const attempt = async (): Promise<void> => {
    const missing = missingIn((await ask(context, [LOOK]))[0]);
    if (missing !== undefined && missing.length > 0) await ask(context, missing.map(creation));
    if (isOver || missing?.length === 0) return;
    cancel = context.ports.after(missing === undefined ? RETRY_MS : 0, begin);
  };
  const begin = () => void attempt().catch(context.fault);
  begin();
  return () => {
    isOver = true;
    cancel();
  };
}

/** Returns the reserved paths that do not exist, or undefined if the read failed. */
function missingIn(looked: Answered | undefined): readonly string[] | undefined {
  if (looked?.type !== 'answer' || looked.answer.type !== 'several') return undefined;
  const { answers } = looked.answer;
  return RESERVED_PATHS.filter((_, i) => {
    const found = answers[i]!;
    return found.type === 'stat' && found.stat === undefined;
  });
}

/**
 * Builds the request that creates a reserved node. Clients may not write /zookeeper/config, which
 * describes the ensemble.
 */
function creation(path: string): Unnumbered<Request> {
  const readers = [{ scheme: 'world', id: 'anyone', permissions: READ }];
  const acl = path === '/zookeeper/config' ? readers : [];
  const kind = { nodeKind: 'persistent', sequential: false, ttlMs: 0 } as const;
  const body: Create = { kind: 'create', path, data: new Uint8Array(0), acl, ...kind };
  return { type: 'write', seq: 0, kind: 'create', body: encodeBody(body) };
}
