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
const SUBSYSTEM = 'model admission codec state raft lib/time member/*';
/** All that code outside `member` may know about a member. */
const MEMBER_TYPES =
  'member/member-api.ts member/read-query-types.ts member/connection-limiter.ts member/metrics';
/** Also applies to a protocol adapter that has no entry in the table. */
const ADAPTER: Layer = {
  imports: `model admission codec catalog gen rpc security lib/time lib/memory api health/* protocols/*
    protocols/http-common protocols/grpc-common protocols/consul-common`,
  types: MEMBER_TYPES,
  packages: 'node:',
};
const SDK = 'model codec catalog gen rpc security lib health/local lifecycle';
const CLI = `${SDK} health client format cli protocols/* member/diagnostics`;

/** The layers by directory, as `withoutGroup` names it. The longest matching directory applies. */
export const LAYERS: Readonly<Record<string, Layer>> = {
  lib: { imports: '' },
  'lib/time': { imports: '' },
  'lib/fs': { imports: '', packages: 'node:' },
  'lib/memory': { imports: 'model', packages: 'node:' },
  model: { imports: '' },
  admission: { imports: 'model' },
  codec: { imports: 'model admission' },
  catalog: { imports: 'model codec' },
  state: { imports: 'model admission codec catalog' },
  raft: { imports: 'model codec' },
  storage: { imports: 'model codec lib', packages: 'level node:' },
  backup: { imports: 'model codec state lib/fs', packages: 'node:' },
  gen: { imports: '' },
  rpc: { imports: 'model codec gen', packages: GRPC },
  security: { imports: 'model admission codec lib/memory', packages: 'jose openid-client node:' },
  transport: { imports: 'model codec gen rpc security lib/time', packages: GRPC },
  health: { imports: 'model lib/time' },
  'health/probes': { imports: 'model rpc health/*', packages: GRPC },
  'health/local': { imports: 'model codec lib health', packages: 'node:' },
  lifecycle: { imports: 'model lib/time', packages: 'node:' },
  format: { imports: 'model catalog', types: 'rpc' },
  api: {
    imports: 'model admission codec catalog gen rpc security lib/time lib/memory',
    types: MEMBER_TYPES,
    packages: 'node:',
  },
  'member/disk': { imports: `${SUBSYSTEM} storage`, packages: 'node:' },
  'member/watches': { imports: SUBSYSTEM },
  'member/clients': { imports: `${SUBSYSTEM} catalog format member/watches` },
  'member/events': { imports: `${SUBSYSTEM} catalog` },
  'member/writes': { imports: `${SUBSYSTEM} member/clients` },
  'member/membership': { imports: `${SUBSYSTEM} member/writes` },
  'member/leader': { imports: `${SUBSYSTEM} catalog member/clients member/writes` },
  'member/rollouts': { imports: `${SUBSYSTEM} catalog member/clients member/leader` },
  'member/integrity': { imports: `${SUBSYSTEM} storage member/clients member/writes` },
  'member/replica': {
    imports: `${SUBSYSTEM} storage transport member/watches member/clients member/writes member/events`,
  },
  'member/disaster-recovery': {
    imports: `${SUBSYSTEM} storage backup transport security lib/fs member/replica`,
    packages: 'node:',
  },
  'member/diagnostics': {
    imports: 'model state storage lib/time lib/memory member/* member/disk member/metrics',
    packages: 'node:',
  },
  'member/probes': {
    imports: 'model admission api health',
    types: MEMBER_TYPES,
    packages: 'node:',
  },
  member: {
    types: 'catalog',
    imports: `${SUBSYSTEM} lib storage gen rpc security transport api`,
    packages: 'prom-client node:',
  },
  protocols: {
    ...ADAPTER,
    imports: 'model admission rpc security lib/time',
    types: `${MEMBER_TYPES} api`,
  },
  'protocols/grpc-common': { ...ADAPTER, packages: GRPC },
  'protocols/http-common': { ...ADAPTER, packages: WEB },
  'protocols/consul-common': { imports: 'model codec catalog lib/time api', packages: 'valibot' },
  'protocols/grpc': { ...ADAPTER, packages: `${GRPC} grpc-health-check` },
  'protocols/http': { ...ADAPTER, imports: `${ADAPTER.imports} format`, packages: WEB },
  'protocols/consul': {
    ...ADAPTER,
    imports: `${ADAPTER.imports} format`,
    packages: 'valibot node:',
  },
  'protocols/eureka': { ...ADAPTER, packages: 'saxes valibot node:' },
  'protocols/zookeeper/jute': { imports: 'model codec' },
  'protocols/dns/wire': { imports: 'model' },
  ui: { imports: 'model codec catalog format', packages: 'preact @preact/signals diff uplot' },
  client: { imports: SDK, packages: GRPC },
  'client/balancers': { imports: 'model catalog', types: 'client/api' },
  'client/health': { imports: 'model catalog client/balancers', types: 'client/api' },
  regions: { imports: 'model codec catalog api client', packages: 'node:' },
  'integrations/grpc': {
    imports: 'model catalog rpc lifecycle integrations/shared',
    types: 'client',
    packages: GRPC,
  },
  'integrations/http': {
    imports: 'model catalog lib/time integrations/shared',
    types: 'client',
    packages: 'undici node:',
  },
  'integrations/shared': { imports: 'model catalog lib/time', types: 'client', packages: 'node:' },
  'integrations/metrics': { imports: 'model', types: 'client', packages: 'prom-client' },
  'integrations/opentelemetry': {
    imports: 'model',
    types: 'client',
    packages: '@opentelemetry/api',
  },
  'integrations/nestjs': {
    imports: 'model client lifecycle integrations/grpc',
    packages: '@nestjs/common @nestjs/core node:',
  },
  'agent/catalog': {
    imports:
      'model admission codec catalog lib/fs lib/memory lib/time api client/discovery agent/*',
    types: 'client',
    packages: 'prom-client valibot node:',
  },
  'agent/registry': {
    imports:
      'model admission codec catalog lib health client/core client/discovery client/registration protocols/consul-common agent/*',
    types: 'api client',
    packages: 'prom-client node:',
  },
  'agent/config': {
    imports: 'model codec catalog rpc health protocols/consul agent/*',
    types: 'agent/registry',
    packages: 'valibot yaml node:',
  },
  'agent/containers': {
    imports: 'model rpc health agent/config',
    types: 'agent/registry agent/*',
    packages: 'valibot node:',
  },
  'agent/proxy': {
    imports:
      'model admission health/* codec catalog rpc security lib/memory lib/time client/discovery integrations/shared integrations/http agent/*',
    types: 'client',
    packages: 'prom-client node:',
  },
  'agent/apis': {
    imports:
      'model codec catalog gen rpc lib/fs lib/memory api member/* protocols client/registration agent/catalog agent/*',
    types: 'client agent',
    packages: 'hono prom-client valibot node:',
  },
  agent: {
    imports: 'model admission codec rpc lib/memory lib/time client',
    types: 'api protocols/consul',
    packages: 'prom-client node:',
  },
  testing: {
    imports: 'model gen lib/time storage transport api member protocols client',
    packages: 'node:',
  },
  cli: { imports: CLI, packages: 'commander cross-spawn diff mustache yaml node:' },
  'cli/import': { imports: `${CLI} protocols/zookeeper/jute`, packages: 'commander valibot node:' },
  'cli/commands/agent': { imports: `${CLI} storage agent`, packages: 'commander node:' },
  'cli/commands/apply': {
    imports: `${CLI} state`,
    packages: '@valibot/to-json-schema diff valibot yaml node:',
  },
  'cli/commands/backup': { imports: `${CLI} backup`, packages: `commander ${GRPC}` },
  'cli/commands/cert': {
    imports: CLI,
    packages: '@peculiar/x509 commander reflect-metadata node:',
  },
  'cli/commands/mirror': {
    imports: `${CLI} protocols/zookeeper/jute protocols/consul-common protocols/consul`,
    packages: 'commander node:',
  },
  'cli/member': {
    imports: `${CLI} backup protocols member regions`,
    types: 'api',
    packages: 'commander pino valibot yaml node:',
  },
};

