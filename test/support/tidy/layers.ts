/**
 * The import table: one direction, and what each layer may use besides. A newcomer's reading order is
 * the order of these lines.
 */
import { posix } from 'node:path';
import { codeOnly, type Import, importsOf } from './source.js';

interface Layer {
  /** Folder or file below src/; the longest that fits decides. */
  readonly folder: string;
  /** Folders or files below src/ that it may import; its own folder always. */
  readonly imports: readonly string[];
  /** The same, for types only. */
  readonly types?: readonly string[];
  /** Packages, and "node:" for what comes with Node. */
  readonly packages?: readonly string[];
  /** No async, timers, clock, randomness or process: what makes the simulator possible. */
  readonly isPure?: boolean;
}

const GRPC = ['@grpc/grpc-js', '@grpc/proto-loader', 'protobufjs'];
const SERVER_PARTS = [
  ...['types', 'codec', 'tree', 'raft', 'time', 'storage', 'transport', 'rpc', 'gen', 'trust'],
];
/** What the rooms of a member have in common; they know no room. */
const SERVER_BASE = [
  'server/service.ts',
  'server/query.ts',
  'server/tuning.ts',
  'server/connection-limiter.ts',
  'server/peers.ts',
];
const ROOM = ['types', 'codec', 'tree', 'raft', 'lib/time/timeout.ts', ...SERVER_BASE];
const SERVICE = [
  'server/service.ts',
  'server/query.ts',
  'server/connection-limiter.ts',
  'server/protocol.ts',
  'server/metrics/metrics.ts',
];
/** Of each folder in `doors`, whether it has a line below or not. */
const DOOR = {
  imports: [
    'api',
    'types',
    'codec',
    'roll',
    'rpc',
    'gen',
    'time',
    'protocols/listener.ts',
    'protocols/tls-mux.ts',
    'protocols/request-scheduler.ts',
    'protocols/environment.ts',
    'protocols/slow-clients.ts',
    'doors/web',
    'security/auth/token-authenticator.ts',
    'security/auth/failure-backoff.ts',
    'security/log-throttle.ts',
  ],
  types: SERVICE,
};
const WEB = ['hono', '@hono/node-server', 'node:'];
const CLIENT = ['types', 'codec', 'roll', 'rpc', 'gen', 'time', 'serving', 'folders', 'trust'];
const CLI = [...CLIENT, 'client', 'words'];

