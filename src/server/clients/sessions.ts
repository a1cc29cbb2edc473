/**
 * Propagates applied session changes to the local components that they affect: the attached
 * connection, the session reports to the leader, and the leader's expiry timers.
 */

import { unreachable } from '../../lib/assert.js';
import type { Clock } from '../../lib/environment.js';
import { type Index, NO_SESSION, type SessionId } from '../../model/ids.js';
import {
  CONFIRMATION_AGE_MS_MAX,
  SESSION_REPORT_ATTACHMENTS_MAX,
  TOUCH_AGE_MS_MAX,
} from '../../model/limits.js';
import type { SessionAttached } from '../../model/outcome.js';
import {
  numbersFrom,
  type SessionEpoch,
  type SessionReport,
  type SessionReportReply,
} from '../../model/peer-messages.js';
import type { SessionChange, State } from '../../state/state-machine.js';
import type { SessionEnd } from '../service.js';
import type { ClientConnection } from './connection.js';

/** The leader's session expiry timers. On other members these methods do nothing. */
interface Countdowns {
  sessionStarted(session: SessionId): void;
  sessionActive(session: SessionId, epoch: number): void;
  sessionDetached(session: SessionId, epoch: number): void;
  sessionEnded(session: SessionId): void;
}

export interface SessionsPorts {
  readonly state: State;
  readonly clock: Clock;
  readonly reports: SessionReports;
  readonly countdowns: Countdowns;
  ended(cause: string): void;
}

export class Sessions {
  readonly #ports: SessionsPorts;
  /** The local connection that each session is attached to. */
  readonly #attached = new Map<SessionId, ClientConnection>();

  constructor(ports: SessionsPorts) {
    this.#ports = ports;
  }

  attached(connection: ClientConnection, outcome: SessionAttached): void {
    const { session, epoch } = outcome;
    if (connection.isClosed) {
      if (connection.wasPeerClosed) this.#reportClosed(session, epoch);
      return;
    }
    this.#forget(connection);
    // A connection that shares a session takes it over. Detach the previous one, which would not be
    // notified when the session ends.
    this.#release(session, 'moved');
    connection.speaker.attached(outcome);
    this.#attached.set(session, connection);
  }

  closed(connection: ClientConnection): void {
    this.#forget(connection);
    const { session, epoch } = connection.speaker;
    if (connection.wasPeerClosed) this.#reportClosed(session, epoch);
  }

  /** Called when a request of the session was applied, whether or not it succeeded. */
  active({ session, epoch }: { readonly session: SessionId; readonly epoch: number }): void {
    if (session !== NO_SESSION) this.#ports.countdowns.sessionActive(session, epoch);
  }

  /** Called when a proposed expiry had no effect because the session was active in the meantime. */
  survived(session: SessionId): void {
    this.#ports.countdowns.sessionStarted(session);
  }

  changed(change: SessionChange): void {
    const { reports, countdowns } = this.#ports;
    const { session } = change;
    switch (change.type) {
      case 'opened':
        return countdowns.sessionStarted(session);
      case 'attached':
        reports.resolved(session, change.epoch - 1);
        countdowns.sessionStarted(session);
        return this.#release(session, 'moved');
      case 'detached':
        reports.resolved(session, change.epoch);
        return countdowns.sessionDetached(session, change.epoch);
      case 'ended':
        reports.ended(session);
        countdowns.sessionEnded(session);
        if (change.keeper !== undefined) countdowns.sessionStarted(change.keeper);
        this.#ports.ended(change.cause);
        return this.#release(session, endedAs(change.cause));
      default:
        return unreachable(change);
    }
  }

  /**
   * Called after the state machine was replaced. Detaches the sessions that ended or moved while
   * this member was behind.
   */
  reconcile(): void {
    const { tree } = this.#ports.state;
    this.#ports.reports.reconcile((session) => tree.session(session)?.epoch);
    for (const [session, connection] of [...this.#attached]) {
      const view = tree.session(session);
      if (view?.epoch === connection.speaker.epoch) continue;
      this.#release(session, view === undefined ? 'expired' : 'moved');
    }
  }

  #forget(connection: ClientConnection): void {
    const { session } = connection.speaker;
    if (this.#attached.get(session) === connection) this.#attached.delete(session);
  }

  /** Detaches the session from its local connection and notifies the client. */
  #release(session: SessionId, cause: SessionEnd): void {
    const connection = this.#attached.get(session);
    if (connection === undefined) return;
    this.#attached.delete(session);
    connection.sessionEnded(cause);
  }

  /**
   * Reports a client disconnect to the leader, unless this member has lost contact with the leader
   * (after a pause or partition). The client is then failing over and may have to wait for a
   * leader, so its grace period would expire too early.
   */
  #reportClosed(session: SessionId, epoch: number): void {
    if (!this.#ports.reports.isConfirmed(this.#ports.clock.nowMs())) return;
    const view = this.#ports.state.tree.session(session);
    if (view === undefined || view.epoch !== epoch) return;
    // Without a grace, the report only keeps the session's instances from becoming suspects.
    if (view.graceMs === 0 && view.ephemeralCount === 0) return;
    this.#ports.reports.closed(session, epoch);
  }
}

