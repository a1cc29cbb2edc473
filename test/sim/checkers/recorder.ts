/**
 * Records what clients observe, in the format that the checkers consume. There is one recorder per
 * run: operation IDs increase across all clients, and positions increase over everything delivered
 * to one client's application. The recorder checks nothing itself.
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

  /** `nowMs` must be the run's global clock, never a member's clock. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /**
   * Creates the recorder of one client. `getClusterEpoch` returns the client's current cluster
   * epoch, in runs that can have several.
   */
  client(
    name: string,
    getClusterEpoch: SharedRecords['getClusterEpoch'] = () => undefined,
  ): ClientRecorder {
    return new ClientRecorder(name, {
      getClusterEpoch,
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

  /**
   * Returns the recorded history. `healedMs` is the time at which fault injection stopped, if it
   * did.
   */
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

interface SharedRecords {
  readonly nowMs: () => number;
  readonly getClusterEpoch: () => string | undefined;
  readonly operations: OperationRecord[];
  readonly watches: WatchRecord[];
  readonly sessions: SessionRecord[];
  readonly grants: GrantRecord[];
  readonly deaths: Map<string, number>;
}

export type OperationParams = Pick<OperationRecord, 'session' | 'seq' | 'timeoutMs'>;
export type WatchParams = Pick<WatchRecord, 'session' | 'path' | 'scope' | 'start'>;
export type SessionParams = Pick<SessionRecord, 'session' | 'timeoutMs' | 'graceMs' | 'history'>;
type SessionState = SessionRecord['states'][number]['state'];

export class ClientRecorder {
  readonly name: string;
  readonly #shared: SharedRecords;
  #position = 0;

  constructor(name: string, shared: SharedRecords) {
    this.name = name;
    this.#shared = shared;
  }

  /**
   * Records the start of an operation. Call `end()` on the result exactly once, with the response
   * that the application receives.
   */
  begin(request: RecordedRequest, params: OperationParams): { end(seen: RecordedResult): void } {
    const { operations, nowMs, getClusterEpoch } = this.#shared;
    const record: Mutable<OperationRecord> = {
      id: operations.length + 1,
      client: this.name,
      history: getClusterEpoch(),
      request,
      startMs: nowMs(),
      endMs: undefined,
      result: undefined,
      clientOrder: 0,
      ...params,
    };
    operations.push(record);
    return {
      end: (result) => {
        const startEpoch = record.history;
        // A session belongs to one cluster epoch, and so do all requests sent in it.
        const endEpoch = record.session === 0 ? getClusterEpoch() : startEpoch;
        Object.assign(record, {
          endMs: nowMs(),
          result,
          clientOrder: ++this.#position,
          history: endEpoch,
        });
        if (startEpoch !== undefined && startEpoch !== endEpoch)
          operations.push({
            ...record,
            ...unknownOutcomeInEpoch(startEpoch, result),
            id: operations.length + 1,
          });
      },
    };
  }

  watch(params: WatchParams): WatchRecorder {
    const record: OpenWatch = {
      client: this.name,
      startMs: this.#shared.nowMs(),
      items: [],
      end: undefined,
      isComplete: true,
      ...params,
    };
    const { watches, nowMs, getClusterEpoch } = this.#shared;
    watches.push(record);
    return new WatchRecorder(record, {
      getClusterEpoch,
      stamp: () => ({ clientOrder: ++this.#position, atMs: nowMs() }),
      onNewRecord: (next) => watches.push(next),
    });
  }

  /**
   * Records a new session. `openedMs` is when the open request was sent, which counts as the first
   * heartbeat.
   */
  session(params: SessionParams, openedMs: number): SessionRecorder {
    const record: OpenSession = {
      client: this.name,
      history: this.#shared.getClusterEpoch(),
      openedMs,
      touches: [{ sentMs: openedMs, ackedMs: this.#shared.nowMs() }],
      closes: [],
      states: [],
      closeRequestedMs: undefined,
      endNotice: undefined,
      diedMs: undefined,
      pauses: [],
      ...params,
    };
    this.#shared.sessions.push(record);
    return new SessionRecorder(record, this.#shared.nowMs);
  }

  /** Records that the client's process has exited. */
  died(): void {
    this.#shared.deaths.set(this.name, this.#shared.nowMs());
  }

  /** Records that the client's application holds `resource` from now on. */
  grant(resource: string, token: readonly number[]): GrantRecorder {
    const { grants, nowMs, getClusterEpoch } = this.#shared;
    const record: OpenGrant = {
      client: this.name,
      resource,
      token,
      history: getClusterEpoch(),
      grantedMs: nowMs(),
      releasedMs: undefined,
      lostMs: undefined,
      uses: [],
    };
    grants.push(record);
    return new GrantRecorder(record, nowMs);
  }
}

/**
 * Returns the result to record in the cluster epoch where a call began, when it completed in
 * another. The call may have been applied in the first epoch too, unless it definitely failed.
 */
function unknownOutcomeInEpoch(
  clusterEpoch: string,
  observed: RecordedResult,
): Pick<OperationRecord, 'history' | 'result'> {
  const unknown = { type: 'failure', code: 'WRONG_CLUSTER', outcome: 'unknown' } as const;
  return { history: clusterEpoch, result: observed.type === 'failure' ? observed : unknown };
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

  /** Records that the heartbeat sent at `sentMs` has just been acknowledged. */
  touched(sentMs: number): void {
    this.#record.touches.push({ sentMs, ackedMs: this.#nowMs() });
  }

  /**
   * Records that the client closed its connection. `epoch` is the attach epoch, or 0 if unknown.
   */
  closed(epoch: number, atMs = this.#nowMs()): void {
    this.#record.closes.push({ atMs, epoch });
  }

  state(state: SessionState): void {
    this.#record.states.push({ state, atMs: this.#nowMs() });
  }

  recordCloseRequest(): void {
    this.#record.closeRequestedMs ??= this.#nowMs();
  }

  /**
   * Records that the client's process is paused until `toMs`. The pause starts now by default, but
   * may have started before the session was recorded.
   */
  recordPause(toMs: number, fromMs = this.#nowMs()): void {
    this.#record.pauses.push({ fromMs, toMs });
  }

  recordEndNotification(cause: string): void {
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

  /** Records the release. Call it before the application sends the release request. */
  released(): void {
    this.#record.releasedMs ??= this.#nowMs();
  }

  /** Records that the application was notified of losing the grant. */
  lost(): void {
    this.#record.lostMs ??= this.#nowMs();
  }

  /** Records that the fencing token was presented to a register that rejects stale tokens. */
  used(accepted: boolean): void {
    this.#record.uses.push({ atMs: this.#nowMs(), accepted });
  }
}
