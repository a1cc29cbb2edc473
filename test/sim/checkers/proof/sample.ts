/**
 * Builds histories for testing the checkers. Clients send requests to the production state machine
 * one at a time and are recorded as in a simulation. The resulting history is valid; each test then
 * injects the violation that it expects a checker to find.
 */

import type { CommandBody } from '../../../../src/model/command.js';
import type { EventBatch } from '../../../../src/model/event.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { Query, QueryResult } from '../../../../src/server/query.js';
import { Driver, openBody, toCommand } from '../../../support/state/driver.js';
import type { AppliedEntry, History, OperationRecord } from '../history.js';
import { isInWatchScope } from '../model/equal.js';
import { type ClientRecorder, Recorder, type WatchParams } from '../recorder.js';

const ALL = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY };

export interface ApplyOptions {
  readonly session?: number;
  readonly epoch?: number;
  readonly seq?: number;
  readonly ackedSeq?: number;
  readonly identities?: readonly string[];
  /** Called after the command was applied and before the client receives the response. */
  readonly beforeResponse?: () => void;
}

export class SampleHistoryBuilder {
  readonly driver = new Driver();
  readonly entries: AppliedEntry[] = [];
  readonly batches: EventBatch[] = [];
  /** Current time on the single clock that all clients share. */
  nowMs = 1_000;
  readonly recorder = new Recorder(() => this.nowMs);
  readonly #clients = new Map<string, ClientRecorder>();

  constructor() {
    this.driver.checksInvariants = false;
  }

  client(name: string): ClientRecorder {
    const recorder = this.#clients.get(name) ?? this.recorder.client(name);
    this.#clients.set(name, recorder);
    return recorder;
  }

  get revision(): number {
    return this.driver.tree.revision;
  }

  /** Applies one log entry without recording a client operation. */
  apply(body: CommandBody, options: ApplyOptions = {}): AppliedEntry {
    const { applied, events } = this.driver.apply(body, options);
    const { revision } = this;
    if (events.length > 0) this.batches.push({ revision: asRevision(revision), events });
    const { session = 0, epoch = 0, seq = 0 } = options;
    const { outcome } = applied!;
    const command = { session, epoch, seq, body: toCommand(body, options).body };
    const at = { revision, term: this.driver.term, appliedMs: this.nowMs, time: this.nowMs };
    const entry = { ...at, ...command, outcome };
    this.entries.push(entry);
    return entry;
  }

  /** Records a client's write, with the response arriving 10 ms later. */
  change(client: string, body: CommandBody, options: ApplyOptions = {}): AppliedEntry {
    const { session = 0, seq = 0 } = options;
    const request = { type: 'change', body } as const;
    const { end } = this.client(client).begin(request, { session, seq, timeoutMs: 1_000 });
    this.nowMs += 5;
    const entry = this.apply(body, options);
    this.nowMs += 5;
    options.beforeResponse?.();
    end({ type: 'outcome', outcome: entry.outcome, revision: entry.revision });
    this.nowMs += 1;
    return entry;
  }

  /** Records a client's linearizable read, with the response arriving 10 ms later. */
  read(
    client: string,
    query: Query,
    options: { readonly hasRevision?: boolean } = {},
  ): QueryResult {
    const request = { type: 'read', query, consistency: 'linearizable' } as const;
    const params = { session: 0, seq: 0, timeoutMs: 1_000 };
    const { end } = this.client(client).begin(request, params);
    this.nowMs += 10;
    const response = this.#executeQuery(query);
    end({
      type: 'answer',
      answer: response,
      revision: options.hasRevision === false ? undefined : this.revision,
    });
    this.nowMs += 1;
    return response;
  }

  open(client: string, options: Parameters<typeof openBody>[0] = {}): number {
    const sentMs = this.nowMs;
    const { outcome } = this.change(client, openBody(options));
    if (outcome.type !== 'attached') throw new Error('no session');
    const { session, timeoutMs, graceMs } = outcome;
    this.client(client).session({ session, timeoutMs, graceMs }, sentMs);
    return session;
  }

  /**
   * Starts a recorded watch. `deliverEvents()` delivers all events since its start, followed by a
   * bookmark.
   */
  watch(client: string, params: Omit<WatchParams, 'session'> & { readonly session?: number }) {
    const watch = this.client(client).watch({ session: 0, ...params });
    let from = typeof params.start === 'number' ? params.start : 0;
    if (params.start === 'snapshot') {
      from = this.revision;
      watch.snapshot({ revision: from, nodes: this.#nodesInScope(params), resync: false });
    }
    return {
      watch,
      /** Delivers all matching events since the last delivery, then a bookmark. */
      deliverEvents: () => {
        for (const { revision, events } of this.batches) {
          const matching = events.filter(({ path }) => isInWatchScope(params, path));
          if (revision > from && matching.length > 0) watch.events({ revision, events: matching });
        }
        from = this.revision;
        watch.bookmark(from);
      },
    };
  }

  history(options: { readonly isBlackBox?: boolean; readonly healedMs?: number } = {}): History {
    const truth = {
      from: 0,
      to: this.revision,
      base: [],
      batches: this.batches,
      entries: options.isBlackBox === true ? undefined : this.entries,
      final: this.driver.tree.subtree('/', ALL).nodes,
    };
    return this.recorder.history(truth, options.healedMs);
  }

  #nodesInScope({ path, scope }: Pick<WatchParams, 'path' | 'scope'>) {
    const nodes = this.driver.tree.subtree('/', ALL).nodes;
    return nodes.filter((node) => isInWatchScope({ path, scope }, node.path));
  }

  #executeQuery(query: Query): QueryResult {
    const { tree } = this.driver;
    if (query.type === 'get') return { type: 'node', node: tree.get(query.path) };
    if (query.type !== 'list') throw new Error('not a read that samples make');
    const page = tree.children(query.path, { ...ALL, withData: query.withData });
    return { type: 'nodes', nodes: page?.nodes, more: false };
  }
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

/**
 * Returns a shallow copy of the history in which `change` has replaced operations, watches or other
 * fields.
 */
export function mutateHistory(history: History, change: (copy: Mutable<History>) => void): History {
  const copy = { ...history };
  change(copy);
  return copy;
}

/** Returns a copy of the history with one operation changed. */
export function withOperation(
  history: History,
  id: number,
  change: Partial<OperationRecord>,
): History {
  const operations = history.operations.map((operation) =>
    operation.id === id ? { ...operation, ...change } : operation,
  );
  return { ...history, operations };
}
