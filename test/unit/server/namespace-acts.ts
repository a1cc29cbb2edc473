/**
 * Arbitraries for the actions of a client in a namespace, and a normalized form of what the client
 * received, for comparison with another client.
 */
import fc from 'fast-check';
import type { CommandBody, TreeOperation } from '../../../src/model/command.js';
import type { NameList } from '../../../src/model/node.js';
import type { SessionInfo } from '../../../src/model/session.js';
import type { Query } from '../../../src/server/query.js';
import type { WatchScope } from '../../../src/server/service.js';
import { bytes, create, register, remove, set, setQuota } from '../../support/state/driver.js';
import type { TestClient } from './support.js';

export type Act =
  | { readonly write: CommandBody }
  | { readonly ask: Query }
  | { readonly watch: string; readonly scope: WatchScope; readonly start: 'now' | 'snapshot' };

const PATHS = ['/', '/a', '/a/b', '/a/b/c', '/b', '/services', '/services/web', '/services/web/1'];
const path = fc.constantFrom(...PATHS);
const service = fc.constantFrom('web', 'mail');
const id = fc.constantFrom('1', '2');
const BY = { actor: 'ann', reason: 'a test' };
const SETTINGS = { data: bytes('{}'), ...BY };

const operation: fc.Arbitrary<TreeOperation> = fc.oneof(
  fc
    .record({ path, sequential: fc.boolean(), isOwned: fc.boolean() })
    .map(({ path: at, sequential, isOwned }) =>
      create(sequential && at === '/' ? at : `${at === '/' ? '' : at}/${sequential ? '' : 'n'}`, {
        sequential,
        nodeKind: isOwned ? 'ephemeral' : 'persistent',
      }),
    ),
  path.map((at) => create(at)),
  path.map((at) => set(at, `text of ${at}`)),
  path.map((at) => remove(at)),
);

const change: fc.Arbitrary<CommandBody> = fc.oneof(
  { weight: 8, arbitrary: operation },
  fc.record({ service, id }).map((of) => register(of.service, of.id)),
  fc.record({ service, id }).map((of) => register(of.service, of.id, { isStatic: true })),
  fc
    .record({ service, id })
    .map((of) => ({ kind: 'deregister', ...of, incarnation: 0, ...BY }) as never),
  fc
    .record({ service, id, action: fc.constantFrom('drain', 'deregister', 'lift') })
    .map((of) => ({ kind: 'setOverride', ...of, actor: 'ann', reason: '', until: 0 }) as never),
  service.map((of) => ({ kind: 'setSettings', service: of, version: -1, ...SETTINGS }) as const),
  fc.record({ path, nodes: fc.nat(6) }).map((of) => setQuota(of.path, { nodes: of.nodes })),
  path.map((at) => ({ kind: 'deleteTree', path: at }) as const),
  path.map((at) => ({ kind: 'forget', path: at, value: 0, ...BY }) as never),
  path.map(
    (at) =>
      ({
        kind: 'setAcl',
        path: at,
        version: -1,
        acl: [{ scheme: 'world', id: 'anyone', permissions: 31 }],
      }) as never,
  ),
  fc
    .record({
      guard: path,
      exists: fc.boolean(),
      operations: fc.array(operation, { maxLength: 3 }),
    })
    .map(({ guard, exists, operations }) => {
      return { kind: 'transact', guards: [{ path: guard, exists }], operations } as const;
    }),
  fc.constantFrom('cert:bob', 'anonymous').map((name) => {
    return { kind: 'setRule', name, rule: { kind: 'holder', roles: ['caller'] }, ...BY } as const;
  }),
  fc.constant({ kind: 'removeRule', what: 'holder', name: 'cert:bob', ...BY } as const),
);

