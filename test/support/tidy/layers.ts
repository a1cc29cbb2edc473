/**
 * The layering rules: which directories and packages each part of src/ may import. Imports go in
 * one direction, and the table's order is also the suggested reading order.
 */
import { posix } from 'node:path';
import { findImports, type Import, stripCommentsAndStrings } from './source.js';

interface Layer {
  /**
   * The directories under src/ that the layer may import, in addition to its own. `dir/*` stands for
   * the files directly in `dir`.
   */
  readonly imports: string;
  /** The directories or files from which the layer may import only types. */
  readonly types?: string;
  /** The packages that the layer may import. "node:" allows all Node.js built-in modules. */
  readonly packages?: string;
}

const GRPC = '@grpc/grpc-js @grpc/proto-loader protobufjs node:';
const WEB = 'hono @hono/node-server node:';
const SUBSYSTEM = `common/model common/admission common/codec server/state server/raft
  common/lib/time server/member/*`;
/** All that code outside `server/member` may know about a member. */
const MEMBER_TYPES = `server/member/member-api.ts server/member/read-query-types.ts
  server/member/connection-limiter.ts server/member/metrics`;
/** Also applies to a protocol adapter that has no entry in the table. */
const ADAPTER: Layer = {
  imports: `common/model common/admission common/codec common/catalog common/gen common/rpc
      common/security common/lib/time common/lib/memory protocols/api common/health/* protocols/*
      protocols/http-common protocols/grpc-common protocols/consul-common`,
  types: MEMBER_TYPES,
  packages: 'node:',
};
const SDK = `common/model common/codec common/catalog common/gen common/rpc common/security
  common/lib common/health/local client/lifecycle`;
const CLI = `${SDK} common/health client common/format common/yaml cli protocols/*
  server/member/diagnostics`;

