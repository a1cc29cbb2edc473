/** Parses the body of `PUT /v1/session/create`. */
import * as v from 'valibot';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import {
  AGENT_CHECK_ID,
  LOCK_DELAY_MS_MAX,
  LOCK_SESSION_CHECKS_MAX,
} from '../../common/model/key-locks.js';
import { DURATION, fields, list, parseBody, STRING, TEXT } from './request-body.js';

/** These bounds are Consul's. */
const TTL_MS_MIN = 10_000;
const TTL_MS_MAX = 24 * 3_600_000;
/** Consul takes a smaller number for seconds, and any other for nanoseconds. */
const LOCK_DELAY_NANOSECONDS_MIN = 1_000;
/** Go's client omits a lock-delay of 0, so programs send this one to mean none. */
const NO_LOCK_DELAY_MS = 1;

const LOCK_DELAY = v.pipe(
  v.unknown(),
  v.transform(
    (value) =>
      (typeof value === 'number' && value < LOCK_DELAY_NANOSECONDS_MIN
        ? `${value}s`
        : value) as string,
  ),
  DURATION,
);

const SESSION = fields({
  Name: TEXT,
  Node: TEXT,
  Namespace: TEXT,
  TTL: TEXT,
  Behavior: TEXT,
  LockDelay: v.optional(LOCK_DELAY, '15s'),
  Checks: v.optional(v.array(STRING, 'must be an array')),
  NodeChecks: v.optional(v.array(STRING, 'must be an array')),
  ServiceChecks: list(fields({ ID: TEXT, Namespace: TEXT })),
});

/** Consul responds to these errors with 500, and Patroni recognizes their text. */
export function createSessionError(text: string): RollcallError {
  return new RollcallError('NO_SESSION', text);
}

function parseTtlMs(text: string): number {
  const ttl = v.safeParse(DURATION, text);
  if (!ttl.success)
    throw createSessionError(`Session TTL '${text}' invalid: use a duration such as "15s"`);
  if (ttl.output === 0 || (ttl.output >= TTL_MS_MIN && ttl.output <= TTL_MS_MAX)) return ttl.output;
  throw createSessionError(
    `Invalid Session TTL '${ttl.output * 1e6}', must be between [10s=24h0m0s]`,
  );
}

export function parseSession(text: string) {
  const body = parseBody(SESSION, text || '{}');
  const { Name, TTL, LockDelay, Checks = [], ServiceChecks } = body;
  const behavior = body.Behavior || 'release';
  if (behavior !== 'release' && behavior !== 'delete')
    throw createSessionError(`Invalid Behavior setting '${behavior}'`);
  if (LockDelay > LOCK_DELAY_MS_MAX)
    throw invalidArgument(`LockDelay must be at most 60s, got ${LockDelay}ms`);
  const NodeChecks =
    body.NodeChecks ??
    (body.Checks === undefined || Checks.includes(AGENT_CHECK_ID) ? [AGENT_CHECK_ID] : []);
  const checkIds = new Set([...Checks, ...NodeChecks, ...ServiceChecks.map(({ ID }) => ID)]);
  if (checkIds.size > LOCK_SESSION_CHECKS_MAX)
    throw invalidArgument(
      `the session has ${checkIds.size} checks: name at most ${LOCK_SESSION_CHECKS_MAX}`,
    );
  const endsWithAgent = checkIds.delete(AGENT_CHECK_ID);
  const protocolData = JSON.stringify({
    Name,
    LockDelay: LockDelay * 1e6,
    TTL,
    NodeChecks,
    ServiceChecks: ServiceChecks.length > 0 ? ServiceChecks : null,
  });
  // As in Consul, a session lasts twice its TTL. Patroni therefore sends half of its lease.
  const timeoutMs = 2 * parseTtlMs(TTL);
  const lockDelayMs = LockDelay > NO_LOCK_DELAY_MS ? LockDelay : 0;
  const spec = { behavior, endsWithAgent, protocolData, timeoutMs, lockDelayMs } as const;
  return { body, checkIds: [...checkIds], spec };
}
