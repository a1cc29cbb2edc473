/**
 * Explains why an instance was deregistered, with a description and a troubleshooting hint for each
 * reason. The table is exhaustive: a new reason does not compile without its texts. Has no side
 * effects.
 */

import { TOKEN_EXPIRED } from '../model/audit-records.js';
import { SUSPECT_TIMEOUT_MS_MAX } from '../model/limits.js';
import type { DepartureView } from '../rpc/response-views.js';
import { describeActor } from './actors.js';
import { describeSession, formatAddress } from './addresses-and-ids.js';
import { describeDuration } from './units.js';

type Reason = DepartureView['reason'];

interface ReasonText {
  /** Returns why the instance left, as a lowercase phrase such as "a client deregistered it". */
  readonly describe: (departure: DepartureView) => string;
  readonly hint: (departure: DepartureView) => string;
}

const TEXT_BY_REASON: Readonly<Record<Reason, ReasonText>> = {
  closed: {
    describe: (departure) =>
      'it deregistered itself or closed its session: its process was stopped, ' +
      'its agent or mirror removed it, or the command run by ' +
      `\`rollcall register\` exited${sessionNote(departure)}`,
    hint: () =>
      'if that was not intended, look for a deploy, a scale-down or a crash: `rollcall register` reports how its command exited',
  },
  disconnected: {
    describe: (departure) =>
      departure.actorReason === ''
        ? `its connection closed and it did not reconnect within its grace period of ` +
          `${describeDuration(departure.graceMs)}${sessionNote(departure)}`
        : `its server failed: ${departure.actorReason}${sessionNote(departure)}`,
    hint: (departure) =>
      departure.actorReason === ''
        ? `its process crashed or was killed: check the log and exit code of the process at ${formatAddress(departure)}; ` +
          'if it is just slow to restart, use a longer --grace'
        : `check the log of the server at ${formatAddress(departure)}`,
  },
  expired: {
    describe: (departure) =>
      wasServedSuspect(departure)
        ? 'it had timed out and did not register again, and the cluster stopped serving it as a suspect'
        : `its session ${describeSession(departure.session)} expired: no heartbeat for ` +
          `${describeDuration(departure.sessionTimeoutMs)}${memberNote(departure)}`,
    hint: (departure) =>
      `its process, machine or network was stuck: check ${formatAddress(departure)} for long pauses (a ` +
      'stopped process, garbage collection, a suspended machine) or network problems; a longer ' +
      '--session-timeout tolerates longer pauses',
  },
  deregistered: {
    describe: (departure) =>
      departure.actor === ''
        ? `a client deregistered it${noSessionNote(departure)}`
        : `${describeActor(departure.actor)} deregistered it${reasonNote(departure)}`,
    hint: (departure) =>
      departure.actor === ''
        ? 'look for a program or script that deregisters this id'
        : `ask ${describeActor(departure.actor)}; see also \`rollcall events audit\``,
  },
  revoked: {
    describe: (departure) =>
      `${describeActor(departure.actor) || 'an operator'} revoked its session ${describeSession(departure.session)}${reasonNote(departure)}`,
    hint: (departure) =>
      `ask ${describeActor(departure.actor) || "the cluster's operator"}; see also \`rollcall events audit\`. To bring it ` +
      'back, restart its process: it does not register again automatically',
  },
  replaced: {
    describe: (departure) =>
      isSameAddress(departure)
        ? `it registered again from the same address and port${wasServedSuspect(departure) ? ', while it was served as a suspect' : ''}`
        : `another registration${departure.actor === '' ? '' : ` (at ${departure.actor})`} took over its id`,
    hint: (departure) =>
      isSameAddress(departure)
        ? 'this is normal if its process was restarted, or could not reach the cluster for longer ' +
          'than its session timeout'
        : `two processes use the id ${departure.id}: if both should run, give each its own with --id`,
  },
  restored: {
    describe: () => 'it did not register again after the cluster was restored',
    hint: (departure) =>
      `its server may have stopped since the backup; if it still runs at ${formatAddress(departure)}, check that it can reach the cluster`,
  },
};

/**
 * Returns whether the instance was a suspect (timed out, but still listed because it may be alive)
 * when it left. Suspects are recognized by a special session timeout that no client can request.
 */
function wasServedSuspect({ sessionTimeoutMs }: DepartureView): boolean {
  return sessionTimeoutMs === SUSPECT_TIMEOUT_MS_MAX;
}

/**
 * Returns whether the instance was replaced by a registration from its own address, as after a
 * restart or a lost session.
 */
function isSameAddress(departure: DepartureView): boolean {
  return departure.actor === formatAddress(departure);
}

const AFTER_TOKEN_EXPIRY: ReasonText = {
  describe: (departure) =>
    `${TOKEN_EXPIRED}, and members rejected it from then on${sessionNote(departure)}`,
  hint: (departure) =>
    'rotate the token with `rollcall access token create NAME --replace`, and give the new one to ' +
    `the server at ${formatAddress(departure)}; \`rollcall access list\` shows which tokens have expired`,
};

const AFTER_CRITICAL_CHECK: ReasonText = {
  describe: ({ reason, actorReason }) =>
    reason === 'restored'
      ? `it was restored from a backup, no check got a response, and its ${actorReason}`
      : `its ${actorReason}, so the cluster deregistered it`,
  hint: (departure) =>
    `check the server at ${formatAddress(departure)}, and that no firewall rejects the members' probes; ` +
    'if it does not return, register it again, because Consul clients do that only when they start',
};

/** Returns whether the cluster removed a managed instance. `actorReason` then names the check. */
function leftOnCriticalCheck({ reason, session, actorReason }: DepartureView): boolean {
  return session === 0 && actorReason !== '' && (reason === 'expired' || reason === 'restored');
}

/** Returns whether the instance was deregistered because its access token expired. */
export function leftOnTokenExpiry({
  actor,
  actorReason,
}: Pick<DepartureView, 'actor' | 'actorReason'>): boolean {
  return actor === '' && actorReason === TOKEN_EXPIRED;
}

function getReasonText(departure: DepartureView): ReasonText {
  if (leftOnTokenExpiry(departure)) return AFTER_TOKEN_EXPIRY;
  if (leftOnCriticalCheck(departure)) return AFTER_CRITICAL_CHECK;
  return TEXT_BY_REASON[departure.reason] ?? unknownReasonText(departure.reason);
}

export function describeReason(departure: DepartureView): string {
  return getReasonText(departure).describe(departure);
}

export function getDepartureHint(departure: DepartureView): string {
  return getReasonText(departure).hint(departure);
}

/**
 * Returns fallback texts for a deregistration reason that this build does not know, as sent by a
 * newer member.
 */
function unknownReasonText(reason: string): ReasonText {
  return {
    describe: () => reason,
    hint: () => 'the member is newer than this CLI: upgrade the CLI',
  };
}

function sessionNote(departure: DepartureView): string {
  if (departure.session === 0) return noSessionNote(departure);
  return ` (session ${describeSession(departure.session)}${memberNote(departure)})`;
}

function noSessionNote({ session }: DepartureView): string {
  return session === 0 ? ' (it had no session)' : '';
}

function memberNote({ member }: DepartureView): string {
  return member === '' ? '' : `, last attached through ${member}`;
}

function reasonNote({ actorReason }: DepartureView): string {
  return actorReason === '' ? ', giving no reason' : `: "${actorReason}"`;
}
