/**
 * Formats each reason for which a registration ends, as a description and a hint. The table is
 * exhaustive: a new reason does not compile without its texts. Has no side effects.
 */
import type { DepartureView } from '../client/index.js';
import { TOKEN_EXPIRED } from '../model/audit-records.js';
import { SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import { describeSession, place } from './names.js';
import { describeDuration } from './units.js';

type Reason = DepartureView['reason'];

interface Words {
  /** Returns the description, as a phrase that follows a colon. */
  readonly says: (departure: DepartureView) => string;
  readonly advice: (departure: DepartureView) => string;
}

const WORDS: Readonly<Record<Reason, Words>> = {
  closed: {
    says: (d) =>
      'it deregistered itself or closed its session: its process was stopped, or the command run by ' + `\`rollcall register\` exited${sessionOf(d)}`,
    advice: () =>
      'if that was not intended, look for a deploy, a scale-down or a crash: `rollcall register` reports how its command exited',
  },
  disconnected: {
    says: (d) =>
      `its connection closed and it did not reconnect within its grace period of ` + `${describeDuration(d.graceMs)}${sessionOf(d)}`,
    advice: (d) =>
      `its process crashed or was killed: check the log and exit code of the process at ${place(d)}; ` + 'if it is just slow to restart, use a longer --grace',
  },
  expired: {
    says: (d) =>
      wasServedSuspect(d)
        ? 'it had timed out, was served as a suspect, and did not register again'
        : `its session ${describeSession(d.session)} expired: no heartbeat for ` +
          `${describeDuration(d.sessionTimeoutMs)}${through(d)}`,
    advice: (d) =>
      `its process, machine or network was stuck: check ${place(d)} for long pauses (a ` + 'stopped process, garbage collection, a suspended machine) or network problems; a longer ' + '--session-timeout tolerates longer pauses',
  },
  deregistered: {
    says: (d) =>
      d.actor === ''
        ? `a client deregistered it${heldBy(d)}`
        : `${d.actor} deregistered it${because(d)}`,
    advice: (d) =>
      d.actor === ''
        ? 'look for a program or script that deregisters this id'
        : `ask ${d.actor}; see also \`rollcall events audit\``,
  },
  revoked: {
    says: (d) =>
      `${d.actor || 'an operator'} revoked its session ${describeSession(d.session)}${because(d)}`,
    advice: (d) =>
      `ask ${d.actor || "the cluster's operator"}; see also \`rollcall events audit\`. To bring it ` + 'back, restart its process: it does not register again automatically',
  },
  replaced: {
    says: (d) =>
      isItself(d)
        ? `it registered again from the same address and port${wasServedSuspect(d) ? ', while it was served as a suspect' : ''}`
        : `another registration${d.actor === '' ? '' : ` (at ${d.actor})`} took over its id`,
    advice: (d) =>
      isItself(d)
        ? 'this is normal if its process was restarted, or could not reach the cluster for longer ' +
          'than its session timeout'
        : `two processes use the id ${d.id}: if both should run, give each its own with --id`,
  },
  restored: {
    says: () => 'the cluster was restored to a state without it',
    advice: () =>
      'instances that registered after the backup must register again: restart any that do not',
  },
};

/**
 * Returns whether the instance was served as a suspect. A suspect belongs to a placeholder session,
 * whose timeout no client can request.
 */
function wasServedSuspect({ sessionTimeoutMs }: DepartureView): boolean {
  return sessionTimeoutMs === SUSPECT_TIMEOUT_MS_MAX;
}

/**
 * Returns whether the instance was replaced by a registration from its own address, as after a
 * restart or a lost session.
 */
function isItself(departure: DepartureView): boolean {
  return departure.actor === place(departure);
}

const AFTER_TOKEN_EXPIRY: Words = {
  says: (d) => `${TOKEN_EXPIRED}, and members rejected it from then on${sessionOf(d)}`,
  advice: (d) =>
    'rotate the token with `rollcall access token create NAME --replace`, and give the new one to ' +
    `the server at ${place(d)}; \`rollcall access list\` shows which tokens have expired`,
};

/** Whether the cluster has recorded the expiry of a token as the cause. */
export function leftOnTokenExpiry({
  actor,
  actorReason,
}: Pick<DepartureView, 'actor' | 'actorReason'>): boolean {
  return actor === '' && actorReason === TOKEN_EXPIRED;
}

function wordsFor(departure: DepartureView): Words {
  if (leftOnTokenExpiry(departure)) return AFTER_TOKEN_EXPIRY;
  return WORDS[departure.reason] ?? unknown(departure.reason);
}

export function describeReason(departure: DepartureView): string {
  return wordsFor(departure).says(departure);
}

export function adviseOn(departure: DepartureView): string {
  return wordsFor(departure).advice(departure);
}

/** The fallback for a reason that only a newer member knows. */
function unknown(reason: string): Words {
  return { says: () => reason, advice: () => 'the member is newer than this CLI: upgrade the CLI' };
}

function sessionOf(departure: DepartureView): string {
  if (departure.session === 0) return heldBy(departure);
  return ` (session ${describeSession(departure.session)}${through(departure)})`;
}

function heldBy({ session }: DepartureView): string {
  return session === 0 ? ' (it was a static registration without a session)' : '';
}

function through({ member }: DepartureView): string {
  return member === '' ? '' : `, last attached through ${member}`;
}

function because({ actorReason }: DepartureView): string {
  return actorReason === '' ? ', giving no reason' : `: "${actorReason}"`;
}
