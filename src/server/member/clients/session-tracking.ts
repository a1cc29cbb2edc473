/**
 * Propagates applied session changes to the local components that they affect: the attached
 * connection, the session reports to the leader, and the leader's expiry timers.
 */

import { unreachable } from '../../../common/lib/assert.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { SessionAttached } from '../../../common/model/command-outcome.js';
import { type Index, NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import {
  firstMessageNumber,
  type SessionEpoch,
  type SessionReport,
  type SessionReportReply,
} from '../../../common/model/peer-messages.js';
import type { SessionChange, State } from '../../state/state-machine.js';
import {
  CONFIRMATION_AGE_MS_MAX,
  SESSION_REPORT_ATTACHMENTS_MAX,
  TOUCH_AGE_MS_MAX,
} from '../limits.js';
import type { SessionEnd } from '../member-api.js';
import type { ClientConnection } from './connection.js';

/** The leader's session expiry timers. On other members these methods do nothing. */
interface SessionExpiryTimers {
  sessionStarted(session: SessionId): void;
  sessionActive(session: SessionId, epoch: number): void;
  sessionDetached(session: SessionId, epoch: number): void;
  sessionEnded(session: SessionId): void;
}

export interface SessionTrackerDeps {
  readonly state: State;
  readonly clock: Clock;
  readonly reports: SessionReporter;
  readonly leaderDuties: SessionExpiryTimers;
  ended(cause: string): void;
}

export class SessionTracker {
  readonly #deps: SessionTrackerDeps;
  /** The local connection that each session is attached to. */
  readonly #connectionsBySession = new Map<SessionId, ClientConnection>();

  constructor(deps: SessionTrackerDeps) {
    this.#deps = deps;
  }

  attached(connection: ClientConnection, outcome: SessionAttached): void {
    const { session, epoch } = outcome;
    if (connection.isClosed) {
      if (connection.wasPeerClosed) this.#reportClosed(session, epoch);
      return;
    }
    this.#removeConnection(connection);
    // If the session is bound to another connection on this member, detach that one now. Only one
    // connection per session is tracked, so it would otherwise never learn that the session ended.
    this.#detachConnection(session, 'moved');
    connection.binding.attached(outcome);
    this.#connectionsBySession.set(session, connection);
  }

  getConnection(session: SessionId): ClientConnection | undefined {
    return this.#connectionsBySession.get(session);
  }

  closed(connection: ClientConnection): void {
    this.#removeConnection(connection);
    const { session, epoch } = connection.binding;
    if (connection.wasPeerClosed) this.#reportClosed(session, epoch);
  }

  /**
   * Called when a request of the session was applied, whether or not it succeeded. One without a
   * `seq` was made by a member, and does not show that the client is alive.
   */
  onActive({ session, epoch, seq }: SessionEpoch & { readonly seq: number }): void {
    if (session !== NO_SESSION && seq > 0) this.#deps.leaderDuties.sessionActive(session, epoch);
  }

  /** Called when a proposed expiry had no effect because the session was active in the meantime. */
  onExpiryCancelled(session: SessionId): void {
    this.#deps.leaderDuties.sessionStarted(session);
  }

  onSessionChanged(change: SessionChange): void {
    const { reports, leaderDuties } = this.#deps;
    const { session } = change;
    switch (change.type) {
      case 'opened':
      case 'renewed':
        return leaderDuties.sessionStarted(session);
      case 'attached':
        reports.resolved(session, change.epoch - 1);
        leaderDuties.sessionStarted(session);
        return this.#detachConnection(session, 'moved');
      case 'detached':
        reports.resolved(session, change.epoch);
        return leaderDuties.sessionDetached(session, change.epoch);
      case 'ended':
        reports.ended(session);
        leaderDuties.sessionEnded(session);
        if (change.placeholderSession !== undefined)
          leaderDuties.sessionStarted(change.placeholderSession);
        this.#deps.ended(change.cause);
        return this.#detachConnection(session, toSessionEnd(change.cause));
      default:
        return unreachable(change);
    }
  }

  /**
   * Called after a snapshot replaced the state machine. Notifies and detaches the local clients
   * whose sessions ended or moved to another connection while this member was behind.
   */
  reconcile(): void {
    const { tree } = this.#deps.state;
    this.#deps.reports.reconcile((session) => tree.session(session)?.epoch);
    for (const [session, connection] of [...this.#connectionsBySession]) {
      const sessionInfo = tree.session(session);
      if (sessionInfo?.epoch === connection.binding.epoch) continue;
      this.#detachConnection(session, sessionInfo === undefined ? 'expired' : 'moved');
    }
  }

  #removeConnection(connection: ClientConnection): void {
    const { session } = connection.binding;
    if (this.#connectionsBySession.get(session) === connection)
      this.#connectionsBySession.delete(session);
  }

  /** Detaches the session from its local connection and notifies the client. */
  #detachConnection(session: SessionId, cause: SessionEnd): void {
    const connection = this.#connectionsBySession.get(session);
    if (connection === undefined) return;
    this.#connectionsBySession.delete(session);
    connection.sessionEnded(cause);
  }

  /**
   * Reports a client disconnect to the leader, unless this member has lost contact with the leader
   * (after a pause or partition). The client is then failing over and may have to wait for a
   * leader, so its grace period would expire too early.
   */
  #reportClosed(session: SessionId, epoch: number): void {
    if (!this.#deps.reports.isConfirmed(this.#deps.clock.nowMs())) return;
    const sessionInfo = this.#deps.state.tree.session(session);
    if (sessionInfo === undefined || sessionInfo.epoch !== epoch) return;
    // Skip the report if it would have no effect: the session has no grace period to start, and no
    // instances that a later timeout could wrongly keep in the catalog.
    if (sessionInfo.graceMs === 0 && sessionInfo.ephemeralCount === 0) return;
    this.#deps.reports.closed(session, epoch);
  }
}

function toSessionEnd(cause: string): SessionEnd {
  // A client that lost its permissions sees an expiry, so that it opens a new session once they are
  // restored.
  if (cause === 'expiry' || cause === 'denied') return 'expired';
  if (cause === 'grace') return 'disconnected';
  return cause === 'revoke' ? 'revoked' : 'closed';
}

/**
 * How often an idle member sends an empty session report to check that the leader still has a
 * quorum. It allows several attempts before clients are notified that their data is STALE.
 */
const CONFIRMATION_INTERVAL_MS = CONFIRMATION_AGE_MS_MAX / 5;

interface Touch {
  readonly epoch: number;
  readonly atMs: number;
  /**
   * Number of the first session report that carried this heartbeat (touch) to the leader, or 0 if
   * it has not been reported yet.
   */
  report: number;
}

/**
 * A report of session heartbeats that was sent to the leader, in parts that each fit into one peer
 * message. It is confirmed once the leader has acknowledged all parts.
 */
interface SentReport {
  readonly first: number;
  readonly last: number;
  readonly atMs: number;
  /** Numbers of the parts that the leader has not confirmed yet. */
  readonly pendingParts: Set<number>;
  readonly refused: Set<SessionId>;
}

/** Evidence that the leader had a quorum at `atMs`, with its commit index at that time. */
interface Confirmation {
  readonly atMs: number;
  readonly committed: Index;
}

interface PendingTouch {
  readonly connection: ClientConnection;
  readonly session: SessionId;
  /**
   * Responds to the client's session heartbeat (touch). `isAlive` is false if the session has ended
   * in the meantime.
   */
  respond: (isAlive: boolean) => void;
  report: number;
}

/**
 * Builds the report that this member sends to the leader every 100 ms: which sessions were active,
 * and which clients closed their connection. A client's heartbeat (touch) is acknowledged only
 * after a leader with a quorum has confirmed the report (guarantee S2). These confirmations also
 * show that this member is up to date; without a recent one, its clients are notified that their data
 * is STALE (guarantees, section 8).
 */
export class SessionReporter {
  readonly #touched = new Map<SessionId, Touch>();
  readonly #closed = new Map<SessionId, number>();
  /** The heartbeats that wait for a response, by session and oldest first. */
  readonly #pendingTouches = new Map<SessionId, PendingTouch[]>();
  /**
   * For each connection, the session heartbeat (touch) that is waiting for the next report to the
   * leader. Multiple heartbeats from one connection are coalesced.
   */
  readonly #unreported = new Map<ClientConnection, PendingTouch>();
  #sent: SentReport[] = [];
  #lastReportNumber: number;
  readonly #getAppliedIndex: () => number;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * The leader's confirmations of session reports, oldest first, that do not count yet because this
   * member has not applied up to their commit index.
   */
  #unappliedConfirmations: Confirmation[] = [];

  /**
   * `boot` increases with each start of this member and keeps report numbers unique.
   * `getAppliedIndex` returns the current applied index.
   */
  constructor(boot: number, getAppliedIndex: () => number) {
    this.#lastReportNumber = firstMessageNumber(boot);
    this.#getAppliedIndex = getAppliedIndex;
  }

  confirmationAgeMs(nowMs: number): number {
    const appliedIndex = this.#getAppliedIndex();
    while (
      this.#unappliedConfirmations[0] !== undefined &&
      this.#unappliedConfirmations[0].committed <= appliedIndex
    )
      this.#confirmedAtMs = this.#unappliedConfirmations.shift()!.atMs;
    return nowMs - this.#confirmedAtMs;
  }

  isConfirmed(nowMs: number): boolean {
    return this.confirmationAgeMs(nowMs) <= CONFIRMATION_AGE_MS_MAX;
  }

  /** True if there are touches or disconnects that the leader has not confirmed yet. */
  get hasUpdates(): boolean {
    return this.#touched.size > 0 || this.#closed.size > 0 || this.#pendingTouches.size > 0;
  }

  /**
   * Returns whether a report should be sent: there are updates, or the leader needs to be confirmed
   * again. An empty report is not repeated on the next tick, because its reply normally takes that
   * long, unless the last confirmation is getting old.
   */
  isDue(nowMs: number): boolean {
    const intervals = this.#sent.length > 0 ? 2 : 1;
    return this.hasUpdates || this.confirmationAgeMs(nowMs) >= intervals * CONFIRMATION_INTERVAL_MS;
  }

  touch(session: SessionId, epoch: number, nowMs: number): void {
    const previousTouch = this.#touched.get(session);
    if (previousTouch?.report === 0 && previousTouch.epoch === epoch) return;
    this.#touched.set(session, { epoch, atMs: nowMs, report: 0 });
  }

  /**
   * Calls `respond` once the leader has confirmed the session heartbeat that was just recorded with
   * `touch`. If a connection sends several heartbeats between two reports, only the last gets a
   * response.
   */
  awaitTouch(
    connection: ClientConnection,
    session: SessionId,
    respond: (isAlive: boolean) => void,
  ): void {
    const existingTouch = this.#unreported.get(connection);
    if (existingTouch?.session === session) {
      existingTouch.respond = respond;
      return;
    }
    const pendingTouch = { connection, session, respond, report: 0 };
    this.#pendingTouches.set(session, [...(this.#pendingTouches.get(session) ?? []), pendingTouch]);
    this.#unreported.set(connection, pendingTouch);
  }

  /**
   * Records that a session's client closed its connection. Every report to the leader repeats this
   * until `resolved` is called.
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
    for (const pendingTouch of this.#removePendingTouches(session)) pendingTouch.respond(false);
  }

  /**
   * Drops the pending heartbeats and disconnect reports that an installed snapshot has made
   * obsolete. `getEpoch` returns a session's current connection epoch, or undefined if it has
   * ended.
   */
  reconcile(getEpoch: (session: SessionId) => number | undefined): void {
    for (const [session, epoch] of this.#closed)
      if (getEpoch(session) !== epoch) this.#closed.delete(session);
    const trackedSessions = new Set([...this.#touched.keys(), ...this.#pendingTouches.keys()]);
    for (const session of trackedSessions) if (getEpoch(session) === undefined) this.ended(session);
  }

  /**
   * Drops the session heartbeats (touches) that the leader has not confirmed within
   * `TOUCH_AGE_MS_MAX`. The client gets no response and must send another.
   */
  dropExpiredTouches(nowMs: number): void {
    for (const [session, touch] of this.#touched) {
      if (touch.atMs >= nowMs - TOUCH_AGE_MS_MAX) continue;
      this.#touched.delete(session);
      this.#removePendingTouches(session);
    }
  }

  /**
   * Builds the next report, split into several messages if it exceeds the size limit of a peer
   * message.
   */
  build(nowMs: number): readonly SessionReport[] {
    this.dropExpiredTouches(nowMs);
    const activeSessions = [...this.#touched].map(([session, { epoch }]) => ({ session, epoch }));
    const disconnectedSessions = [...this.#closed].map(([session, epoch]) => ({ session, epoch }));
    const firstPartNumber = this.#lastReportNumber + 1;
    const parts = splitReport(activeSessions, disconnectedSessions).map((part): SessionReport => {
      return { type: 'sessionReport', number: ++this.#lastReportNumber, ...part };
    });
    this.#recordSent(firstPartNumber, nowMs);
    return parts;
  }

  #recordSent(firstPartNumber: number, atMs: number): void {
    const lastPartNumber = this.#lastReportNumber;
    const pendingParts = new Set<number>();
    for (let number = firstPartNumber; number <= lastPartNumber; number++) pendingParts.add(number);
    this.#sent.push({
      first: firstPartNumber,
      last: lastPartNumber,
      atMs,
      pendingParts,
      refused: new Set(),
    });
    while (this.#sent[0]!.atMs < atMs - TOUCH_AGE_MS_MAX) this.#sent.shift();
    for (const touch of this.#touched.values())
      if (touch.report === 0) touch.report = lastPartNumber;
    for (const touches of this.#pendingTouches.values())
      for (const pendingTouch of touches)
        if (pendingTouch.report === 0) pendingTouch.report = lastPartNumber;
    this.#unreported.clear();
  }

  confirm({ number, committed, refused }: SessionReportReply): void {
    const sentReport = this.#sent.find(({ first, last }) => first <= number && number <= last);
    if (sentReport === undefined) return;
    sentReport.pendingParts.delete(number);
    for (const session of refused) sentReport.refused.add(session);
    if (sentReport.pendingParts.size > 0) return;
    this.#recordConfirmation({ atMs: sentReport.atMs, committed });
    this.#completeReport(sentReport);
  }

  /**
   * Records that the leader confirmed a session report, and drops earlier confirmations that are
   * too old to show that this member is up to date.
   */
  #recordConfirmation(confirmation: Confirmation): void {
    const oldestMs = confirmation.atMs - CONFIRMATION_AGE_MS_MAX;
    this.#unappliedConfirmations = this.#unappliedConfirmations.filter(
      ({ atMs }) => atMs >= oldestMs,
    );
    this.#unappliedConfirmations.push(confirmation);
  }

  #completeReport({ last, refused }: SentReport): void {
    this.#sent = this.#sent.filter((report) => report.first > last);
    for (const [session, touch] of this.#touched)
      if (touch.report !== 0 && touch.report <= last) this.#touched.delete(session);
    for (const [session, touches] of this.#pendingTouches) {
      const remaining = touches.filter((pendingTouch) => {
        if (pendingTouch.connection.isClosed) return false;
        if (pendingTouch.report === 0 || pendingTouch.report > last) return true;
        if (!refused.has(pendingTouch.session)) pendingTouch.respond(true);
        return false;
      });
      if (remaining.length > 0) this.#pendingTouches.set(session, remaining);
      else this.#pendingTouches.delete(session);
    }
  }

  #removePendingTouches(session: SessionId): readonly PendingTouch[] {
    const removedTouches = this.#pendingTouches.get(session) ?? [];
    this.#pendingTouches.delete(session);
    for (const { connection } of removedTouches) this.#unreported.delete(connection);
    return removedTouches.filter(({ connection }) => !connection.isClosed);
  }
}

type ReportPart = Pick<SessionReport, 'touched' | 'closed'>;

/**
 * Splits a session report into parts that each fit into a peer message. There is always at least
 * one, because the leader's reply to an empty report still shows that it has a quorum.
 */
function splitReport(
  activeSessions: readonly SessionEpoch[],
  disconnectedSessions: readonly SessionEpoch[],
): ReportPart[] {
  const size = SESSION_REPORT_ATTACHMENTS_MAX;
  const parts: ReportPart[] = [];
  for (let offset = 0; offset < activeSessions.length; offset += size)
    parts.push({ touched: activeSessions.slice(offset, offset + size), closed: [] });
  for (let offset = 0; offset < disconnectedSessions.length; offset += size)
    parts.push({ touched: [], closed: disconnectedSessions.slice(offset, offset + size) });
  if (parts.length === 2 && activeSessions.length + disconnectedSessions.length <= size)
    return [{ touched: activeSessions, closed: disconnectedSessions }];
  return parts.length > 0 ? parts : [{ touched: activeSessions, closed: disconnectedSessions }];
}
