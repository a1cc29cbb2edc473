/**
 * The layering rules: which directories and packages each part of src/ may import. Imports go in
 * one direction, and the table's order is also the suggested reading order.
 */
import { posix } from 'node:path';
import { findImports, type Import, stripCommentsAndStrings } from './source.js';

interface Layer {
  /** Directory or file under src/. The longest matching entry applies. */
  readonly folder: string;
  /** Directories or files under src/ that the layer may import, in addition to its own. */
  readonly imports: readonly string[];
  /** Directories or files from which the layer may import only types. */
  readonly types?: readonly string[];
  /** Packages that the layer may import. "node:" allows all Node.js built-in modules. */
  readonly packages?: readonly string[];
  /**
   * If true, the layer must not use async code, timers, the clock, randomness or `process`. The
   * deterministic simulator depends on this.
   */
  readonly isPure?: boolean;
}

const GRPC_PACKAGES = ['@grpc/grpc-js', '@grpc/proto-loader', 'protobufjs'];
const SERVER_PARTS = [
  'model',
  'admission',
  'codec',
  'state',
  'raft',
  'lib/time',
  'storage',
  'transport',
  'rpc',
  'gen',
  'security',
];
/** Server files that all server subsystems share. They must not import any subsystem. */
const SERVER_BASE = [
  'server/limits.ts',
  'server/member-api.ts',
  'server/read-query-types.ts',
  'server/tuning-parameters.ts',
  'server/connection-limiter.ts',
  'server/peers.ts',
];
const SUBSYSTEM_IMPORTS = [
  'model',
  'admission',
  'codec',
  'state',
  'raft',
  'lib/time/timeout.ts',
  ...SERVER_BASE,
];
const SERVICE_INTERFACES = [
  'server/member-api.ts',
  'server/read-query-types.ts',
  'server/connection-limiter.ts',
  'api/protocol-adapter.ts',
  'server/metrics/metrics.ts',
];
/** The pure files of `health`, with which a protocol adapter validates and defines checks. */
const HEALTH_RULES = [
  'health/allowlist.ts',
  'health/check-output.ts',
  'health/probe-target.ts',
  'health/probe-ttl.ts',
];
/**
 * Default import rules for every protocol adapter directory, whether or not it has its own entry in
 * the table.
 */
const ADAPTER_RULES = {
  imports: [
    'api',
    'model',
    'admission',
    'codec',
    'catalog',
    'rpc',
    'gen',
    'lib/time',
    ...HEALTH_RULES,
    'protocols/client-listener.ts',
    'protocols/tls-mux.ts',
    'protocols/request-scheduler.ts',
    'protocols/environment.ts',
    'protocols/slow-clients.ts',
    'protocols/http-common',
    'protocols/grpc-common',
    'security/auth/token-authenticator.ts',
    'security/auth/failure-backoff.ts',
    'security/rejection-log-throttle.ts',
  ],
  types: SERVICE_INTERFACES,
};
const FOUR_LETTER = 'protocols/zookeeper/four-letter';
const WEB_PACKAGES = ['hono', '@hono/node-server', 'node:'];
const CLIENT_IMPORTS = [
  'lib/system-random.ts',
  'model',
  'codec',
  'catalog',
  'rpc',
  'gen',
  'lib/time',
  'health/local',
  'lifecycle',
  'lib/fs',
  'security',
];
const CLI_IMPORTS = [
  ...CLIENT_IMPORTS,
  'client',
  'format',
  'health/probe-target.ts',
  'health/probes',
];