/** The layers by their directory under src/. The longest matching directory applies. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  'common/lib': { imports: '' },
  'common/lib/time': { imports: '' },
  'common/lib/async': { imports: '', packages: 'node:' },
  'common/lib/fs': { imports: '', packages: 'node:' },
  'common/lib/memory': { imports: 'common/model', packages: 'node:' },
  'common/model': { imports: '' },
  'common/admission': { imports: 'common/model' },
  'common/codec': { imports: 'common/model common/admission' },
  'common/catalog': { imports: 'common/model common/codec' },
  'server/state': { imports: 'common/model common/admission common/codec common/catalog' },
  'server/raft': { imports: 'common/model common/codec' },
  'server/storage': { imports: 'common/model common/codec common/lib', packages: 'level node:' },
  'server/backup': {
    imports: 'common/model common/codec server/state common/lib/fs',
    packages: 'node:',
  },
  'common/gen': { imports: '' },
  'common/yaml': { imports: '', packages: 'valibot yaml' },
  'common/rpc': { imports: 'common/model common/codec common/gen', packages: GRPC },
  'common/security': {
    imports: 'common/model common/admission common/codec common/lib/memory',
    packages: 'jose openid-client node:',
  },
  'server/transport': {
    imports: 'common/model common/codec common/gen common/rpc common/security common/lib/time',
    packages: GRPC,
  },
  'common/health': { imports: 'common/model common/lib/time' },
  'common/health/probes': {
    imports: 'common/model common/rpc common/security common/health/*',
    packages: GRPC,
  },
  'common/health/local': {
    imports: 'common/model common/codec common/lib common/health',
    packages: 'node:',
  },
  'client/lifecycle': {
    imports: 'common/model common/lib/time common/lib/runtime.ts',
    packages: 'node:',
  },
  'common/format': { imports: 'common/model common/catalog', types: 'common/rpc' },
  'protocols/api': {
    imports: `common/model common/admission common/codec common/catalog common/gen common/rpc
      common/format common/security common/lib/time common/lib/memory`,
    types: MEMBER_TYPES,
    packages: 'node:',
  },
  'server/member/disk': { imports: `${SUBSYSTEM} server/storage`, packages: 'node:' },
  'server/member/watches': { imports: SUBSYSTEM },
  'server/member/clients': {
    imports: `${SUBSYSTEM} common/catalog common/format server/member/watches`,
  },
  'server/member/events': { imports: `${SUBSYSTEM} common/catalog` },
  'server/member/writes': { imports: `${SUBSYSTEM} server/member/clients` },
  'server/member/membership': { imports: `${SUBSYSTEM} server/member/writes` },
  'server/member/leader': {
    imports: `${SUBSYSTEM} common/catalog server/member/clients server/member/writes`,
  },
  'server/member/rollouts': {
    imports: `${SUBSYSTEM} common/catalog server/member/clients server/member/leader`,
  },
  'server/member/integrity': {
    imports: `${SUBSYSTEM} server/storage server/member/clients server/member/writes`,
  },
  'server/member/replica': {
    imports: `${SUBSYSTEM} server/storage server/transport server/member/watches
      server/member/clients server/member/writes server/member/events`,
  },
  'server/member/disaster-recovery': {
    imports: `${SUBSYSTEM} server/storage server/backup server/transport common/security
      common/lib/fs server/member/replica`,
    packages: 'node:',
  },
  'server/member/diagnostics': {
    imports: `common/model server/state server/storage common/lib/time common/lib/memory
      server/member/* server/member/disk server/member/metrics`,
    packages: 'node:',
  },
  'server/member/probes': {
    imports: 'common/model common/admission protocols/api common/health',
    types: MEMBER_TYPES,
    packages: 'node:',
  },
  'server/member': {
    types: 'common/catalog',
    imports: `${SUBSYSTEM} common/lib server/storage common/gen common/rpc common/security
      server/transport protocols/api`,
    packages: 'prom-client node:',
  },
  protocols: {
    ...ADAPTER,
    imports: 'common/model common/admission common/rpc common/security common/lib/time',
    types: `${MEMBER_TYPES} protocols/api`,
  },
  'protocols/grpc-common': { ...ADAPTER, packages: GRPC },
  'protocols/http-common': { ...ADAPTER, packages: WEB },
  'protocols/consul-common': {
    imports: 'common/model common/codec common/catalog common/lib/time protocols/api',
    packages: 'valibot',
  },
  'protocols/grpc': { ...ADAPTER, packages: `${GRPC} grpc-health-check` },
  'protocols/http': { ...ADAPTER, imports: `${ADAPTER.imports} common/format`, packages: WEB },
  'protocols/consul': {
    ...ADAPTER,
    imports: `${ADAPTER.imports} common/format`,
    packages: 'valibot node:',
  },
  'protocols/eureka': { ...ADAPTER, packages: 'saxes valibot node:' },
  'protocols/zookeeper/jute': { imports: 'common/model common/codec' },
  'protocols/dns/wire': { imports: 'common/model' },
  ui: {
    imports: 'common/model common/codec common/catalog common/format',
    packages: 'preact @preact/signals diff jsonc-parser uplot',
  },
  client: { imports: SDK, packages: GRPC },
  'client/balancers': { imports: 'common/model common/catalog', types: 'client/api' },
  'client/health': { imports: 'common/model common/catalog client/balancers', types: 'client/api' },
  'server/regions': {
    imports: 'common/model common/codec common/catalog protocols/api client',
    packages: 'node:',
  },
  'client/integrations/grpc': {
    imports: `common/model common/catalog common/rpc common/lib/time client/lifecycle
      client/integrations/shared`,
    types: 'client',
    packages: GRPC,
  },
  'client/integrations/http': {
    imports: `common/model common/catalog common/lib/time common/lib/async common/lib/runtime.ts
      client/integrations/shared`,
    types: 'client',
    packages: 'undici node:',
  },
  'client/integrations/shared': {
    imports: 'common/model common/catalog common/lib/time common/lib/async',
    types: 'client',
    packages: 'node:',
  },
  'client/integrations/metrics': {
    imports: 'common/model',
    types: 'client',
    packages: 'prom-client',
  },
  'client/integrations/opentelemetry': {
    imports: 'common/model',
    types: 'client',
    packages: '@opentelemetry/api',
  },
  'client/integrations/nestjs': {
    imports: 'common/model client client/lifecycle client/integrations/grpc',
    packages: '@nestjs/common @nestjs/core node:',
  },
  'agent/catalog': {
    imports: `common/model common/admission common/codec common/catalog common/lib/fs
      common/lib/memory common/lib/time protocols/api client/discovery agent/*`,
    types: 'client',
    packages: 'prom-client valibot node:',
  },
  'agent/registry': {
    imports: `common/model common/admission common/codec common/catalog common/lib common/health
      client/core client/discovery client/registration protocols/consul-common agent/*`,
    types: 'protocols/api client',
    packages: 'prom-client node:',
  },
  'agent/config': {
    imports: `common/model common/codec common/catalog common/rpc common/health protocols/consul
      common/lib/fs common/yaml agent/*`,
    types: 'agent/registry',
    packages: 'valibot node:',
  },
  'agent/containers': {
    imports: 'common/model common/rpc common/health agent/config',
    types: 'agent/registry agent/*',
    packages: 'valibot node:',
  },
  'agent/proxy': {
    imports: `common/model common/admission common/health/* common/codec common/catalog
      common/rpc common/security common/lib/memory common/lib/time client/discovery
      client/integrations/shared client/integrations/http agent/*`,
    types: 'client',
    packages: 'prom-client node:',
  },
  'agent/apis': {
    imports: `common/model common/admission common/codec common/catalog common/gen common/rpc
      common/lib/fs common/lib/memory protocols/api server/member/* protocols client/registration
      agent/catalog agent/*`,
    types: 'client agent',
    packages: 'hono prom-client valibot node:',
  },
  agent: {
    imports: `common/model common/admission common/codec common/rpc common/lib/memory
      common/lib/time client`,
    types: 'protocols/api protocols/consul',
    packages: 'prom-client node:',
  },
  testing: {
    imports: `common/model common/codec common/gen common/lib/time server/storage server/transport
      protocols/api server/member protocols client`,
    packages: 'node:',
  },
  cli: { imports: CLI, packages: 'commander cross-spawn diff mustache yaml node:' },
  'cli/import': { imports: `${CLI} protocols/zookeeper/jute`, packages: 'commander valibot node:' },
  'cli/commands/agent': { imports: `${CLI} server/storage agent`, packages: 'commander node:' },
  'cli/commands/apply': {
    imports: `${CLI} server/state`,
    packages: '@valibot/to-json-schema diff valibot yaml node:',
  },
  'cli/commands/backup': { imports: `${CLI} server/backup`, packages: `commander ${GRPC}` },
  'cli/commands/cert': {
    imports: CLI,
    packages: '@peculiar/x509 commander reflect-metadata node:',
  },
  'cli/commands/mirror': {
    imports: `${CLI} protocols/zookeeper/jute protocols/consul-common protocols/consul`,
    packages: 'commander node:',
  },
  'cli/member': {
    imports: `${CLI} server/backup protocols server/member server/regions`,
    types: 'protocols/api',
    packages: 'commander pino valibot node:',
  },
};

/**
 * Code that must not use async code, timers, the clock, randomness or `process`. The deterministic
 * simulator and the fuzzer depend on this.
 */
