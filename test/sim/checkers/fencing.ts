/**
 * Checks mutual exclusion and fencing tokens (guarantee L1, L2, I19) as applications see them. A
 * client holds a resource from the grant until it releases it or is notified that it was lost.
 * Tokens increase with every grant, and a fenced register never rejects the current holder.
 */
import { getClientDeathTimes } from './deadlines.js';
import type { Checker, GrantRecord, History, Violation } from './history.js';

const MUTUAL_EXCLUSION_RULE = 'I19 one holder';
const TOKEN_ORDER_RULE = 'I19 tokens';
const FENCED_REGISTER_RULE = 'I19 register';

export const fencing: Checker = (history) => {
  const byResource = new Map<string, GrantRecord[]>();
  for (const grant of history.grants) {
    const grants = byResource.get(grant.resource);
    if (grants === undefined) byResource.set(grant.resource, [grant]);
    else grants.push(grant);
  }
  const getHoldEndMs = createHoldEndLookup(history);
  return [...byResource.values()].flatMap((grants) => {
    grants.sort((a, b) => a.grantedMs - b.grantedMs || compareTokens(a.token, b.token));
    return [
      ...checkMutualExclusion(grants, getHoldEndMs),
      ...checkFencedRegister(grants, getHoldEndMs),
    ];
  });
};

type GetHoldEnd = (grant: GrantRecord) => number;

/**
 * Returns a function that gives the time at which a grant ended: by release, by loss, or by the
 * death of its client.
 */
function createHoldEndLookup(history: History): GetHoldEnd {
  const deaths = getClientDeathTimes(history);
  return ({ client, releasedMs, lostMs }) =>
    Math.min(releasedMs ?? Infinity, lostMs ?? Infinity, deaths.get(client) ?? Infinity);
}

function checkMutualExclusion(
  grants: readonly GrantRecord[],
  getHoldEndMs: GetHoldEnd,
): Violation[] {
  const violations: Violation[] = [];
  let longestHeld: GrantRecord | undefined;
  let newest: GrantRecord | undefined;
  for (const grant of grants) {
    if (longestHeld !== undefined && getHoldEndMs(longestHeld) > grant.grantedMs)
      violations.push({
        rule: MUTUAL_EXCLUSION_RULE,
        text: `${describeGrant(longestHeld)} and ${describeGrant(grant)} were held at the same time`,
      });
    if (newest !== undefined && compareTokens(grant.token, newest.token) <= 0)
      violations.push({
        rule: TOKEN_ORDER_RULE,
        text: `token did not increase: ${describeGrant(newest)}, then ${describeGrant(grant)}`,
      });
    else newest = grant;
    if (longestHeld === undefined || getHoldEndMs(grant) > getHoldEndMs(longestHeld))
      longestHeld = grant;
  }
  return violations;
}

/**
 * Checks the fenced register, which has seen the tokens of all earlier users and must reject
 * exactly the older ones.
 */
function checkFencedRegister(
  grants: readonly GrantRecord[],
  getHoldEndMs: GetHoldEnd,
): Violation[] {
  const uses = grants.flatMap((grant) => grant.uses.map((use) => ({ grant, ...use })));
  uses.sort((a, b) => a.atMs - b.atMs);
  const violations: Violation[] = [];
  let newest: GrantRecord | undefined;
  for (const { grant, atMs, accepted } of uses) {
    const isStaleToken = newest !== undefined && compareTokens(grant.token, newest.token) < 0;
    if (accepted && isStaleToken)
      violations.push({
        rule: FENCED_REGISTER_RULE,
        text: `${describeGrant(grant)} was accepted after ${describeGrant(newest!)}`,
      });
    if (!accepted && atMs < getHoldEndMs(grant))
      violations.push({
        rule: FENCED_REGISTER_RULE,
        text: `${describeGrant(grant)} was rejected while it was held`,
      });
    if (accepted && !isStaleToken) newest = grant;
  }
  return violations;
}

function compareTokens(a: readonly number[], b: readonly number[]): number {
  for (let i = 0; i < Math.max(a.length, b.length); i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

function describeGrant({ client, resource, token }: GrantRecord): string {
  return `${resource} by ${client} with ${token.join('.')}`;
}
