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
import { isMeant } from '../model/equal.js';
import { type ClientRecorder, Recorder, type WatchTerms } from '../recorder.js';

const ALL = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY };

export interface Asking {
  readonly session?: number;
  readonly epoch?: number;
  readonly seq?: number;
  readonly ackedSeq?: number;
  readonly identities?: readonly string[];
  /** Called after the command was applied and before the client receives the response. */
  readonly meanwhile?: () => void;
}

export class Sample {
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
    const known = this.#clients.get(name) ?? this.recorder.client(name);
    this.#clients.set(name, known);
    return known;
  }

  get revision(): number {
    return this.driver.tree.revision;
  }

  /** Applies one log entry without recording a client operation. */
  apply(body: CommandBody, asking: Asking = {}): AppliedEntry {
    const { applied, events } = this.driver.apply(body, asking);
    const { revision } = this;
    if (events.length > 0) this.batches.push({ revision: asRevision(revision), events });
    const { session = 0, epoch = 0, seq = 0 } = asking;
    const { outcome } = applied!;
    const asked = { session, epoch, seq, body: toCommand(body, asking).body };
    const at = { revision, term: this.driver.term, appliedMs: this.nowMs, time: this.nowMs };
    const entry = { ...at, ...asked, outcome };
    this.entries.push(entry);
    return entry;
  }

  /** Records a client's write, with the response arriving 10 ms later. */
  change(client: string, body: CommandBody, asking: Asking = {}): AppliedEntry {
    const { session = 0, seq = 0 } = asking;
    const asked = { type: 'change', body } as const;
    const { end } = this.client(client).begin(asked, { session, seq, timeoutMs: 1_000 });
    this.nowMs += 5;
    const entry = this.apply(body, asking);
    this.nowMs += 5;
    asking.meanwhile?.();
    end({ type: 'outcome', outcome: entry.outcome, revision: entry.revision });
    this.nowMs += 1;
    return entry;
  }

  /** Records a client's linearizable read, with the response arriving 10 ms later. */
  read(client: string, query: Query, told: { readonly isTold?: boolean } = {}): QueryResult {
    const asked = { type: 'read', query, consistency: 'linearizable' } as const;
    const terms = { session: 0, seq: 0, timeoutMs: 1_000 };
    const { end } = this.client(client).begin(asked, terms);
    this.nowMs += 10;
    const answer = this.#answer(query);
    end({ type: 'answer', answer, revision: told.isTold === false ? undefined : this.revision });
    this.nowMs += 1;
    return answer;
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
  watch(client: string, terms: Omit<WatchTerms, 'session'> & { readonly session?: number }) {
    const watch = this.client(client).watch({ session: 0, ...terms });
    let from = typeof terms.start === 'number' ? terms.start : 0;
    if (terms.start === 'snapshot') {
      from = this.revision;
      watch.snapshot({ revision: from, nodes: this.#nodes(terms), resync: false });
    }
    return {
      watch,
      /** Delivers all matching events since the last delivery, then a bookmark. */
      tell: () => {
        for (const { revision, events } of this.batches) {
          const meant = events.filter(({ path }) => isMeant(terms, path));
          if (revision > from && meant.length > 0) watch.events({ revision, events: meant });
        }
        from = this.revision;
        watch.bookmark(from);
      },
    };
  }

  history(options: { readonly isBlack?: boolean; readonly healedMs?: number } = {}): History {
    const made = {
      from: 0,
      to: this.revision,
      base: [],
      batches: this.batches,
      entries: options.isBlack === true ? undefined : this.entries,
      final: this.driver.tree.subtree('/', ALL).nodes,
    };
    return this.recorder.history(made, options.healedMs);
  }

  #nodes({ path, scope }: Pick<WatchTerms, 'path' | 'scope'>) {
    const nodes = this.driver.tree.subtree('/', ALL).nodes;
    return nodes.filter((node) => isMeant({ path, scope }, node.path));
  }

  #answer(query: Query): QueryResult {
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
export function broken(history: History, change: (copy: Mutable<History>) => void): History {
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
  const operations = history.operations.map((one) => (one.id === id ? { ...one, ...change } : one));
  return { ...history, operations };
}
