/** The warning about expiring tokens, shared by `status`, `doctor` and the web UI. */
import { inlineCommand } from '../lib/shell-quote.js';
import type { MemberStatusView } from '../rpc/response-views.js';
import type { MemberIssue } from './member-health.js';
import { count, describeDuration } from './units.js';

type TokenStatus = Pick<MemberStatusView, 'expiringTokens' | 'expiringTokenCount' | 'time'>;

const NAMES_SHOWN_MAX = 3;

/**
 * Returns a warning about expiring tokens, or undefined if the member reports none to this client.
 */
export function tokenWarning(status: TokenStatus): MemberIssue | undefined {
  const { expiringTokens, expiringTokenCount, time } = status;
  const listedTokens = expiringTokens.slice(0, NAMES_SHOWN_MAX);
  const [firstToken] = listedTokens;
  if (firstToken === undefined) return undefined;
  const parts = listedTokens.map(
    ({ name, expiresAt }) => `token ${name} ${describeExpiry(expiresAt - time)}`,
  );
  const unlistedCount = expiringTokenCount - listedTokens.length;
  if (unlistedCount > 0) parts.push(`and ${count(unlistedCount, 'other')}`);
  const hint =
    `rotate with ${rotateCommand(firstToken.name)} and give the new token to its clients, ` +
    'or revoke a token that is no longer needed';
  return { message: parts.join(', '), hint };
}

function describeExpiry(remainingMs: number): string {
  return remainingMs > 0
    ? `expires in ${describeDuration(remainingMs)}`
    : `expired ${describeDuration(-remainingMs)} ago`;
}

/**
 * Returns the command that rotates a token. `name` is "NAMESPACE/NAME" for a token outside the
 * default namespace.
 */
function rotateCommand(name: string): string {
  const slash = name.indexOf('/');
  const namespace = slash < 0 ? [] : ['--namespace', name.slice(0, slash)];
  return inlineCommand`rollcall ${namespace} access token create ${name.slice(slash + 1)} --replace`;
}
