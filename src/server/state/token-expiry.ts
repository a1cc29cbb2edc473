/**
 * Decides which tokens are reported as expiring. The status output, `rollcall doctor`, the web UI
 * and the metric all use this list. The rules are in docs/reference/access-control.md.
 */
import {
  EXPIRY_WARNING_MS,
  type ExpiringToken,
  type TokenRule,
} from '../../common/model/access.js';
import { OUTLASTS_EXPIRY_VERSION } from '../../common/model/access-versions.js';
import type { InstanceExtension } from '../../common/model/instance-extension.js';
import { toNamespaceName } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { TreeState } from './state-tables.js';

const DAY_MS = 86_400_000;
/** Tokens with at most this TTL are usually created for a single job and are meant to expire. */
const SHORT_TTL_MS_MAX = DAY_MS;
/**
 * How long an expired token is still reported, because it explains why its clients are rejected.
 */
const EXPIRED_REPORT_MS = DAY_MS;

/** The tokens of all namespaces that need a warning at wall time `now`, earliest expiry first. */
export function findExpiringTokens(
  { rbac, sessions, extensions, version }: TreeState,
  now: number,
): ExpiringToken[] {
  const needsToken = ({ definitions }: InstanceExtension): boolean =>
    version.current < OUTLASTS_EXPIRY_VERSION ||
    [...definitions.values()].some(({ probe, ttlMs }) => probe === undefined && ttlMs > 0);
  // Collect the identities of sessions and managed instances lazily. The scan is needed only if a
  // short-lived token is about to expire.
  let identitiesInUse: ReadonlySet<string> | undefined;
  const isInUse = (identity: string): boolean => {
    identitiesInUse ??= new Set([
      ...[...sessions.values()].flatMap(({ identities }) => identities),
      ...[...extensions.records()].flatMap(({ row: { extension } }) =>
        needsToken(extension) ? (extension.owner?.identities ?? []) : [],
      ),
    ]);
    return identitiesInUse.has(identity);
  };
  const expiringTokens: ExpiringToken[] = [];
  for (const { root, name, rule } of rbac.tokensWithExpiry) {
    if (!isDue(rule, now)) continue;
    const identity = root === ROOT ? `token:${name}` : `token:${toNamespaceName(root)}/${name}`;
    if (isShortLived(rule) && (rule.expiresAt <= now || !isInUse(identity))) continue;
    expiringTokens.push({ root, identity, expiresAt: rule.expiresAt });
  }
  return expiringTokens.sort((a, b) => a.expiresAt - b.expiresAt);
}

/**
 * Returns whether a token is close enough to its expiry, or expired recently enough, to warrant a
 * warning. There is no warning in the first half of its TTL, so a token that is rotated on time
 * never causes one.
 */
function isDue({ expiresAt, ttlMs = Number.POSITIVE_INFINITY }: TokenRule, now: number): boolean {
  const remainingMs = expiresAt - now;
  return remainingMs <= Math.min(EXPIRY_WARNING_MS, ttlMs / 2) && remainingMs > -EXPIRED_REPORT_MS;
}

function isShortLived({ ttlMs }: TokenRule): boolean {
  return ttlMs !== undefined && ttlMs <= SHORT_TTL_MS_MAX;
}
