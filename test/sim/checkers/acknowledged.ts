/**
 * Checks that the write results that clients received match what happened (guarantee C1, C6, C7).
 * An acknowledged write is in the log at its revision with the same body and outcome. A write
 * reported as not applied is absent. A write with an unknown outcome appears at most once. The log
 * contains no write that no client requested.
 */
import type { AppliedEntry, Checker, History, OperationRecord, Violation } from './history.js';
import { outcomeDifference } from './model/equal.js';
import { commandKey } from './model/model.js';
import { getOperationRevision, getReplay, type Replay } from './model/replay.js';

const LOST_WRITE_RULE = 'I7 acknowledged';
const DUPLICATE_WRITE_RULE = 'C6 at most once';
const NOT_APPLIED_RULE = 'C7 not applied';

export const acknowledged: Checker = (history) => {
  if (history.truth.entries === undefined) return [];
  return new AcknowledgedWriteCheck(history, history.truth.entries).run();
};

class AcknowledgedWriteCheck {
  readonly #history: History;
  readonly #replay: Replay;
  readonly #violations: Violation[] = [];
  /** The applied entries by request content, with or without a session. */
  readonly #byKey = new Map<string, AppliedEntry[]>();
  readonly #bySeq = new Map<string, AppliedEntry>();

  constructor(history: History, entries: readonly AppliedEntry[]) {
    this.#history = history;
    this.#replay = getReplay(history);
    for (const entry of entries)
      if (this.#replay.decided.has(entry.revision)) this.#indexEntry(entry);
  }

  #indexEntry(entry: AppliedEntry): void {
    const { session, seq } = entry;
    const seqKey = `${session}/${seq}`;
    const earlier = seq > 0 ? this.#bySeq.get(seqKey) : undefined;
    if (earlier !== undefined)
      this.#reportViolation(
        DUPLICATE_WRITE_RULE,
        `${seqKey} was applied at ${earlier.revision} and ${entry.revision}`,
      );
    this.#bySeq.set(seqKey, entry);
    const key = contentKey(entry);
    const sameContent = this.#byKey.get(key);
    if (sameContent === undefined) this.#byKey.set(key, [entry]);
    else sameContent.push(entry);
  }

  run(): readonly Violation[] {
    const changes = this.#history.operations.filter(({ request }) => request.type === 'change');
    for (const operation of changes)
      if (operation.result?.type === 'outcome') this.#checkAcknowledged(operation);
    this.#checkCounts(changes);
    this.#checkUnrequested(changes);
    return this.#violations;
  }

  #checkAcknowledged(operation: OperationRecord): void {
    const revision = getOperationRevision(operation);
    if (revision === 0 || revision <= this.#history.truth.from) return;
    const label = `operation ${operation.id} of ${operation.client}`;
    const entry = this.#replay.entryAt.get(revision);
    if (entry === undefined)
      return this.#reportViolation(
        LOST_WRITE_RULE,
        `${label} was acknowledged at revision ${revision}, which has no entry`,
      );
    if (!matchesEntry(operation, entry))
      return this.#reportViolation(
        LOST_WRITE_RULE,
        `${label} was acknowledged at revision ${revision}, which holds a different write`,
      );
    const { outcome } = operation.result as { outcome: AppliedEntry['outcome'] };
    const difference = outcomeDifference(outcome, entry.outcome);
    if (difference !== undefined)
      this.#reportViolation(LOST_WRITE_RULE, `${label} received a wrong outcome: ${difference}`);
  }

  /**
   * Groups writes by content and checks the minimum and maximum number of times that each may have
   * been applied.
   */
  #checkCounts(changes: readonly OperationRecord[]): void {
    const groups = new Map<string, OperationRecord[]>();
    for (const operation of changes) {
      const { body } = operation.request as { body: AppliedEntry['body'] };
      const key = contentKey({ body, session: operation.session });
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [operation]);
      else group.push(operation);
    }
    for (const [key, group] of groups) this.#checkCount(group, this.#byKey.get(key) ?? []);
  }

  #checkCount(group: readonly OperationRecord[], entries: readonly AppliedEntry[]): void {
    const [{ id, client, request }] = group as [OperationRecord];
    const label = `the write of operation ${id} of ${client}`;
    const acknowledgedIds = new Set(group.filter(isAcknowledged).map(requestKey));
    const possibleIds = new Set(
      group.filter((operation) => !isDefinitelyNotApplied(operation)).map(requestKey),
    );
    const appliedCount = entries.filter(({ outcome }) => outcome.type !== 'refused').length;
    const kind = request.type === 'change' && request.body.kind;
    if (appliedCount < acknowledgedIds.size)
      this.#reportViolation(
        LOST_WRITE_RULE,
        `${label} was acknowledged ${acknowledgedIds.size} times but applied ${appliedCount} times`,
      );
    // Session opens and attaches may be resent any number of times.
    if (appliedCount <= possibleIds.size || kind === 'openSession' || kind === 'attachSession')
      return;
    const rule = possibleIds.size === 0 ? NOT_APPLIED_RULE : DUPLICATE_WRITE_RULE;
    this.#reportViolation(
      rule,
      `${label} could be applied at most ${possibleIds.size} times but was applied ${appliedCount} times`,
    );
  }

  /**
   * Checks for applied writes that no client requested. This covers only sessions whose clients
   * record their sequence numbers.
   */
  #checkUnrequested(changes: readonly OperationRecord[]): void {
    const requestedKeys = new Set(changes.filter(({ seq }) => seq > 0).map(requestKey));
    const sessions = new Set(changes.filter(({ seq }) => seq > 0).map(({ session }) => session));
    for (const [key, { session, seq, revision }] of this.#bySeq)
      if (seq > 0 && sessions.has(session) && !requestedKeys.has(key))
        this.#reportViolation(
          LOST_WRITE_RULE,
          `${key} was applied at revision ${revision} but no client requested it`,
        );
  }

  #reportViolation(rule: string, text: string): void {
    this.#violations.push({ rule, text });
  }
}

/**
 * Returns a key for a command's content. Commands without a payload are distinguished by their
 * session.
 */
function contentKey({ body, session }: Pick<AppliedEntry, 'body' | 'session'>): string {
  const hasNoPayload = body.kind === 'closeSession' || body.kind === 'skip';
  return hasNoPayload ? `${body.kind} of ${session}` : commandKey(body);
}

function matchesEntry(operation: OperationRecord, entry: AppliedEntry): boolean {
  const { request, session, seq } = operation;
  if (seq > 0 && (entry.session !== session || entry.seq !== seq)) return false;
  return request.type === 'change' && commandKey(request.body) === commandKey(entry.body);
}

/** Returns a key that is the same for a request and its retries. */
function requestKey({ id, session, seq }: OperationRecord): string {
  return seq > 0 ? `${session}/${seq}` : `#${id}`;
}

function isAcknowledged({ result }: OperationRecord): boolean {
  return result?.type === 'outcome' && result.outcome.type !== 'refused';
}

function isDefinitelyNotApplied({ result }: OperationRecord): boolean {
  return result?.type === 'failure' && result.outcome === 'not-applied';
}