const PURE = `common/model common/admission common/codec server/state common/catalog server/raft
  client/balancers client/health common/security/tls/uri-identity.ts
  common/security/tls/error-messages.ts common/health/allowlist.ts common/health/check-output.ts
  common/health/probe-target.ts common/health/probe-ttl.ts protocols/zookeeper/jute
  protocols/zookeeper/four-letter/stats.ts protocols/zookeeper/four-letter/commands.ts
  protocols/dns/wire protocols/dns/name-parser.ts protocols/dns/instance-selection.ts
  protocols/dns/zone-names.ts`;
const IMPURE_IN_LIB =
  'common/lib/fs common/lib/memory common/lib/time common/lib/system-random.ts common/lib/runtime.ts';

const toList = (names = ''): string[] => names.split(/\s+/).filter((name) => name !== '');

/** Returns whether the path is one of the files, or in one of the directories. */
function isIn(path: string, names: string | undefined): boolean {
  return toList(names).some((name) =>
    name.endsWith('/*')
      ? posix.dirname(path) === name.slice(0, -'/*'.length)
      : path === name || path.startsWith(`${name}/`),
  );
}

const isPureLib = (path: string): boolean => isIn(path, 'common/lib') && !isIn(path, IMPURE_IN_LIB);

/** Returns the directory of a file's layer. `path` is relative to src/. */
function findLayerDirectory(path: string): string | undefined {
  const directories = Object.keys(LAYERS).filter((name) => path.startsWith(`${name}/`));
  const [longest] = directories.sort((a, b) => b.length - a.length);
  return longest === 'protocols' ? (/^protocols\/[^/]+(?=\/)/.exec(path)?.[0] ?? longest) : longest;
}