/**
 * Code that must not use async code, timers, the clock, randomness or `process`. The deterministic
 * simulator and the fuzzer depend on this.
 */
const PURE = `model admission codec state catalog raft client/balancers client/health
  security/tls/uri-identity.ts security/tls/error-messages.ts
  health/allowlist.ts health/check-output.ts health/probe-target.ts health/probe-ttl.ts
  protocols/zookeeper/jute protocols/zookeeper/four-letter/stats.ts
  protocols/zookeeper/four-letter/commands.ts protocols/dns/wire protocols/dns/name-parser.ts
  protocols/dns/instance-selection.ts protocols/dns/zone-names.ts`;
const IMPURE_IN_LIB = 'lib/fs lib/memory lib/time lib/system-random.ts';

const toList = (names = ''): string[] => names.split(/\s+/).filter((name) => name !== '');

/** Removes the directory that only groups layers by where they run. `path` is relative to src/. */
export function withoutGroup(path: string): string {
  return path.replace(
    /^(common\/|server\/|protocols\/(?=api\b)|client\/(?=integrations|lifecycle))/,
    '',
  );
}

/** Returns whether the path is one of the files, or in one of the directories. */
function isIn(fullPath: string, names: string | undefined): boolean {
  const path = withoutGroup(fullPath);
  return toList(names).some((name) =>
    name.endsWith('/*')
      ? posix.dirname(path) === name.slice(0, -'/*'.length)
      : path === name || path.startsWith(`${name}/`),
  );
}

const isPureLib = (path: string): boolean => isIn(path, 'lib') && !isIn(path, IMPURE_IN_LIB);

/** Returns the directory of a file's layer. `path` is relative to src/. */
function findLayerDirectory(fullPath: string): string | undefined {
  const path = withoutGroup(fullPath);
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
  // Every layer may use the pure part of lib/; the rest needs an entry in the table.
  if (isPureLib(target)) return true;
  if (directory === 'lib') return false;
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
  const lines = isIn(path, 'state') ? source.split('\n') : [];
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
  'model/instance.ts',
  'catalog/routing.ts',
  'model/instance-status.ts',
  'codec/instance.ts',
  'client/registration/desired-state.ts',
  'client/registration/registration-manager.ts',
  'health/local/check-monitor.ts',
  'client/registration/periodic-checks.ts',
  'cli/commands/mirror/kubernetes-source.ts',
  'cli/instance-event-format.ts',
  'protocols/eureka/status.ts',
];

/**
 * Reports ad hoc comparisons with UP, which would overlook suspects, weights and traffic splits.
 */
export function checkStateComparisons(path: string, source: string): string[] {
  if (MAY_COMPARE_UP.includes(withoutGroup(path)) || !/[=!]== 'UP'/.test(source)) return [];
  return [`src/${path}: compares a state with UP; use isHealthy or catalog/routing.ts`];
}