function endedAs(cause: string): SessionEnd {
  // A client that lost its permissions sees an expiry, so that it opens a new session once they are
  // restored.
  if (cause === 'expiry' || cause === 'denied') return 'expired';
  if (cause === 'grace') return 'disconnected';
  return cause === 'revoke' ? 'revoked' : 'closed';
}

/**
 * Interval at which an idle member confirms the leader. It allows several attempts before streams
 * become STALE.
 */
const CONFIRMATION_INTERVAL_MS = CONFIRMATION_AGE_MS_MAX / 5;

interface Touch {
  readonly epoch: number;
  readonly atMs: number;
  /** Number of the first report that included this touch, or 0 if it has not been reported yet. */
  report: number;
}

/**
 * A sent session report, split into parts that each fit into one peer message. It counts once all
 * parts are confirmed.
 */
interface Sent {
  readonly first: number;
  readonly last: number;
  readonly atMs: number;
  /** Numbers of the parts that the leader has not confirmed yet. */
  readonly awaited: Set<number>;
  readonly refused: Set<SessionId>;
}

/** Evidence that the leader had a quorum at `atMs`, with its commit index at that time. */
interface Confirmation {
  readonly atMs: number;
  readonly committed: Index;
}

interface WaitingTouch {
  readonly connection: ClientConnection;
  readonly session: SessionId;
  /** Responds to the touch. `isAlive` is false if the session has ended in the meantime. */
  answer: (isAlive: boolean) => void;
  report: number;
}

/**
 * Builds the report that this member sends to the leader once per session tick: which sessions were
 * active, and which clients closed their connection. A touch is acknowledged to the client only
 * after a leader with a quorum has confirmed its report (contract S2). The age of the latest
 * confirmation whose commit index this member has applied determines LIVE or STALE for all its
 * connections (contract 8).
 */
export class SessionReports {
  readonly #touched = new Map<SessionId, Touch>();
  readonly #closed = new Map<SessionId, number>();
  #waiting: WaitingTouch[] = [];
  /**
   * The touch waiting for the next report, per connection. Multiple touches from one connection are
   * coalesced.
   */
  readonly #unreported = new Map<ClientConnection, WaitingTouch>();
  #sent: Sent[] = [];
  #number: number;
  readonly #applied: () => number;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  /** Confirmations whose commit index this member has not applied yet, oldest first. */
  #ahead: Confirmation[] = [];

  /**
   * `boot` increases with each start of this member. `applied` returns the current applied index.
   */
  constructor(boot: number, applied: () => number) {
    this.#number = numbersFrom(boot);
    this.#applied = applied;
  }

