/**
 * What becomes of sessions when changes are applied, told to whom it concerns here: the connection that speaks for
 * one, the reports to the leader, and the leader's countdowns.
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

/** The leader's; at other members they do nothing. */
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
  /** Which connection of this member speaks for a session. */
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
    // One that shares a session speaks for it from now on: the one before would not hear of its end.
    this.#release(session, 'moved');
    connection.speaker.attached(outcome);
    this.#attached.set(session, connection);
  }

  closed(connection: ClientConnection): void {
    this.#forget(connection);
    const { session, epoch } = connection.speaker;
    if (connection.wasPeerClosed) this.#reportClosed(session, epoch);
  }

  /** A request of the session was applied, whatever came of it. */
  active({ session, epoch }: { readonly session: SessionId; readonly epoch: number }): void {
    if (session !== NO_SESSION) this.#ports.countdowns.sessionActive(session, epoch);
  }

  /** Its end was proposed, and it had been active meanwhile. */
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

  /** Another state is in force: sessions have ended or moved while this member was behind. */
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

  /** The connection that spoke for it here speaks for it no longer. */
  #release(session: SessionId, cause: SessionEnd): void {
    const connection = this.#attached.get(session);
    if (connection === undefined) return;
    this.#attached.delete(session);
    connection.sessionEnded(cause);
  }

  /**
   * Who leaves a member that hears no leader, because it stood still or is cut off, goes to another one, where he may have to wait
   * for a leader too: his grace would be over before.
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
  // Who lost his rights may open another, once he has them again.
  if (cause === 'expiry' || cause === 'denied') return 'expired';
  if (cause === 'grace') return 'disconnected';
  return cause === 'revoke' ? 'revoked' : 'closed';
}

/** A few questions within the age at which streams turn STALE: an idle member asks no more often. */
const CONFIRMATION_INTERVAL_MS = CONFIRMATION_AGE_MS_MAX / 5;

interface Touch {
  readonly epoch: number;
  readonly atMs: number;
  /** The first report that carried it; 0 while none has. */
  report: number;
}

/** A report in parts, each a message that a peer takes; it counts when all of them are confirmed. */
interface Sent {
  readonly first: number;
  readonly last: number;
  readonly atMs: number;
  /** Parts without an answer. */
  readonly awaited: Set<number>;
  readonly refused: Set<SessionId>;
}

/** The leader led at that time, and had committed so much. */
interface Confirmation {
  readonly atMs: number;
  readonly committed: Index;
}

interface WaitingTouch {
  readonly connection: ClientConnection;
  readonly session: SessionId;
  /** With false when the session ended meanwhile. */
  answer: (isAlive: boolean) => void;
  report: number;
}

/**
 * What this member tells the leader once per session tick: which sessions it heard from and whose
 * connection their client closed. A touch is answered to the client only when the report that carried
 * it has been confirmed by a leader with a quorum (contract S2). The age of the latest such confirmation
 * whose state this member has reached decides LIVE or STALE for everyone connected here (contract 8).
 */
export class SessionReports {
  readonly #touched = new Map<SessionId, Touch>();
  readonly #closed = new Map<SessionId, number>();
  #waiting: WaitingTouch[] = [];
  /** Of each connection, what waits for the next report: however many touches it sends. */
  readonly #unreported = new Map<ClientConnection, WaitingTouch>();
  #sent: Sent[] = [];
  #number: number;
  readonly #applied: () => number;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  /** Ahead of what this member has applied; the oldest first. */
  #ahead: Confirmation[] = [];

  /** `boot` rises with each start of this member; `applied`: so far. */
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

  /** There is something to tell, or it is time to ask again whether the leader still leads. */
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
   * After `touch`: `answer` runs once the leader has confirmed a report that includes it. The last touch of a
   * connection before a report is answered for all.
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

  /** The client's side closed the connection of this attachment: reported until resolved. */
  closed(session: SessionId, epoch: number): void {
    this.#closed.set(session, epoch);
  }

  /** Attached anew, detached or ended: the state machine knows. */
  resolved(session: SessionId, epoch: number): void {
    const closedEpoch = this.#closed.get(session);
    if (closedEpoch !== undefined && closedEpoch <= epoch) this.#closed.delete(session);
  }

  ended(session: SessionId): void {
    this.#closed.delete(session);
    this.#touched.delete(session);
    for (const waiting of this.#forget(new Set([session]))) waiting.answer(false);
  }

  /** Where the state was replaced: what it resolved in between. `epochOf` is undefined for sessions that ended. */
  reconcile(epochOf: (session: SessionId) => number | undefined): void {
    for (const [session, epoch] of this.#closed)
      if (epochOf(session) !== epoch) this.#closed.delete(session);
    const known = new Set([...this.#touched.keys(), ...this.#waiting.map((w) => w.session)]);
    for (const session of known) if (epochOf(session) === undefined) this.ended(session);
  }

  /** A touch that was not confirmed for so long: the client has to touch again, it is not told otherwise. */
  dropOld(nowMs: number): void {
    const old = new Set<SessionId>();
    for (const [session, touch] of this.#touched)
      if (touch.atMs < nowMs - TOUCH_AGE_MS_MAX) old.add(session);
    if (old.size === 0) return;
    for (const session of old) this.#touched.delete(session);
    this.#forget(old);
  }

  /** One message, or several when there is more to tell than a peer takes at once. */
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

/** At least one: an empty report asks whether the leader still leads. */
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
