/**
 * Checks mutual exclusion and fencing tokens (contract L1, L2, I19) as applications see them. A
 * client holds a resource from the grant until it releases it or is notified that it was lost.
 * Tokens increase with every grant, and a fenced register never rejects the current holder.
 */
import { deathsOf } from './deadlines.js';
import type { Checker, GrantRecord, History, Violation } from './history.js';

const HOLDERS = 'I19 one holder';
const TOKENS = 'I19 tokens';
const REGISTER = 'I19 register';

export const fencing: Checker = (history) => {
  const byResource = new Map<string, GrantRecord[]>();
  for (const grant of history.grants) {
    const grants = byResource.get(grant.resource);
    if (grants === undefined) byResource.set(grant.resource, [grant]);
    else grants.push(grant);
  }
  const untilMs = endsOf(history);
  return [...byResource.values()].flatMap((grants) => {
    grants.sort((a, b) => a.grantedMs - b.grantedMs || compareTokens(a.token, b.token));
    return [...holders(grants, untilMs), ...atRegister(grants, untilMs)];
  });
};

type Until = (grant: GrantRecord) => number;

/**
 * Returns a function that gives the time at which a grant ended: by release, by loss, or by the
 * death of its client.
 */
function endsOf(history: History): Until {
  const deaths = deathsOf(history);
  return ({ client, releasedMs, lostMs }) =>
    Math.min(releasedMs ?? Infinity, lostMs ?? Infinity, deaths.get(client) ?? Infinity);
}

function holders(grants: readonly GrantRecord[], untilMs: Until): Violation[] {
  const found: Violation[] = [];
  let longest: GrantRecord | undefined;
  let newest: GrantRecord | undefined;
  for (const grant of grants) {
    if (longest !== undefined && untilMs(longest) > grant.grantedMs)
      found.push({ rule: HOLDERS, text: `${nameOf(longest)} and ${nameOf(grant)} were held at the same time` });
    if (newest !== undefined && compareTokens(grant.token, newest.token) <= 0)
      found.push({ rule: TOKENS, text: `token did not increase: ${nameOf(newest)}, then ${nameOf(grant)}` });
    else newest = grant;
    if (longest === undefined || untilMs(grant) > untilMs(longest)) longest = grant;
  }
  return found;
}

/**
 * Checks the fenced register, which has seen the tokens of all earlier users and must reject
 * exactly the older ones.
 */
function atRegister(grants: readonly GrantRecord[], untilMs: Until): Violation[] {
  const uses = grants.flatMap((grant) => grant.uses.map((use) => ({ grant, ...use })));
  uses.sort((a, b) => a.atMs - b.atMs);
  const found: Violation[] = [];
  let newest: GrantRecord | undefined;
  for (const { grant, atMs, accepted } of uses) {
    const isOld = newest !== undefined && compareTokens(grant.token, newest.token) < 0;
    if (accepted && isOld)
      found.push({ rule: REGISTER, text: `${nameOf(grant)} was accepted after ${nameOf(newest!)}` });
    if (!accepted && atMs < untilMs(grant))
      found.push({ rule: REGISTER, text: `${nameOf(grant)} was rejected while it was held` });
    if (accepted && !isOld) newest = grant;
  }
  return found;
}

function compareTokens(a: readonly number[], b: readonly number[]): number {
  for (let i = 0; i < Math.max(a.length, b.length); i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

function nameOf({ client, resource, token }: GrantRecord): string {
  return `${resource} by ${client} with ${token.join('.')}`;
}