export const LAYERS: readonly Layer[] = [
  { folder: 'lib', imports: [], isPure: true },
  { folder: 'lib/time', imports: [] },
  { folder: 'lib/system-random.ts', imports: [] },
  { folder: 'lib/fs', imports: [], packages: ['node:'] },
  { folder: 'model', imports: [], isPure: true },
  { folder: 'admission', imports: ['model'], isPure: true },
  { folder: 'codec', imports: ['model', 'admission'], isPure: true },
  { folder: 'state', imports: ['model', 'admission', 'codec'], isPure: true },
  { folder: 'catalog', imports: ['model', 'codec'], isPure: true },
  { folder: 'raft', imports: ['model', 'codec'], isPure: true },
  {
    folder: 'storage',
    imports: ['model', 'codec', 'lib/fs', 'lib/time'],
    packages: ['level', 'node:'],
  },
  {
    folder: 'backup',
    imports: ['model', 'codec', 'lib/fs', 'state/stored-digest.ts'],
    packages: ['node:'],
  },
  { folder: 'gen', imports: [] },
  { folder: 'rpc', imports: ['model', 'codec', 'gen'], packages: [...GRPC_PACKAGES, 'node:'] },
  { folder: 'security', imports: ['model', 'admission', 'codec'], packages: ['node:'] },
  {
    folder: 'security/auth/jwt-authenticator.ts',
    imports: ['model', 'codec', 'security/limits.ts'],
    packages: ['jose', 'node:'],
  },
  { folder: 'security/tls/uri-identity.ts', imports: ['model'], isPure: true },
  { folder: 'security/tls/error-messages.ts', imports: ['model'], isPure: true },
  {
    folder: 'transport',
    imports: ['model', 'lib/time', 'codec', 'rpc', 'gen', 'security'],
    packages: [...GRPC_PACKAGES, 'node:'],
  },
  ...SERVER_BASE.map((folder) => ({ folder, imports: SUBSYSTEM_IMPORTS })),
  { folder: 'server/disk', imports: [...SUBSYSTEM_IMPORTS, 'storage'], packages: ['node:'] },
  { folder: 'server/watches', imports: SUBSYSTEM_IMPORTS },
  { folder: 'server/clients', imports: [...SUBSYSTEM_IMPORTS, 'server/watches', 'catalog'] },
  { folder: 'server/events', imports: [...SUBSYSTEM_IMPORTS, 'catalog'] },
  {
    folder: 'server/diagnostics',
    imports: [
      'model',
      'state',
      'storage/file-disk.ts',
      'server/member-api.ts',
      'server/limits.ts',
      'server/disk',
      'server/metrics',
    ],
    packages: ['node:'],
  },
  { folder: 'server/writes', imports: [...SUBSYSTEM_IMPORTS, 'server/clients'] },
  { folder: 'server/membership', imports: [...SUBSYSTEM_IMPORTS, 'server/writes'] },
  {
    folder: 'server/leader',
    imports: [...SUBSYSTEM_IMPORTS, 'catalog', 'server/clients', 'server/writes'],
  },
  {
    folder: 'server/replica',
    imports: [
      ...SUBSYSTEM_IMPORTS,
      'storage',
      'transport',
      'server/watches',
      'server/clients',
      'server/writes',
      'server/events',
    ],
  },
  {
    folder: 'server/disaster-recovery',
    imports: [
      ...SUBSYSTEM_IMPORTS,
      'storage',
      'backup',
      'transport',
      'security',
      'lib/fs',
      'server/replica',
      'server/data-dir.ts',
    ],
    packages: ['node:'],
  },
  {
    folder: 'server/integrity',
    imports: [...SUBSYSTEM_IMPORTS, 'storage', 'server/clients', 'server/writes'],
  },
  {
    folder: 'server',
    imports: [...SERVER_PARTS, 'lib/fs'],
    packages: ['prom-client', 'node:'],
  },
  ...HEALTH_RULES.map((folder) => ({ folder, imports: ['model'], isPure: true })),
  { folder: 'health', imports: ['model', 'lib/time'] },
  {
    folder: 'health/probes',
    imports: ['model', 'health', 'rpc/dedicated-channel.ts', 'rpc/health-service.ts'],
    packages: ['@grpc/grpc-js', 'node:'],
  },
  {
    folder: 'health/local',
    imports: ['model', 'codec', 'lib/time', 'lib/system-random.ts', 'health'],
    packages: ['node:'],
  },
  { folder: 'lifecycle', imports: ['model', 'lib/time'], packages: ['node:'] },
  {
    folder: 'api',
    imports: [
      'admission',
      'model',
      'codec',
      'catalog',
      'gen',
      'rpc/proto-conversions.ts',
      'rpc/service-definitions.ts',
      'rpc/error-conversion.ts',
      'rpc/message-types.ts',
      'security',
    ],
    types: SERVICE_INTERFACES,
    packages: ['node:'],
  },
  {
    folder: 'server/main.ts',
    imports: [...SERVER_PARTS, 'lib/fs', 'server', 'api'],
    packages: ['node:'],
  },
  {
    folder: 'health/member',
    imports: ['model', 'admission', 'codec', 'api', 'health'],
    types: SERVICE_INTERFACES,
    packages: ['node:'],
  },
  {
    folder: 'protocols',
    imports: ['model', 'admission', 'lib/time', 'rpc/tcp-listener.ts', 'security'],
    types: SERVICE_INTERFACES,
    packages: ['node:'],
  },
  {
    folder: 'protocols/grpc',
    ...ADAPTER_RULES,
    packages: [...GRPC_PACKAGES, 'grpc-health-check', 'node:'],
  },
  {
    folder: 'protocols/http',
    ...ADAPTER_RULES,
    imports: [...ADAPTER_RULES.imports, 'format'],
    packages: WEB_PACKAGES,
  },
  { folder: 'protocols/grpc-common', ...ADAPTER_RULES, packages: [...GRPC_PACKAGES, 'node:'] },
  { folder: 'protocols/http-common', ...ADAPTER_RULES, packages: WEB_PACKAGES },
  { folder: 'protocols/consul', ...ADAPTER_RULES, packages: ['valibot', 'node:'] },
  { folder: 'protocols/eureka', ...ADAPTER_RULES, packages: ['saxes', 'valibot', 'node:'] },
  { folder: 'protocols/zookeeper/jute', imports: ['model', 'codec'], isPure: true },
  { folder: `${FOUR_LETTER}/stats.ts`, imports: ['model'], isPure: true },
  {
    folder: `${FOUR_LETTER}/commands.ts`,
    imports: ['model', `${FOUR_LETTER}/stats.ts`],
    isPure: true,
  },
  {
    folder: 'protocols/dns',
    ...ADAPTER_RULES,
    imports: [...ADAPTER_RULES.imports, 'protocols/consul/json-entries.ts'],
    packages: ['node:'],
  },
  { folder: 'protocols/dns/wire', imports: ['model'], isPure: true },
  { folder: 'protocols/dns/name-parser.ts', imports: ['model'], isPure: true },
  {
    folder: 'protocols/dns/instance-selection.ts',
    imports: ['model', 'catalog/routing.ts', 'protocols/consul/metadata.ts'],
    isPure: true,
  },
  { folder: 'protocols/dns/zone-names.ts', imports: [], isPure: true },
  { folder: 'format', imports: ['model'], types: ['client/index.ts'] },
  {
    folder: 'format/traffic-split.ts',
    imports: ['model', 'format', 'catalog/routing.ts', 'catalog/traffic-split.ts'],
  },
  {
    folder: 'ui',
    imports: [
      'model',
      'format',
      'catalog',
      'codec/balancing-fields.ts',
      'codec/service-settings.ts',
    ],
    packages: ['preact', '@preact/signals', 'diff', 'uplot'],
  },
  { folder: 'client', imports: CLIENT_IMPORTS, packages: [...GRPC_PACKAGES, 'node:'] },
  { folder: 'client/balancers', imports: ['model'], types: ['client/api'], isPure: true },
  {
    folder: 'client/health',
    imports: ['model', 'client/balancers'],
    types: ['client/api'],
    isPure: true,
  },
  {
    folder: 'integrations/grpc',
    imports: [
      'model',
      'catalog/routing.ts',
      'catalog/traffic-split.ts',
      'rpc/health-service.ts',
      'rpc/dial-policy.ts',
    ],
    types: ['client/index.ts'],
    packages: ['@grpc/grpc-js'],
  },
  {
    folder: 'integrations/http',
    imports: ['model', 'catalog/routing.ts'],
    types: ['client/index.ts'],
    packages: ['undici', 'node:'],
  },
  { folder: 'agent/shared-discovery.ts', imports: [], types: ['client/index.ts'] },
  {
    folder: 'agent',
    imports: ['model', 'lib/time', 'rpc/tcp-listener.ts', 'client'],
    types: ['api', 'protocols/consul/machines.ts'],
    packages: ['prom-client', 'node:'],
  },
  {
    folder: 'agent/apis',
    imports: [
      'model',
      'codec',
      'catalog',
      'rpc',
      'gen',
      'api',
      'protocols',
      'server/connection-limiter.ts',
      'client/registration/address',
      'lib/fs',
      'agent/local-machine.ts',
    ],
    types: ['agent', 'client/index.ts'],
    packages: ['hono', 'prom-client', 'node:'],
  },
  {
    folder: 'agent/catalog',
    imports: [
      'agent/shared-discovery.ts',
      'model',
      'codec',
      'catalog',
      'api/cache',
      'api/limits.ts',
    ],
    types: ['agent', 'api', 'client/index.ts'],
    packages: ['prom-client', 'node:'],
  },
  {
    folder: 'agent/config',
    imports: [
      'model',
      'codec',
      'catalog',
      'health',
      'rpc/error-conversion.ts',
      'protocols/consul',
      'agent/local-machine.ts',
    ],
    types: ['agent/context.ts', 'agent/registry/service-definition.ts'],
    packages: ['valibot', 'yaml', 'node:'],
  },
  {
    folder: 'agent/registry',
    imports: [
      'model',
      'admission',
      'codec',
      'catalog',
      'health',
      'lib/fs',
      'lib/time',
      'lib/system-random.ts',
      'client/discovery/catalog-operations.ts',
      'protocols/consul/metadata.ts',
    ],
    types: ['agent/context.ts', 'agent/local-instances.ts', 'api', 'client'],
    packages: ['prom-client', 'node:'],
  },
  {
    folder: 'agent/proxy',
    imports: [
      'model',
      'catalog',
      'agent/shared-discovery.ts',
      'client/discovery/balancing-config.ts',
      'integrations/http/address.ts',
      'rpc/tcp-listener.ts',
      'security/rejection-log-throttle.ts',
    ],
    types: ['agent/context.ts', 'client/index.ts'],
    packages: ['prom-client', 'node:'],
  },
  {
    folder: 'integrations/servers',
    imports: [
      'model',
      'lib/time',
      'health/local',
      'lifecycle',
      'rpc/health-service.ts',
      'client/core/log.ts',
      'lib/system-random.ts',
    ],
    types: ['client/index.ts'],
    packages: ['@grpc/grpc-js', '@hono/node-server', 'node:'],
  },
  {
    folder: 'integrations/metrics',
    imports: ['model'],
    types: ['client/index.ts'],
    packages: ['prom-client'],
  },
  {
    folder: 'integrations/opentelemetry',
    imports: ['model'],
    types: ['client/index.ts'],
    packages: ['@opentelemetry/api'],
  },
  {
    folder: 'testing',
    imports: [
      'model',
      'gen',
      'lib/time',
      'storage',
      'transport',
      'server',
      'api',
      'protocols',
      'client',
    ],
    packages: ['node:'],
  },
  {
    folder: 'cli',
    imports: [
      ...CLI_IMPORTS,
      'protocols/listener-definitions.ts',
      'security',
      'server/diagnostics/process-limits.ts',
    ],
    packages: ['commander', 'diff', 'mustache', 'yaml', 'node:'],
  },
  {
    folder: 'cli/agent',
    imports: ['model', 'rpc', 'lib/fs', 'lifecycle', 'storage/data-dir-lock.ts', 'agent', 'cli'],
    packages: ['node:'],
  },
  {
    folder: 'cli/backup',
    imports: ['model', 'codec', 'rpc', 'lifecycle', 'backup', 'client', 'format', 'cli'],
    packages: ['@grpc/grpc-js', 'node:'],
  },
  {
    folder: 'cli/import',
    imports: ['model', 'codec', 'client', 'format', 'cli', 'protocols/zookeeper/jute'],
    packages: ['commander', 'valibot', 'node:'],
  },
  {
    folder: 'cli/commands/mirror',
    imports: [
      'model',
      'codec',
      'catalog',
      'client',
      'format',
      'cli',
      'protocols/zookeeper/jute',
      'protocols/consul/metadata.ts',
      'health/check-output.ts',
    ],
    packages: ['commander', 'node:'],
  },
  {
    folder: 'cli/commands/cert',
    imports: ['model', 'security', 'lib/fs', 'cli'],
    packages: ['@peculiar/x509', 'commander', 'reflect-metadata', 'node:'],
  },
  {
    folder: 'cli/member',
    imports: [
      'model',
      'lifecycle',
      'format',
      'cli',
      'lib/fs',
      'protocols',
      'security',
      'health/member',
      'server/main.ts',
      'server/data-dir.ts',
      'server/diagnostics/process-limits.ts',
      'backup',

      'server/disaster-recovery/recover.ts',
      'server/disaster-recovery/restore.ts',
      'codec/instance-address.ts',
    ],
    types: ['api/protocol-adapter.ts'],
    packages: ['commander', 'pino', 'valibot', 'yaml', 'node:'],
  },
];