export const LAYERS: readonly Layer[] = [
  { folder: 'types', imports: [], isPure: true },
  { folder: 'codec', imports: ['types'], isPure: true },
  { folder: 'tree', imports: ['types', 'codec'], isPure: true },
  { folder: 'roll', imports: ['types', 'codec'], isPure: true },
  { folder: 'raft', imports: ['types', 'codec'], isPure: true },
  { folder: 'folders', imports: [], packages: ['node:'] },
  { folder: 'time', imports: ['types'] },
  {
    folder: 'storage',
    imports: ['types', 'codec', 'folders', 'time'],
    packages: ['level', 'node:'],
  },
  {
    folder: 'backup',
    imports: ['types', 'codec', 'folders', 'state/stored-digest.ts'],
    packages: ['node:'],
  },
  { folder: 'gen', imports: [] },
  { folder: 'rpc', imports: ['types', 'codec', 'gen'], packages: [...GRPC, 'node:'] },
  { folder: 'trust', imports: ['types', 'codec'], packages: ['node:'] },
  { folder: 'trust/jwt', imports: ['types', 'codec'], packages: ['jose', 'node:'] },
  { folder: 'security/tls/uri-identity.ts', imports: ['types'], isPure: true },
  { folder: 'security/tls/error-messages.ts', imports: ['types'], isPure: true },
  {
    folder: 'transport',
    imports: ['types', 'time', 'codec', 'rpc', 'gen', 'trust'],
    packages: [...GRPC, 'node:'],
  },
  ...SERVER_BASE.map((folder) => ({ folder, imports: ROOM })),
  { folder: 'server/disk', imports: ['types', 'storage'], packages: ['node:'] },
  { folder: 'server/watches', imports: ROOM },
  { folder: 'server/clients', imports: [...ROOM, 'server/watches', 'roll'] },
  { folder: 'server/timeline', imports: ROOM },
  {
    folder: 'server/machine',
    imports: [
      ...['types', 'tree', 'storage/file-disk.ts', 'server/service.ts', 'server/protocol.ts'],
      ...['server/disk', 'server/metrics'],
    ],
    packages: ['node:'],
  },
  { folder: 'server/writes', imports: [...ROOM, 'server/clients'] },
  { folder: 'server/membership', imports: ROOM },
  { folder: 'server/leader', imports: [...ROOM, 'roll', 'server/clients', 'server/writes'] },
  {
    folder: 'server/replica',
    imports: [
      ...[...ROOM, 'storage', 'transport'],
      ...['server/watches', 'server/clients', 'server/writes', 'server/timeline'],
    ],
  },
  {
    folder: 'server/recover',
    imports: [
      ...[...ROOM, 'storage', 'backup', 'transport', 'trust', 'folders'],
      ...['server/replica', 'server/data-dir.ts'],
    ],
    packages: ['node:'],
  },
  {
    folder: 'server/integrity',
    imports: [...ROOM, 'storage', 'server/clients', 'server/writes'],
  },
  {
    folder: 'server',
    imports: [...SERVER_PARTS, 'folders'],
    packages: ['prom-client', 'node:'],
  },
  { folder: 'serving', imports: ['types', 'time'], packages: ['node:'] },
  {
    folder: 'api',
    imports: [
      ...['types', 'codec', 'roll', 'gen'],
      ...['rpc/convert.ts', 'rpc/definitions.ts', 'rpc/failure.ts', 'rpc/message-types.ts'],
    ],
    types: SERVICE,
    packages: ['node:'],
  },
  {
    folder: 'doors',
    imports: ['types', 'time', 'rpc/listen.ts', 'trust'],
    types: SERVICE,
    packages: ['node:'],
  },
  {
    folder: 'doors/grpc',
    ...DOOR,
    packages: [...GRPC, 'grpc-health-check', 'node:'],
  },
  {
    folder: 'doors/http',
    ...DOOR,
    imports: [...DOOR.imports, 'words'],
    packages: WEB,
  },
  { folder: 'doors/web', ...DOOR, packages: WEB },
  { folder: 'doors/eureka', ...DOOR, packages: ['saxes', 'node:'] },
  { folder: 'doors/zookeeper/jute', imports: ['types', 'codec'], isPure: true },
  { folder: 'doors/zookeeper/words', imports: ['types'], isPure: true },
  { folder: 'doors/dns/wire', imports: ['types'], isPure: true },
  { folder: 'protocols/dns/names.ts', imports: ['types'], isPure: true },
  { folder: 'protocols/dns/instances.ts', imports: ['types', 'catalog/routing.ts'], isPure: true },
  { folder: 'words', imports: ['types'], types: ['client/index.ts'] },
  {
    folder: 'page',
    imports: ['types'],
    packages: ['preact', '@preact/signals', 'diff'],
  },
  { folder: 'client', imports: CLIENT, packages: [...GRPC, 'node:'] },
  { folder: 'client/balancers', imports: ['types'], types: ['client/api'], isPure: true },
  {
    folder: 'client/health',
    imports: ['types', 'client/balancers'],
    types: ['client/api'],
    isPure: true,
  },
  {
    folder: 'integrations/grpc',
    imports: [
      'types',
      'catalog/routing.ts',
      'catalog/split.ts',
      'rpc/health-service.ts',
      'rpc/dial-policy.ts',
    ],
    types: ['client/index.ts'],
    packages: ['@grpc/grpc-js'],
  },
  {
    folder: 'integrations/http',
    imports: ['types', 'catalog/routing.ts'],
    types: ['client/index.ts'],
    packages: ['undici', 'node:'],
  },
  {
    folder: 'integrations/servers',
    imports: ['types', 'time', 'serving', 'rpc/health-service.ts', 'client/core/log.ts'],
    types: ['client/index.ts'],
    packages: ['@grpc/grpc-js', '@hono/node-server', 'node:'],
  },
  {
    folder: 'integrations/metrics',
    imports: ['types'],
    types: ['client/index.ts'],
    packages: ['prom-client'],
  },
  {
    folder: 'integrations/opentelemetry',
    imports: ['types'],
    types: ['client/index.ts'],
    packages: ['@opentelemetry/api'],
  },
  {
    folder: 'testing',
    imports: ['types', 'gen', 'time', 'storage', 'transport', 'server', 'doors', 'client'],
    packages: ['node:'],
  },
  {
    folder: 'cli',
    imports: [
      ...[...CLI, 'protocols/definitions.ts', 'integrations/servers/registration-loop.ts', 'trust'],
      'server/diagnostics/system-limit.ts',
    ],
    packages: ['commander', 'diff', 'mustache', 'yaml', 'node:'],
  },
  {
    folder: 'cli/check',
    imports: ['types', 'rpc', 'serving', 'client', 'words', 'cli'],
    packages: ['@grpc/grpc-js', 'node:'],
  },
  {
    folder: 'cli/backup',
    imports: ['types', 'codec', 'rpc', 'serving', 'backup', 'client', 'words', 'cli'],
    packages: ['@grpc/grpc-js', 'node:'],
  },
  {
    folder: 'cli/import',
    imports: ['types', 'codec', 'client', 'words', 'cli', 'doors/zookeeper/jute'],
    packages: ['commander', 'valibot', 'node:'],
  },
  {
    folder: 'cli/mirror',
    imports: [
      ...['types', 'codec', 'roll', 'client', 'words', 'cli'],
      ...['doors/zookeeper/jute', 'protocols/consul/metadata.ts'],
    ],
    packages: ['node:'],
  },
  {
    folder: 'cli/cert',
    imports: ['types', 'trust', 'folders', 'cli'],
    packages: ['@peculiar/x509', 'reflect-metadata', 'node:'],
  },
  {
    folder: 'cli/member',
    imports: [
      ...['types', 'serving', 'words', 'cli', 'folders', 'doors', 'trust'],
      ...['server/main.ts', 'server/data-dir.ts', 'server/diagnostics/system-limit.ts', 'backup'],
      ...[
        'server/disaster-recovery/recover.ts',
        'server/disaster-recovery/restore.ts',
        'codec/instance-address.ts',
      ],
    ],
    types: ['server/protocol.ts'],
    packages: ['commander', 'pino', 'valibot', 'yaml', 'node:'],
  },
];

