/**
 * Generates and records the reads of one raw client, of its own node and of shared nodes, and
 * remembers the versions for its next writes.
 */

import type { ErrorCode } from '../../../../src/model/errors.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { Query, QueryResult } from '../../../../src/server/query.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { SeededRandom } from '../../world.js';
import { LOG, OWN, SHARED, WEB } from './changes.js';
import type { Question, Reply, Waiting } from './link.js';

export interface ReadsHost {
  readonly name: string;
  readonly recorder: ClientRecorder;
  readonly random: SeededRandom;
  readonly versions: Map<string, number>;
  nowMs(): number;
  count(what: string): void;
  problem(text: string): void;
  session(): number;
  /** Returns the highest revision that the client has seen. */
  seen(): number;
  shown(revision: number): void;
}

const TIMEOUT_MS = 2_000;
const PAGE = { after: '', limit: 100, withData: true } as const;

interface Open {
  readonly deadlineMs: number;
  readonly record: { end(seen: RecordedResult): void };
}

export class Reads {
  readonly #host: ReadsHost;
  readonly #open = new Set<Open>();

  constructor(host: ReadsHost) {
    this.#host = host;
  }

  draw(): readonly [Question, Waiting] {
    const { random, recorder, count, session, seen } = this.#host;
    const query = this.#query();
    const consistency = random.below(2) === 0 ? 'linearizable' : 'session';
    const terms = { session: session(), seq: 0, timeoutMs: TIMEOUT_MS };
    const record = recorder.begin({ type: 'read', query, consistency }, terms);
    const minRevision = asRevision(consistency === 'session' ? seen() : 0);
    count('operations');
    const open = { deadlineMs: this.#host.nowMs() + TIMEOUT_MS, record };
    this.#open.add(open);
    const question = {
      type: 'read',
      timeoutMs: TIMEOUT_MS,
      query,
      consistency,
      minRevision,
    } as const;
    return [question, (reply) => this.#replied(open, reply)];
  }

  /**
   * Returns a session read for a separate connection to a member that may lag far behind. The
   * member must not respond until it has caught up (contract C4).
   */
  glance(): readonly [Question, Waiting] {
    const { name, count, problem, seen } = this.#host;
    const minRevision = asRevision(seen());
    const query = { type: 'get', path: `${OWN}/${name}` } as const;
    count('glances');
    const base = { type: 'read', timeoutMs: TIMEOUT_MS, query, consistency: 'session' } as const;
    const waiting = (reply: Reply | undefined) => {
      if (reply?.type === 'answer' && reply.revision < minRevision)
        problem(`C4: received revision ${reply.revision} after having seen revision ${minRevision}`);
    };
    return [{ ...base, minRevision }, waiting];
  }

  /** Fails the pending reads whose deadline has passed. */
  tick(): void {
    const nowMs = this.#host.nowMs();
    for (const open of this.#open) if (nowMs >= open.deadlineMs) this.#fail(open, 'TIMEOUT');
  }

  #query(): Query {
    const { random, name } = this.#host;
    const path = random.pick(SHARED);
    const chance = random.below(10);
    if (chance < 4) return { type: 'get', path: `${path}/k${random.below(5)}` };
    if (chance < 6) return { type: 'get', path: `${OWN}/${name}` };
    if (chance < 8) return { type: 'list', path: random.pick([path, path, WEB]), ...PAGE };
    if (chance < 9) return { type: 'subtree', path, ...PAGE };
    return { type: 'list', path: LOG, ...PAGE, limit: 5 };
  }

  #replied(open: Open, reply: Reply | undefined): void {
    if (!this.#open.has(open)) return;
    if (reply?.type !== 'answer')
      return this.#fail(open, reply?.type === 'failure' ? reply.code : 'CLOSED');
    this.#open.delete(open);
    const { answer, revision } = reply;
    open.record.end({ type: 'answer', answer, revision });
    this.#host.shown(revision);
    this.#learn(answer);
  }

  #fail(open: Open, code: ErrorCode): void {
    this.#open.delete(open);
    open.record.end({ type: 'failure', code, outcome: 'not-applied' });
  }

  #learn(answer: QueryResult): void {
    const { versions } = this.#host;
    if (answer.type !== 'node' || answer.node === undefined) return;
    versions.set(answer.node.path, answer.node.stat.version);
  }
}