const LAYER_BY_DEPTH = [...LAYERS].sort((a, b) => b.folder.length - a.folder.length);

/**
 * Returns the layer that a file belongs to. `path` is relative to src/, as in
 * "server/metrics/metrics.ts".
 */
export function findLayer(path: string): Layer | undefined {
  const layer = LAYER_BY_DEPTH.find(
    ({ folder }) => path === folder || path.startsWith(`${folder}/`),
  );
  const [adapterDir] = /^protocols\/[^/]+(?=\/)/.exec(path) ?? [];
  if (layer?.folder !== 'protocols' || adapterDir === undefined) return layer;
  return { folder: adapterDir, ...ADAPTER_RULES, packages: ['node:'] };
}

export function checkImports(path: string, source: string): string[] {
  const layer = findLayer(path);
  if (layer === undefined) return [`src/${path}: belongs to no layer of the import table`];
  return findImports(source)
    .filter((importEntry) => !isAllowed(layer, path, importEntry))
    .map(({ specifier }) => `src/${path}: ${layer.folder} may not import ${specifier}`);
}

function isAllowed(layer: Layer, path: string, { specifier, typeOnly }: Import): boolean {
  if (!specifier.startsWith('.')) return (layer.packages ?? []).some(matchesPackage(specifier));
  const target = posix.join(posix.dirname(path), specifier).replace(/\.js$/, '.ts');
  // Every layer may use the pure part of lib/; lib/fs and lib/time need an entry in the table.
  if (target.startsWith('lib/') && findLayer(target)?.isPure === true) return true;
  if (layer.folder === 'lib') return false;
  const allowed = [layer.folder, ...layer.imports, ...(typeOnly ? (layer.types ?? []) : [])];
  return allowed.some(
    (allowedPath) => target === allowedPath || target.startsWith(`${allowedPath}/`),
  );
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
  if (findLayer(path)?.isPure !== true) return [];
  return stripCommentsAndStrings(source)
    .split('\n')
    .flatMap((line, i) =>
      IMPURE_PATTERNS.filter(([pattern]) => pattern.test(line)).map(
        ([, feature]) => `src/${path}:${i + 1}: a pure layer may not use ${feature}`,
      ),
    );
}

const SYSTEM_CLOCK = /\b(systemTime|ownTimers|performance|hrtime)\b|\bDate\.now\b|\bnew Date\(\)/;

/**
 * Reports uses of the system clock in protocol adapters, which must take the clock from their
 * `ProtocolContext` so that tests can control it.
 */
export function checkClockUsage(path: string, source: string): string[] {
  if (!/^(protocols|api)\//.test(path)) return [];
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
  'catalog/suspect-selection.ts',
  'codec/instance.ts',
  'state/commands/suspect-instances.ts',
  'client/registration/registration-manager.ts',
  'health/local/check-monitor.ts',
  'integrations/servers/served-app.ts',
  'cli/commands/mirror/kubernetes-source.ts',
  'cli/instance-event-format.ts',
  'cli/explain-suspect-instances.ts',
  'protocols/consul/check-entries.ts',
  'protocols/eureka/status.ts',
];

/**
 * Reports ad hoc comparisons with UP, which would overlook suspects, weights and traffic splits.
 */
export function checkStateComparisons(path: string, source: string): string[] {
  if (MAY_COMPARE_UP.includes(path) || !/[=!]== 'UP'/.test(source)) return [];
  return [`src/${path}: compares a state with UP; use isHealthy or catalog/routing.ts`];
}
