/**
 * Writes down what clients see, in the form that the checkers judge. One for a whole run: ids rise over all
 * clients, places over what one client's application was shown. It decides nothing.
 */
import type {
  GrantRecord,
  GroundTruth,
  History,
  OperationRecord,
  RecordedRequest,
  RecordedResult,
  SessionRecord,
  WatchRecord,
} from './history.js';
import { type OpenWatch, WatchRecorder } from './watch-recorder.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export class Recorder {
  readonly #nowMs: () => number;
  readonly #operations: OperationRecord[] = [];
  readonly #watches: WatchRecord[] = [];
  readonly #sessions: SessionRecord[] = [];
  readonly #grants: GrantRecord[] = [];
  readonly #deaths = new Map<string, number>();

  /** `nowMs`: the one clock of the run, never that of a member. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** `getEpoch`: the history that the client follows now, where there may be several. */
  client(name: string, whose: Shared['whose'] = () => undefined): ClientRecorder {
    return new ClientRecorder(name, {
      whose,
      nowMs: this.#nowMs,
      operations: this.#operations,
      watches: this.#watches,
      sessions: this.#sessions,
      grants: this.#grants,
      deaths: this.#deaths,
    });
  }

  get operations(): number {
    return this.#operations.length;
  }

  get sessions(): readonly SessionRecord[] {
    return this.#sessions;
  }

  /** `healedMs`: since when there have been no faults, if they ever ended. */
  history(truth: GroundTruth, healedMs?: number): History {
    return {
      operations: this.#operations,
      watches: this.#watches,
      sessions: this.#sessions,
      grants: this.#grants,
      deaths: this.#deaths,
      truth,
      endMs: this.#nowMs(),
      healedMs,
    };
  }
}

interface Shared {
  readonly nowMs: () => number;
  readonly whose: () => string | undefined;
  readonly operations: OperationRecord[];
  readonly watches: WatchRecord[];
  readonly sessions: SessionRecord[];
  readonly grants: GrantRecord[];
  readonly deaths: Map<string, number>;
}

export type OperationTerms = Pick<OperationRecord, 'session' | 'seq' | 'timeoutMs'>;
export type WatchTerms = Pick<WatchRecord, 'session' | 'path' | 'scope' | 'start'>;
export type SessionTerms = Pick<SessionRecord, 'session' | 'timeoutMs' | 'graceMs' | 'history'>;
type SessionState = SessionRecord['states'][number]['state'];

export class ClientRecorder {
  readonly name: string;
  readonly #shared: Shared;
  #place = 0;

  constructor(name: string, shared: Shared) {
    this.name = name;
    this.#shared = shared;
  }