const ALL = { after: '', limit: 0, withData: true };
const query: fc.Arbitrary<Query> = fc.oneof(
  path.map((at) => ({ type: 'get', path: at }) as const),
  path.map((at) => ({ type: 'stat', path: at }) as const),
  path.map((at) => ({ type: 'names', path: at }) as const),
  path.map((at) => ({ type: 'count', path: at }) as const),
  path.map((at) => ({ type: 'acl', path: at }) as const),
  path.map((at) => ({ type: 'history', path: at }) as const),
  path.map((at) => ({ type: 'list', path: at, ...ALL }) as const),
  fc
    .record({ at: path, after: fc.constantFrom('', ...PATHS) })
    .map(({ at, after }) => ({ type: 'subtree', path: at, ...ALL, after }) as const),
  path.map((at) => {
    const queries = [{ type: 'get', path: at } as const, { type: 'names', path: '/' } as const];
    return { type: 'several', queries } as const;
  }),
  fc.constantFrom('', '/', '/a').map((prefix) => ({ type: 'owned', prefix }) as const),
  service.map((of) => ({ type: 'instances', service: of, after: undefined, limit: 0 }) as const),
  service.map((of) => ({ type: 'service', service: of }) as const),
  service.map((of) => ({ type: 'suspects', service: of, after: '', limit: 0 }) as const),
  service.map((of) => ({ type: 'departures', service: of, id: '' }) as const),
  fc
    .constantFrom('', 'web')
    .map((of) => ({ type: 'overrides', service: of, after: '', limit: 0 }) as const),
  fc.constantFrom<Query>(
    { type: 'services', after: '', limit: 0 },
    { type: 'quotas' },
    { type: 'sessions', after: 0 as never, limit: 0 },
    { type: 'audit', before: 0 as never, limit: 0, withValues: true },
    { type: 'rules' },
  ),
);

/**
 * Generates one client action: a write, a query or a watch. It can run with or without a session.
 */
export const act: fc.Arbitrary<Act> = fc.oneof(
  { weight: 6, arbitrary: change.map((write) => ({ write })) },
  { weight: 4, arbitrary: query.map((ask) => ({ ask })) },
  {
    weight: 1,
    arbitrary: fc.record({
      watch: path,
      scope: fc.constantFrom<WatchScope>('node', 'children', 'names', 'subtree'),
      start: fc.constantFrom('now', 'snapshot'),
    }),
  },
);

export function perform(client: TestClient, wanted: Act, seq: number): void {
  if ('write' in wanted) client.write(wanted.write, seq);
  else if ('ask' in wanted) client.ask(wanted.ask);
  else client.watch(wanted.watch, wanted.start, 1 + (seq % 3), wanted.scope);
}

/**
 * Fields that hold revisions. All namespaces share one revision counter, so these values need
 * normalizing.
 */
const REVISIONS = new Set([
  'revision',
  'createRevision',
  'modifyRevision',
  'childrenRevision',
  'incarnation',
  'owner',
  'session',
  'lastRevision',
  'settingsRevision',
]);

/**
 * Returns everything that a client received, with each revision replaced by its rank among the
 * revisions that the client saw. Revisions up to `since` predate the namespace and become 0. The
 * member's revision in a response is zeroed too, because other clients advance it.
 */
export function seenBy({ deliveries }: TestClient, since: number): unknown {
  const told = deliveries.flatMap((delivery): object[] => {
    if (delivery.type === 'answer') return [{ ...delivery, revision: 0 }];
    const isBegun = delivery.type === 'outcome' && delivery.outcome.type === 'done';
    if (isBegun || delivery.type === 'snapshot') return [{ ...delivery, revision: 0 }];
    return ['outcome', 'failure', 'events', 'sessionEnded'].includes(delivery.type)
      ? [delivery]
      : [];
  });
  const known = new Set<number>();
  const plain = JSON.parse(JSON.stringify(told, withEvents), (key, value) => {
    if (isRevision(key, value) && value > since) known.add(value);
    return value;
  });
  const places = new Map([...known].sort((a, b) => a - b).map((revision, i) => [revision, i + 1]));
  return JSON.parse(JSON.stringify(plain), (key, value) =>
    isRevision(key, value) ? (places.get(value) ?? 0) : value,
  );
}

function isRevision(key: string, value: unknown): value is number {
  return REVISIONS.has(key) && typeof value === 'number';
}

/**
 * JSON replacer that resolves the lazy fields of events, flattens chunked name lists, and renames
 * session IDs so that they are treated as revisions.
 */
function withEvents(key: string, value: unknown): unknown {
  if (key === 'events') return (value as readonly object[]).map(shownEvent);
  if (value instanceof Uint8Array) return Buffer.from(value).toString();
  if (key === 'sessions')
    return (value as readonly SessionInfo[]).map(({ id: session, ...rest }) => ({
      session,
      ...rest,
    }));
  if (key !== 'names') return value;
  return (value as NameList).parts.flatMap((part) => {
    return Array.from({ length: part.size }, (_, i) => part.at(i));
  });
}

function shownEvent(event: object): object {
  const { stat, data } = event as { readonly stat: object; readonly data: Uint8Array };
  return { ...event, stat, data: Buffer.from(data).toString(), aclId: 0 };
}