const LAYER_BY_DEPTH = [...LAYERS].sort((a, b) => b.folder.length - a.folder.length);

/** `path` is below src/, as in "server/metrics/metrics.ts". */
export function layerOf(path: string): Layer | undefined {
  const layer = LAYER_BY_DEPTH.find(
    ({ folder }) => path === folder || path.startsWith(`${folder}/`),
  );
  const [door] = /^doors\/[^/]+(?=\/)/.exec(path) ?? [];
  if (layer?.folder !== 'doors' || door === undefined) return layer;
  return { folder: door, ...DOOR, packages: ['node:'] };
}

export function importProblems(path: string, source: string): string[] {
  const layer = layerOf(path);
  if (layer === undefined) return [`src/${path}: belongs to no layer of the import table`];
  return importsOf(source)
    .filter((found) => !isAllowed(layer, path, found))
    .map(({ specifier }) => `src/${path}: ${layer.folder} may not import ${specifier}`);
}

function isAllowed(layer: Layer, path: string, { specifier, typeOnly }: Import): boolean {
  if (!specifier.startsWith('.')) return (layer.packages ?? []).some(names(specifier));
  const target = posix.join(posix.dirname(path), specifier).replace(/\.js$/, '.ts');
  const allowed = [layer.folder, ...layer.imports, ...(typeOnly ? (layer.types ?? []) : [])];
  return allowed.some((place) => target === place || target.startsWith(`${place}/`));
}

function names(specifier: string): (name: string) => boolean {
  return (name) =>
    name.endsWith(':')
      ? specifier.startsWith(name)
      : specifier === name || specifier.startsWith(`${name}/`);
}

const IMPURE: readonly (readonly [RegExp, string])[] = [
  [/\basync\b|\bawait\b|\bPromise\s*[.(]/, 'async'],
  [/\bset(Timeout|Interval|Immediate)\b|\bqueueMicrotask\b/, 'timers'],
  [/\bDate\b|\bperformance\b/, 'the clock'],
  [/\bMath\.random\b|\bcrypto\b/, 'randomness'],
  [/\bprocess\b/, 'process'],
  [/\blocaleCompare\b|\bIntl\b/, 'the locale'],
];

export function purityProblems(path: string, source: string): string[] {
  if (layerOf(path)?.isPure !== true) return [];
  return codeOnly(source)
    .split('\n')
    .flatMap((line, i) =>
      IMPURE.filter(([pattern]) => pattern.test(line)).map(
        ([, what]) => `src/${path}:${i + 1}: a pure layer may not use ${what}`,
      ),
    );
}

const SYSTEM_CLOCK = /\b(systemTime|ownTimers|performance|hrtime)\b|\bDate\.now\b|\bnew Date\(\)/;

/** Protocol adapters take the clock from their `DoorContext`, so that tests can control it. */
export function clockProblems(path: string, source: string): string[] {
  if (!/^(doors|api)\//.test(path)) return [];
  return codeOnly(source)
    .split('\n')
    .flatMap((line, i) =>
      SYSTEM_CLOCK.test(line)
        ? `src/${path}:${i + 1}: an adapter may not use the system clock`
        : [],
    );
}

/** Files that may compare a state with UP: the rule itself, and code that only reports a state. */
const MAY_COMPARE_UP = [
  'model/instance.ts',
  'catalog/routing.ts',
  'catalog/suspects.ts',
  'codec/instance.ts',
  'state/commands/suspects.ts',
  'cli/check/runner.ts',
  'cli/commands/mirror/kubernetes-source.ts',
  'cli/instance-event-format.ts',
  'cli/suspects.ts',
  'protocols/consul/agent.ts',
  'protocols/consul/entries.ts',
  'protocols/eureka/instance.ts',
];

/** A private idea of which instances are UP overlooks suspects, weights and splits. */
export function routingProblems(path: string, source: string): string[] {
  if (MAY_COMPARE_UP.includes(path) || !/[=!]== 'UP'/.test(source)) return [];
  return [`src/${path}: compares a state with UP; use isHealthy or catalog/routing.ts`];
}