  confirmationAgeMs(nowMs: number): number {
    const applied = this.#applied();
    while (this.#ahead[0] !== undefined && this.#ahead[0].committed <= applied)
      this.#confirmedAtMs = this.#ahead.shift()!.atMs;
    return nowMs - this.#confirmedAtMs;
  }

  isConfirmed(nowMs: number): boolean {
    return this.confirmationAgeMs(nowMs) <= CONFIRMATION_AGE_MS_MAX;
  }

  /**
   * Returns whether a report should be sent: there are updates, or the leader needs to be confirmed
   * again.
   */
  isDue(nowMs: number): boolean {
    const isNews = this.#touched.size > 0 || this.#closed.size > 0 || this.#waiting.length > 0;
    return isNews || this.confirmationAgeMs(nowMs) >= CONFIRMATION_INTERVAL_MS;
  }

  touch(session: SessionId, epoch: number, nowMs: number): void {
    const known = this.#touched.get(session);
    if (known?.report === 0 && known.epoch === epoch) return;
    this.#touched.set(session, { epoch, atMs: nowMs, report: 0 });
  }

  /**
   * Call after `touch`. Runs `respond` once the leader has confirmed a report that includes the
   * touch. Only a connection's last touch before a report gets a response, which covers the earlier
   * ones.
   */
  awaitTouch(
    connection: ClientConnection,
    session: SessionId,
    answer: (isAlive: boolean) => void,
  ): void {
    const earlier = this.#unreported.get(connection);
    if (earlier?.session === session) {
      earlier.answer = answer;
      return;
    }
    const waiting = { connection, session, answer, report: 0 };
    this.#waiting.push(waiting);
    this.#unreported.set(connection, waiting);
  }

  /**
   * Records that the client closed this attachment's connection. It is included in every report
   * until `resolved`.
   */
  closed(session: SessionId, epoch: number): void {
    this.#closed.set(session, epoch);
  }

  /**
   * Stops reporting a closed connection, because the session was reattached, detached or ended in
   * the state machine.
   */
  resolved(session: SessionId, epoch: number): void {
    const closedEpoch = this.#closed.get(session);
    if (closedEpoch !== undefined && closedEpoch <= epoch) this.#closed.delete(session);
  }

  ended(session: SessionId): void {
    this.#closed.delete(session);
    this.#touched.delete(session);
    for (const waiting of this.#forget(new Set([session]))) waiting.answer(false);
  }

  /**
   * Drops entries that were resolved while the state machine was replaced. `getEpoch` returns
   * undefined for sessions that have ended.
   */
  reconcile(epochOf: (session: SessionId) => number | undefined): void {
    for (const [session, epoch] of this.#closed)
      if (epochOf(session) !== epoch) this.#closed.delete(session);
    const known = new Set([...this.#touched.keys(), ...this.#waiting.map((w) => w.session)]);
    for (const session of known) if (epochOf(session) === undefined) this.ended(session);
  }

  /**
   * Drops touches that have stayed unconfirmed for TOUCH_AGE_MS_MAX. The client gets no response
   * and must touch again.
   */
  dropOld(nowMs: number): void {
    const old = new Set<SessionId>();
    for (const [session, touch] of this.#touched)
      if (touch.atMs < nowMs - TOUCH_AGE_MS_MAX) old.add(session);
    if (old.size === 0) return;
    for (const session of old) this.#touched.delete(session);
    this.#forget(old);
  }

  /**
   * Builds the next report, split into several messages if it exceeds the size limit of a peer
   * message.
   */
  build(nowMs: number): readonly SessionReport[] {
    this.dropOld(nowMs);
    const touched = [...this.#touched].map(([session, { epoch }]) => ({ session, epoch }));
    const closed = [...this.#closed].map(([session, epoch]) => ({ session, epoch }));
    const first = this.#number + 1;
    const parts = partsOf(touched, closed).map((part): SessionReport => {
      return { type: 'sessionReport', number: ++this.#number, ...part };
    });
    this.#noteSent(first, nowMs);
    return parts;
  }

  #noteSent(first: number, atMs: number): void {
    const last = this.#number;
    const awaited = new Set<number>();
    for (let number = first; number <= last; number++) awaited.add(number);
    this.#sent.push({ first, last, atMs, awaited, refused: new Set() });
    while (this.#sent[0]!.atMs < atMs - TOUCH_AGE_MS_MAX) this.#sent.shift();
    for (const touch of this.#touched.values()) if (touch.report === 0) touch.report = last;
    for (const waiting of this.#waiting) if (waiting.report === 0) waiting.report = last;
    this.#unreported.clear();
  }

  confirm({ number, committed, refused }: SessionReportReply): void {
    const sent = this.#sent.find(({ first, last }) => first <= number && number <= last);
    if (sent === undefined) return;
    sent.awaited.delete(number);
    for (const session of refused) sent.refused.add(session);
    if (sent.awaited.size > 0) return;
    this.#noteConfirmation({ atMs: sent.atMs, committed });
    this.#confirmed(sent);
  }

  /** Confirmations that are too old to make a stream LIVE are dropped. */
  #noteConfirmation(confirmation: Confirmation): void {
    const oldestMs = confirmation.atMs - CONFIRMATION_AGE_MS_MAX;
    this.#ahead = this.#ahead.filter(({ atMs }) => atMs >= oldestMs);
    this.#ahead.push(confirmation);
  }

  #confirmed({ last, refused }: Sent): void {
    this.#sent = this.#sent.filter((report) => report.first > last);
    for (const [session, touch] of this.#touched)
      if (touch.report !== 0 && touch.report <= last) this.#touched.delete(session);
    this.#waiting = this.#waiting.filter((waiting) => {
      if (waiting.connection.isClosed) return false;
      if (waiting.report === 0 || waiting.report > last) return true;
      if (!refused.has(waiting.session)) waiting.answer(true);
      return false;
    });
  }

  #forget(sessions: ReadonlySet<SessionId>): readonly WaitingTouch[] {
    const forgotten = this.#waiting.filter(({ session }) => sessions.has(session));
    for (const { connection } of forgotten) this.#unreported.delete(connection);
    if (forgotten.length > 0)
      this.#waiting = this.#waiting.filter(({ session }) => !sessions.has(session));
    return forgotten.filter(({ connection }) => !connection.isClosed);
  }
}

type Part = Pick<SessionReport, 'touched' | 'closed'>;

/**
 * Splits a report into parts. There is always at least one, because an empty report still confirms
 * the leader.
 */
function partsOf(touched: readonly SessionEpoch[], closed: readonly SessionEpoch[]): Part[] {
  const size = SESSION_REPORT_ATTACHMENTS_MAX;
  const parts: Part[] = [];
  for (let at = 0; at < touched.length; at += size)
    parts.push({ touched: touched.slice(at, at + size), closed: [] });
  for (let at = 0; at < closed.length; at += size)
    parts.push({ touched: [], closed: closed.slice(at, at + size) });
  if (parts.length === 2 && touched.length + closed.length <= size) return [{ touched, closed }];
  return parts.length > 0 ? parts : [{ touched, closed }];
}
