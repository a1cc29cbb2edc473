/** The part of `rollcall why` that finds revoked tokens and rejected logins behind a timeout. */

import type {
  AuditView,
  Client,
  DepartureView,
  LogLineEvent,
  MemberEvents,
} from '../client/index.js';
import { describeActor } from '../common/format/actors.js';
import { leftOnTokenExpiry } from '../common/format/deregistration-reasons.js';
import { extractHost } from '../common/lib/net/address.js';
import { callEachMember } from './cluster-status.js';
import { takeFirst } from './paginated-listing.js';

/** Maximum number of audit entries to search. */
const AUDIT_ENTRIES_MAX = 1_000;
/** Maximum number of revoked or replaced tokens to report as possible causes of a timeout. */
const TOKENS_MAX = 5;
const TOKEN_PREFIX = 'token ';
const REMOVED_SUFFIX = ' removed';

/** Returns recent audit entries, or none if the client may not read the audit log. */
export const fetchAuditEntries = (client: Client) =>
  takeFirst(client.admin.audit(), AUDIT_ENTRIES_MAX).catch(() => []);

/**
 * Returns the audit entries of tokens that were revoked or replaced while the instance was
 * registered. A server that loses its token times out just like one on a hung machine, and the
 * token that it used is not recorded, so this is only a hint. Input and output are newest first.
 */
export function findLostTokens(
  entries: readonly AuditView[],
  { createRevision, revision }: Pick<DepartureView, 'createRevision' | 'revision'>,
): AuditView[] {
  const lostTokens = entries.filter((entry, i) => {
    const isDuringRegistration = entry.revision > createRevision && entry.revision < revision;
    return isDuringRegistration && isTokenLoss(entry, entries.slice(i + 1));
  });
  return lostTokens.slice(0, TOKENS_MAX);
}

/**
 * Returns whether an audit entry revoked or replaced a token. A creation counts only if a token of
 * that name already existed.
 */
function isTokenLoss({ action, subject }: AuditView, olderEntries: readonly AuditView[]): boolean {
  if (action !== 'access' || !subject.startsWith(TOKEN_PREFIX)) return false;
  if (subject.endsWith(REMOVED_SUFFIX)) return true;
  const previousEntry = olderEntries.find((entry) =>
    [subject, subject + REMOVED_SUFFIX].includes(entry.subject),
  );
  return previousEntry?.subject === subject;
}

export function describeLostTokens(lostTokens: readonly AuditView[]): string {
  const descriptions = lostTokens.map(({ subject, revision, actor }) => {
    const isRemoved = subject.endsWith(REMOVED_SUFFIX);
    const token = isRemoved ? subject.slice(0, -REMOVED_SUFFIX.length) : subject;
    const change = isRemoved ? 'was revoked' : 'was replaced or changed';
    return `${token} ${change} (by ${describeActor(actor) || 'an unknown actor'}, revision ${revision})`;
  });
  return (
    `Its token may have been rejected: while it was registered, ${descriptions.join(', ')}. ` +
    'If its server uses that token, give it a new one.'
  );
}

/** Members log repeats of the same rejection at most once per minute. */
const LOG_THROTTLE_MS = 60_000;
/** Maximum number of authentication rejections to report as possible causes of a timeout. */
const REJECTIONS_MAX = 3;
const REJECTION_EVENTS: ReadonlySet<string> = new Set(['access.login_failed', 'client.refused']);

/**
 * Fetches the members' logged authentication rejections that may explain why an instance was
 * deregistered. Returns none if the client may not read the members' events.
 */
export async function fetchRejections(
  client: Client,
  departure: DepartureView,
): Promise<readonly string[]> {
  const { diagnosis } = client.admin;
  const since = rejectionWindowStart(departure);
  const results = callEachMember(client, (options) => diagnosis.events({ ...options, since }));
  const { responses } = await results.catch(() => ({ responses: [] }));
  return extractRejections(responses, departure);
}

/**
 * Returns the distinct reasons why members rejected clients from the instance's address, newest
 * first. A rejected server times out just like one on a hung machine, and members know a rejected
 * client only by its address, so this is only a hint.
 */
function extractRejections(members: readonly MemberEvents[], departure: DepartureView): string[] {
  const since = rejectionWindowStart(departure);
  // If the token expired, also search one session timeout past the deregistration: the leader ends
  // the session at the expiry, before the client's next heartbeat is rejected.
  const until = departure.time + (leftOnTokenExpiry(departure) ? departure.sessionTimeoutMs : 0);
  const reasons = members
    .flatMap(({ events }) => events)
    .filter((event) => event.type === 'log' && REJECTION_EVENTS.has(event.event))
    .filter(({ time }) => time >= since && time <= until)
    .sort((a, b) => b.time - a.time)
    .map((event) => parseRejectionLog(event as LogLineEvent))
    .flatMap(({ host, error }) => (host === departure.address ? [error] : []));
  return [...new Set(reasons)].slice(0, REJECTIONS_MAX);
}

/**
 * Extracts the host and the reason from a rejection log line: "… (peer HOST, reason REASON)" for a
 * failed login, or "…: REASON (peer HOST:PORT)" for a failed TLS handshake.
 */
function parseRejectionLog({ event, text }: LogLineEvent): {
  readonly host: string;
  readonly error: string;
} {
  const [, peer = ''] = /\(peer ([^\s,)]+)/.exec(text) ?? [];
  const [, error = ''] = /, reason (.*?)\)?$/.exec(text) ?? /: (.*) \(peer/.exec(text) ?? [];
  const host = event === 'client.refused' ? extractHost(peer) : peer;
  return { host: host.replace('::ffff:', ''), error };
}

function rejectionWindowStart({
  time,
  sessionTimeoutMs,
}: Pick<DepartureView, 'time' | 'sessionTimeoutMs'>) {
  return time - sessionTimeoutMs - LOG_THROTTLE_MS;
}

export const REJECTED_HINT =
  'if that client was its server, give it a valid token or certificate; it then re-registers automatically';
