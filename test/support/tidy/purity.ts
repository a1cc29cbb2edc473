/** The rules that keep code deterministic, on which the simulator and the fuzzer depend. */
import { type Ban, findInCode, findInLines } from './source.js';

const PURE = `common/lib common/model common/admission common/codec common/catalog server/state
  server/raft client/balancers client/health common/security/tls/uri-identity.ts
  common/security/tls/error-messages.ts common/health/allowlist.ts common/health/check-output.ts
  common/health/probe-target.ts common/health/probe-ttl.ts protocols/zookeeper/jute
  protocols/zookeeper/four-letter/stats.ts protocols/zookeeper/four-letter/commands.ts
  protocols/dns/wire protocols/dns/name-parser.ts protocols/dns/instance-selection.ts
  protocols/dns/zone-names.ts protocols/consul-common/metadata.ts protocols/consul-common/nodes.ts
  protocols/api/groups/rules`;
const IMPURE_IN_LIB = `common/lib/async common/lib/fs common/lib/memory common/lib/time
  common/lib/system-random.ts common/lib/runtime.ts`;

/** Returns whether the path is one of the space-separated files, or in one of the directories. */
export function isIn(path: string, names: string, root = 'src/'): boolean {
  return names.split(/\s+/).some((name) => `${path}/`.startsWith(`${root}${name}/`));
}

export const isPure = (path: string): boolean => isIn(path, PURE) && !isIn(path, IMPURE_IN_LIB);

const IMPURE: readonly Ban[] = [
  [/\basync\b|\bawait\b|\bPromise\s*[.(]/, 'pure code is synchronous'],
  [/\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b/, 'pure code has no timers'],
  [/\bDate\b|\bperformance\b/, 'pure code reads no clock'],
  [/\bMath\.random\b|\bcrypto\b/, 'pure code draws no random numbers'],
  [/\bprocess\b|\blocaleCompare\b|\bIntl\b/, 'pure code does not depend on the process or locale'],
];
const MODULE_STATE: Ban = [
  /^(export )?(let |const [a-z]\w*.* = (new (Weak)?(Map|Set)\b|memoize|\[\]|\{\}))/,
  "keep the state machine's indexes in TreeState",
];
const SYSTEM_CLOCK: Ban = [
  /\b(systemTime|ownTimers|performance|hrtime)\b|\bDate\.now\b|\bnew Date\(\)/,
  "use the clock of the adapter's ProtocolContext, which tests control",
];

export function checkPurity(path: string, source: string): string[] {
  return [
    ...(isPure(path) ? findInCode(path, source, IMPURE) : []),
    ...(isIn(path, 'server/state') ? findInLines(path, source.split('\n'), [MODULE_STATE]) : []),
    ...(isIn(path, 'protocols') ? findInCode(path, source, [SYSTEM_CLOCK]) : []),
  ];
}
