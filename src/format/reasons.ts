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
      'it deregistered itself or closed its session: its process was stopped, or the command that ' +
      `\`rollcall register\` ran has ended${sessionOf(d)}`,
    advice: () =>
      'if that was not intended, look for a deploy, a scale-down or a crash: `rollcall register` says how its command ended',
  },
  disconnected: {
    says: (d) =>
      `its connection closed and did not come back within its grace of ` +
      `${describeDuration(d.graceMs)}${sessionOf(d)}`,
    advice: (d) =>
      `its process died or was killed: see the log and the exit code of what ran at ${place(d)}; ` +
      'if it only restarts slowly, use a longer --grace',
  },
  expired: {
    says: (d) =>
      wasServedSuspect(d)
        ? 'it had timed out, was served as a suspect, and did not register again'
        : `its session ${describeSession(d.session)} expired: no sign of life for ` +
          `${describeDuration(d.sessionTimeoutMs)}${through(d)}`,
    advice: (d) =>
      `its process, machine or network was stuck: look at ${place(d)} for long pauses (a ` +
      'stopped process, garbage collection, a suspended machine) or a broken network; a longer ' +
      '--session-timeout tolerates longer pauses',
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
      `${d.actor || 'an operator'} ended its session ${describeSession(d.session)}${because(d)}`,
    advice: (d) =>
      `ask ${d.actor || 'whoever operates the cluster'}; see also \`rollcall events audit\`. To have it ` +
      'back, restart its process: it does not register again by itself',
  },
  replaced: {
    says: (d) =>
      isItself(d)
        ? `it registered anew from the same address and port${wasServedSuspect(d) ? ', while it was served as a suspect' : ''}`
        : `another registration${d.actor === '' ? '' : ` (at ${d.actor})`} took its id`,
    advice: (d) =>
      isItself(d)
        ? 'this is normal if its process was restarted, or could not reach the cluster for longer ' +
          'than its session timeout'
        : `if both should run, two processes use the id ${d.id}: give each its own with --id`,
  },
  restored: {
    says: () => 'the cluster was restored to a state without it',
    advice: () =>
      'instances that joined after the backup have to register again: restart those that do not',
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
  return { says: () => reason, advice: () => 'the member is newer than this command: upgrade it' };
}

function sessionOf(departure: DepartureView): string {
  if (departure.session === 0) return heldBy(departure);
  return ` (session ${describeSession(departure.session)}${through(departure)})`;
}

function heldBy({ session }: DepartureView): string {
  return session === 0 ? ' (it was static: no session held it)' : '';
}

function through({ member }: DepartureView): string {
  return member === '' ? '' : `, last attached through ${member}`;
}

function because({ actorReason }: DepartureView): string {
  return actorReason === '' ? ', giving no reason' : `: "${actorReason}"`;
}