  /** Call `end` of what it answers with what the application is shown, once. */
  begin(request: RecordedRequest, terms: OperationTerms): { end(seen: RecordedResult): void } {
    const { operations, nowMs, whose } = this.#shared;
    const record: Mutable<OperationRecord> = {
      id: operations.length + 1,
      client: this.name,
      history: whose(),
      request,
      startMs: nowMs(),
      endMs: undefined,
      result: undefined,
      clientOrder: 0,
      ...terms,
    };
    operations.push(record);
    return {
      end: (result) => {
        const before = record.history;
        // A session is of one cluster, and what is asked in it.
        const history = record.session === 0 ? whose() : before;
        Object.assign(record, { endMs: nowMs(), result, clientOrder: ++this.#place, history });
        if (before !== undefined && before !== history)
          operations.push({
            ...record,
            ...unansweredIn(before, result),
            id: operations.length + 1,
          });
      },
    };
  }

  watch(terms: WatchTerms): WatchRecorder {
    const record: OpenWatch = {
      client: this.name,
      startMs: this.#shared.nowMs(),
      items: [],
      end: undefined,
      isComplete: true,
      ...terms,
    };
    const { watches, nowMs, whose } = this.#shared;
    watches.push(record);
    return new WatchRecorder(record, {
      whose,
      stamp: () => ({ clientOrder: ++this.#place, atMs: nowMs() }),
      goesOn: (next) => watches.push(next),
    });
  }

  /** `openedMs`: when the request for it was sent, the first sign of life. */
  session(terms: SessionTerms, openedMs: number): SessionRecorder {
    const record: OpenSession = {
      client: this.name,
      history: this.#shared.whose(),
      openedMs,
      touches: [{ sentMs: openedMs, ackedMs: this.#shared.nowMs() }],
      closes: [],
      states: [],
      closeRequestedMs: undefined,
      endNotice: undefined,
      diedMs: undefined,
      pauses: [],
      ...terms,
    };
    this.#shared.sessions.push(record);
    return new SessionRecorder(record, this.#shared.nowMs);
  }

  /** Its process ends. */
  died(): void {
    this.#shared.deaths.set(this.name, this.#shared.nowMs());
  }

  /** Its application holds `resource` from now on. */
  grant(resource: string, token: readonly number[]): GrantRecorder {
    const { grants, nowMs, whose } = this.#shared;
    const record: OpenGrant = {
      client: this.name,
      resource,
      token,
      history: whose(),
      grantedMs: nowMs(),
      releasedMs: undefined,
      lostMs: undefined,
      uses: [],
    };
    grants.push(record);
    return new GrantRecorder(record, nowMs);
  }
}

/** Where a call was begun that another cluster ended: it may have been done there too, unless it failed for certain. */
function unansweredIn(
  history: string,
  seen: RecordedResult,
): Pick<OperationRecord, 'history' | 'result'> {
  const unknown = { type: 'failure', code: 'WRONG_CLUSTER', outcome: 'unknown' } as const;
  return { history, result: seen.type === 'failure' ? seen : unknown };
}

type OpenSession = Mutable<SessionRecord> & {
  touches: { sentMs: number; ackedMs: number }[];
  closes: { atMs: number; epoch: number }[];
  states: { state: SessionState; atMs: number }[];
  pauses: { fromMs: number; toMs: number }[];
};

export class SessionRecorder {
  readonly #record: OpenSession;
  readonly #nowMs: () => number;

  constructor(record: OpenSession, nowMs: () => number) {
    this.#record = record;
    this.#nowMs = nowMs;
  }

  /** A sign of life sent then was acknowledged now. */
  touched(sentMs: number): void {
    this.#record.touches.push({ sentMs, ackedMs: this.#nowMs() });
  }

  /** Its own side closes the connection; 0: the epoch is not known. */
  closed(epoch: number, atMs = this.#nowMs()): void {
    this.#record.closes.push({ atMs, epoch });
  }

  state(state: SessionState): void {
    this.#record.states.push({ state, atMs: this.#nowMs() });
  }

  closeAsked(): void {
    this.#record.closeRequestedMs ??= this.#nowMs();
  }

  /** Its process stands still until then, from now or a time before the session was heard of. */
  standsStill(toMs: number, fromMs = this.#nowMs()): void {
    this.#record.pauses.push({ fromMs, toMs });
  }

  told(cause: string): void {
    this.#record.endNotice ??= { atMs: this.#nowMs(), cause };
  }

  died(): void {
    this.#record.diedMs ??= this.#nowMs();
  }
}

type OpenGrant = Mutable<GrantRecord> & { uses: { atMs: number; accepted: boolean }[] };

export class GrantRecorder {
  readonly #record: OpenGrant;
  readonly #nowMs: () => number;

  constructor(record: OpenGrant, nowMs: () => number) {
    this.#record = record;
    this.#nowMs = nowMs;
  }

  /** Before its application asks for the release. */
  released(): void {
    this.#record.releasedMs ??= this.#nowMs();
  }

  /** Its application was told. */
  lost(): void {
    this.#record.lostMs ??= this.#nowMs();
  }

  /** A register that turns away old tokens was shown this one. */
  used(accepted: boolean): void {
    this.#record.uses.push({ atMs: this.#nowMs(), accepted });
  }
}
