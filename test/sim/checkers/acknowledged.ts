/**
 * Checks that the write results that clients received match what happened (contract C1, C6, C7). An
 * acknowledged write is in the log at its revision with the same body and outcome. A write reported
 * as not applied is absent. A write with an unknown outcome appears at most once. The log contains
 * no write that no client requested.
 */
import type { AppliedEntry, Checker, History, OperationRecord, Violation } from './history.js';
import { outcomeDifference } from './model/equal.js';
import { keyOf } from './model/model.js';
import { type Replay, replayOf, revisionOf } from './model/replay.js';

const LOST = 'I7 acknowledged';
const TWICE = 'C6 at most once';
const NOT_APPLIED = 'C7 not applied';

export const acknowledged: Checker = (history) => {
  if (history.truth.entries === undefined) return [];
  return new Settling(history, history.truth.entries).run();
};

class Settling {
  readonly #history: History;
  readonly #replay: Replay;
  readonly #found: Violation[] = [];
  /** The applied entries by request content, with or without a session. */
  readonly #byKey = new Map<string, AppliedEntry[]>();
  readonly #bySeq = new Map<string, AppliedEntry>();

  constructor(history: History, entries: readonly AppliedEntry[]) {
    this.#history = history;
    this.#replay = replayOf(history);
    for (const entry of entries) if (this.#replay.decided.has(entry.revision)) this.#note(entry);
  }

  #note(entry: AppliedEntry): void {
    const { session, seq } = entry;
    const seqKey = `${session}/${seq}`;
    const earlier = seq > 0 ? this.#bySeq.get(seqKey) : undefined;
    if (earlier !== undefined)
      this.#problem(TWICE, `${seqKey} was applied at ${earlier.revision} and ${entry.revision}`);
    this.#bySeq.set(seqKey, entry);
    const key = contentOf(entry);
    const same = this.#byKey.get(key);
    if (same === undefined) this.#byKey.set(key, [entry]);
    else same.push(entry);
  }

  run(): readonly Violation[] {
    const changes = this.#history.operations.filter(({ asked }) => asked.type === 'change');
    for (const operation of changes)
      if (operation.seen?.type === 'outcome') this.#checkAcknowledged(operation);
    this.#checkCounts(changes);
    this.#checkStrangers(changes);
    return this.#found;
  }

  #checkAcknowledged(operation: OperationRecord): void {
    const revision = revisionOf(operation);
    if (revision === 0 || revision <= this.#history.truth.from) return;
    const who = `operation ${operation.id} of ${operation.client}`;
    const entry = this.#replay.entryAt.get(revision);
    if (entry === undefined)
      return this.#problem(LOST, `${who} was acknowledged at revision ${revision}, which has no entry`);
    if (!isSame(operation, entry))
      return this.#problem(LOST, `${who} was acknowledged at revision ${revision}, which holds a different write`);
    const { outcome } = operation.seen as { outcome: AppliedEntry['outcome'] };
    const difference = outcomeDifference(outcome, entry.outcome);
    if (difference !== undefined) this.#problem(LOST, `${who} received a wrong outcome: ${difference}`);
  }

  /**
   * Groups writes by content and checks the minimum and maximum number of times that each may have
   * been applied.
   */
  #checkCounts(changes: readonly OperationRecord[]): void {
    const groups = new Map<string, OperationRecord[]>();
    for (const operation of changes) {
      const { body } = operation.asked as { body: AppliedEntry['body'] };
      const key = contentOf({ body, session: operation.session });
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [operation]);
      else group.push(operation);
    }
    for (const [key, group] of groups) this.#checkCount(group, this.#byKey.get(key) ?? []);
  }

  #checkCount(group: readonly OperationRecord[], entries: readonly AppliedEntry[]): void {
    const [{ id, client, asked }] = group as [OperationRecord];
    const of = `the write of operation ${id} of ${client}`;
    const must = new Set(group.filter(isDone).map(identity));
    const may = new Set(group.filter((one) => !isPromisedNot(one)).map(identity));
    const took = entries.filter(({ outcome }) => outcome.type !== 'refused').length;
    const kind = asked.type === 'change' && asked.body.kind;
    if (took < must.size)
      this.#problem(LOST, `${of} was acknowledged ${must.size} times but applied ${took} times`);
    // Session opens and attaches may be resent any number of times.
    if (took <= may.size || kind === 'openSession' || kind === 'attachSession') return;
    const rule = may.size === 0 ? NOT_APPLIED : TWICE;
    this.#problem(rule, `${of} could be applied at most ${may.size} times but was applied ${took} times`);
  }

  /**
   * Checks for applied writes that no client requested. This covers only sessions whose clients
   * record their sequence numbers.
   */
  #checkStrangers(changes: readonly OperationRecord[]): void {
    const asked = new Set(changes.filter(({ seq }) => seq > 0).map(identity));
    const sessions = new Set(changes.filter(({ seq }) => seq > 0).map(({ session }) => session));
    for (const [key, { session, seq, revision }] of this.#bySeq)
      if (seq > 0 && sessions.has(session) && !asked.has(key))
        this.#problem(LOST, `${key} was applied at revision ${revision} but no client requested it`);
  }

  #problem(rule: string, text: string): void {
    this.#found.push({ rule, text });
  }
}

/**
 * Returns a key for a command's content. Commands without a payload are distinguished by their
 * session.
 */
function contentOf({ body, session }: Pick<AppliedEntry, 'body' | 'session'>): string {
  const isBare = body.kind === 'closeSession' || body.kind === 'skip';
  return isBare ? `${body.kind} of ${session}` : keyOf(body);
}

function isSame(operation: OperationRecord, entry: AppliedEntry): boolean {
  const { asked, session, seq } = operation;
  if (seq > 0 && (entry.session !== session || entry.seq !== seq)) return false;
  return asked.type === 'change' && keyOf(asked.body) === keyOf(entry.body);
}

/** Returns a key that is the same for a request and its retries. */
function identity({ id, session, seq }: OperationRecord): string {
  return seq > 0 ? `${session}/${seq}` : `#${id}`;
}

function isDone({ seen }: OperationRecord): boolean {
  return seen?.type === 'outcome' && seen.outcome.type !== 'refused';
}

function isPromisedNot({ seen }: OperationRecord): boolean {
  return seen?.type === 'failure' && seen.outcome === 'not-applied';
}