export function checkImports(path: string, source: string): string[] {
  const directory = findLayerDirectory(path);
  if (directory === undefined) return [`src/${path}: belongs to no layer of the import table`];
  return findImports(source)
    .filter((importEntry) => !isAllowed(directory, path, importEntry))
    .map(({ specifier }) => `src/${path}: ${directory} may not import ${specifier}`);
}

function isAllowed(directory: string, path: string, { specifier, typeOnly }: Import): boolean {
  const { imports, types, packages } = LAYERS[directory] ?? ADAPTER;
  if (!specifier.startsWith('.')) return toList(packages).some(matchesPackage(specifier));
  const target = posix.join(posix.dirname(path), specifier).replace(/\.js$/, '.ts');
  const [group = ''] = path.split('/');
  if (isIn(group, 'common client ui') && !new RegExp(`^(common|${group})/`).test(target))
    return false;
  // Every layer may use the pure part of common/lib; the rest needs an entry in the table.
  if (isPureLib(target)) return true;
  if (directory === 'common/lib') return false;
  return isIn(target, `${directory} ${imports}`) || (typeOnly && isIn(target, types));
}

function matchesPackage(specifier: string): (name: string) => boolean {
  return (name) =>
    name.endsWith(':')
      ? specifier.startsWith(name)
      : specifier === name || specifier.startsWith(`${name}/`);
}

const IMPURE_PATTERNS: readonly (readonly [RegExp, string])[] = [
  [/\basync\b|\bawait\b|\bPromise\s*[.(]/, 'async'],
  [/\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b/, 'timers'],
  [/\bDate\b|\bperformance\b/, 'the clock'],
  [/\bMath\.random\b|\bcrypto\b/, 'randomness'],
  [/\bprocess\b/, 'process'],
  [/\blocaleCompare\b|\bIntl\b/, 'the locale'],
];

export function checkPurity(path: string, source: string): string[] {
  if (!isIn(path, PURE) && !isPureLib(path)) return [];
  return stripCommentsAndStrings(source)
    .split('\n')
    .flatMap((line, i) =>
      IMPURE_PATTERNS.filter(([pattern]) => pattern.test(line)).map(
        ([, feature]) => `src/${path}:${i + 1}: a pure layer may not use ${feature}`,
      ),
    );
}

const MODULE_STATE =
  /^(export )?(let |const [a-z]\w*.* = (new (Weak)?(Map|Set)\b|memoize|\[\]|\{\}))/;

/** Reports module-level variables in the state machine, whose indexes belong in `TreeState`. */
export function checkModuleState(path: string, source: string): string[] {
  const lines = isIn(path, 'server/state') ? source.split('\n') : [];
  return lines.flatMap((line, i) =>
    MODULE_STATE.test(line) ? `src/${path}:${i + 1}: module-level mutable state` : [],
  );
}

const SYSTEM_CLOCK = /\b(systemTime|ownTimers|performance|hrtime)\b|\bDate\.now\b|\bnew Date\(\)/;

/**
 * Reports uses of the system clock in protocol adapters, which must take the clock from their
 * `ProtocolContext` so that tests can control it.
 */
export function checkClockUsage(path: string, source: string): string[] {
  if (!path.startsWith('protocols/')) return [];
  return stripCommentsAndStrings(source)
    .split('\n')
    .flatMap((line, i) =>
      SYSTEM_CLOCK.test(line)
        ? `src/${path}:${i + 1}: an adapter may not use the system clock`
        : [],
    );
}

/**
 * Files that may compare an instance state with UP: the routing rule itself, and code that only
 * reports a state.
 */
const MAY_COMPARE_UP = [
  'common/model/instance.ts',
  'common/catalog/routing.ts',
  'common/model/instance-status.ts',
  'common/codec/instance.ts',
  'client/registration/desired-state.ts',
  'client/registration/registration-manager.ts',
  'common/health/local/check-monitor.ts',
  'client/registration/periodic-checks.ts',
  'cli/commands/mirror/kubernetes-source.ts',
  'cli/instance-event-format.ts',
  'protocols/eureka/status.ts',
];

/**
 * Reports ad hoc comparisons with UP, which would overlook suspects, weights and traffic splits.
 */
export function checkStateComparisons(path: string, source: string): string[] {
  if (MAY_COMPARE_UP.includes(path) || !/[=!]== 'UP'/.test(source)) return [];
  return [`src/${path}: compares a state with UP; use isHealthy or catalog/routing.ts`];
}
