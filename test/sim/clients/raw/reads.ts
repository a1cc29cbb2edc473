/**
 * Generates and records the reads of one raw client, of its own node and of shared nodes, and
 * remembers the versions for its next writes.
 */

import type { ErrorCode } from '../../../../src/common/model/errors.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Query, QueryResult } from '../../../../src/server/member/read-query-types.js';
import type { RecordedResult } from '../../checkers/history.js';
import type { ClientRecorder } from '../../checkers/recorder.js';
import type { SeededRandom } from '../../world.js';
import { LOG, OWN, SHARED, WEB } from './changes.js';
import type { Reply, ReplyCallback, UnsentRequest } from './link.js';

export interface ReadsDeps {
  readonly name: string;
  readonly recorder: ClientRecorder;
  readonly random: SeededRandom;
  readonly versions: Map<string, number>;
  nowMs(): number;
  count(counter: string): void;
  reportViolation(text: string): void;
  session(): number;
  /** Returns the highest revision that the client has seen. */
  getSeenRevision(): number;
  observeRevision(revision: number): void;
}

const TIMEOUT_MS = 2_000;
const PAGE = { after: '', limit: 100, withData: true } as const;

interface PendingRead {
  readonly deadlineMs: number;
  readonly record: { end(seen: RecordedResult): void };
}

export class Reads {
  readonly #deps: ReadsDeps;
  readonly #pendingReads = new Set<PendingRead>();

  constructor(deps: ReadsDeps) {
    this.#deps = deps;
  }

  draw(): readonly [UnsentRequest, ReplyCallback] {
    const { random, recorder, count, session, getSeenRevision } = this.#deps;
    const query = this.#query();
    const consistency = random.below(2) === 0 ? 'linearizable' : 'session';
    const params = { session: session(), seq: 0, timeoutMs: TIMEOUT_MS };
    const record = recorder.begin({ type: 'read', query, consistency }, params);
    const minRevision = asRevision(consistency === 'session' ? getSeenRevision() : 0);
    count('operations');
    const pending = { deadlineMs: this.#deps.nowMs() + TIMEOUT_MS, record };
    this.#pendingReads.add(pending);
    const request = {
      type: 'read',
      timeoutMs: TIMEOUT_MS,
      query,
      consistency,
      minRevision,
    } as const;
    return [request, (reply) => this.#onReply(pending, reply)];
  }

  /**
   * Returns a session read for a separate connection to a member that may lag far behind. The
   * member must not respond until it has caught up (guarantee C4).
   */
  drawSideRead(): readonly [UnsentRequest, ReplyCallback] {
    const { name, count, reportViolation, getSeenRevision } = this.#deps;
    const minRevision = asRevision(getSeenRevision());
    const query = { type: 'get', path: `${OWN}/${name}` } as const;
    count('minimum revision reads');
    const base = { type: 'read', timeoutMs: TIMEOUT_MS, query, consistency: 'session' } as const;
    const onReply = (reply: Reply | undefined) => {
      if (reply?.type === 'queryResult' && reply.revision < minRevision)
        reportViolation(
          `C4: received revision ${reply.revision} after having seen revision ${minRevision}`,
        );
    };
    return [{ ...base, minRevision }, onReply];
  }

  /** Fails the pending reads whose deadline has passed. */
  tick(): void {
    const nowMs = this.#deps.nowMs();
    for (const pending of this.#pendingReads)
      if (nowMs >= pending.deadlineMs) this.#fail(pending, 'TIMEOUT');
  }

  #query(): Query {
    const { random, name } = this.#deps;
    const path = random.pick(SHARED);
    const dice = random.below(10);
    if (dice < 4) return { type: 'get', path: `${path}/k${random.below(5)}` };
    if (dice < 6) return { type: 'get', path: `${OWN}/${name}` };
    if (dice < 8) return { type: 'list', path: random.pick([path, path, WEB]), ...PAGE };
    if (dice < 9) return { type: 'subtree', path, ...PAGE };
    return { type: 'list', path: LOG, ...PAGE, limit: 5 };
  }

  #onReply(pending: PendingRead, reply: Reply | undefined): void {
    if (!this.#pendingReads.has(pending)) return;
    if (reply?.type !== 'queryResult')
      return this.#fail(pending, reply?.type === 'failure' ? reply.code : 'CLOSED');
    this.#pendingReads.delete(pending);
    const { result, revision } = reply;
    pending.record.end({ type: 'queryResult', result, revision });
    this.#deps.observeRevision(revision);
    this.#rememberVersion(result);
  }

  #fail(pending: PendingRead, code: ErrorCode): void {
    this.#pendingReads.delete(pending);
    pending.record.end({ type: 'failure', code, outcome: 'not-applied' });
  }

  #rememberVersion(response: QueryResult): void {
    const { versions } = this.#deps;
    if (response.type !== 'node' || response.node === undefined) return;
    versions.set(response.node.path, response.node.stat.version);
  }
}
