/**
 * Arbitraries for the actions of a client in a namespace, and a normalized form of what the client
 * received, for comparison with another client.
 */
import * as fc from 'fast-check';
import type { CommandBody, TreeOperation } from '../../../../src/common/model/command.js';
import type { NameList } from '../../../../src/common/model/node.js';
import type { SessionInfo } from '../../../../src/common/model/session.js';
import type { WatchScope } from '../../../../src/server/member/member-api.js';
import type { Query } from '../../../../src/server/member/read-query-types.js';
import { bytes, create, register, remove, set, setQuota } from '../../../support/state/driver.js';
import type { TestClient } from './support.js';

export type ClientAction =
  | { readonly write: CommandBody }
  | { readonly ask: Query }
  | { readonly watch: string; readonly scope: WatchScope; readonly start: 'now' | 'snapshot' };

const PATHS = ['/', '/a', '/a/b', '/a/b/c', '/b', '/services', '/services/web', '/services/web/1'];
const path = fc.constantFrom(...PATHS);
const service = fc.constantFrom('web', 'mail');
const id = fc.constantFrom('1', '2');
const AUDIT_INFO = { actor: 'ann', reason: 'a test' };
const SETTINGS = { data: bytes('{}'), ...AUDIT_INFO };

const operation: fc.Arbitrary<TreeOperation> = fc.oneof(
  fc
    .record({ path, sequential: fc.boolean(), isEphemeral: fc.boolean() })
    .map(({ path: nodePath, sequential, isEphemeral }) =>
      create(
        sequential && nodePath === '/'
          ? nodePath
          : `${nodePath === '/' ? '' : nodePath}/${sequential ? '' : 'n'}`,
        {
          sequential,
          nodeKind: isEphemeral ? 'ephemeral' : 'persistent',
        },
      ),
    ),
  path.map((nodePath) => create(nodePath)),
  path.map((nodePath) => set(nodePath, `text of ${nodePath}`)),
  path.map((nodePath) => remove(nodePath)),
);

const change: fc.Arbitrary<CommandBody> = fc.oneof(
  { weight: 8, arbitrary: operation },
  fc.record({ service, id }).map((target) => register(target.service, target.id)),
  fc
    .record({ service, id })
    .map((target) => register(target.service, target.id, { isStatic: true })),
  fc
    .record({ service, id })
    .map((target) => ({ kind: 'deregister', ...target, incarnation: 0, ...AUDIT_INFO }) as never),
  fc.record({ service, id, action: fc.constantFrom('drain', 'block', 'lift') }).map(
    (target) =>
      ({
        kind: 'setOverride',
        ...target,
        actor: 'ann',
        reason: '',
        until: 0,
        force: true,
      }) as never,
  ),
  service.map(
    (serviceName) =>
      ({ kind: 'setSettings', service: serviceName, version: -1, ...SETTINGS }) as const,
  ),
  fc
    .record({ path, nodes: fc.nat(6) })
    .map((target) => setQuota(target.path, { nodes: target.nodes })),
  path.map((nodePath) => ({ kind: 'deleteTree', path: nodePath }) as const),
  path.map((nodePath) => ({ kind: 'forget', path: nodePath, value: 0, ...AUDIT_INFO }) as never),
  path.map(
    (nodePath) =>
      ({
        kind: 'setAcl',
        path: nodePath,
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
    return {
      kind: 'setRule',
      name,
      rule: { kind: 'holder', roles: ['caller'] },
      ...AUDIT_INFO,
    } as const;
  }),
  fc.constant({ kind: 'removeRule', ruleKind: 'holder', name: 'cert:bob', ...AUDIT_INFO } as const),
);

const FULL_PAGE = { after: '', limit: 0, withData: true };
const query: fc.Arbitrary<Query> = fc.oneof(
  path.map((nodePath) => ({ type: 'get', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'stat', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'names', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'count', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'acl', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'history', path: nodePath }) as const),
  path.map((nodePath) => ({ type: 'list', path: nodePath, ...FULL_PAGE }) as const),
  fc
    .record({ nodePath: path, after: fc.constantFrom('', ...PATHS) })
    .map(
      ({ nodePath, after }) => ({ type: 'subtree', path: nodePath, ...FULL_PAGE, after }) as const,
    ),
  path.map((nodePath) => {
    const queries = [
      { type: 'get', path: nodePath } as const,
      { type: 'names', path: '/' } as const,
    ];
    return { type: 'batch', queries } as const;
  }),
  fc.constantFrom('', '/', '/a').map((prefix) => ({ type: 'owned', prefix }) as const),
  service.map(
    (serviceName) =>
      ({ type: 'instances', service: serviceName, after: undefined, limit: 0 }) as const,
  ),
  service.map((serviceName) => ({ type: 'service', service: serviceName }) as const),
  service.map(
    (serviceName) => ({ type: 'suspects', service: serviceName, after: '', limit: 0 }) as const,
  ),
  service.map((serviceName) => ({ type: 'departures', service: serviceName, id: '' }) as const),
  fc
    .constantFrom('', 'web')
    .map(
      (serviceName) => ({ type: 'overrides', service: serviceName, after: '', limit: 0 }) as const,
    ),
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
export const clientActionArbitrary: fc.Arbitrary<ClientAction> = fc.oneof(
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

export function performAction(client: TestClient, action: ClientAction, seq: number): void {
  if ('write' in action) client.write(action.write, seq);
  else if ('ask' in action) client.sendQuery(action.ask);
  else client.watch(action.watch, action.start, 1 + (seq % 3), action.scope);
}

/**
 * Fields that hold revisions. All namespaces share one revision counter, so these values need
 * normalizing.
 */
const REVISION_FIELDS = new Set([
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
export function normalizeDeliveries({ deliveries }: TestClient, since: number): unknown {
  const relevantDeliveries = deliveries.flatMap((delivery): object[] => {
    if (delivery.type === 'queryResult') return [{ ...delivery, revision: 0 }];
    const isDoneOutcome = delivery.type === 'outcome' && delivery.outcome.type === 'done';
    if (isDoneOutcome || delivery.type === 'snapshot') return [{ ...delivery, revision: 0 }];
    return ['outcome', 'failure', 'events', 'sessionEnded'].includes(delivery.type)
      ? [delivery]
      : [];
  });
  const seenRevisions = new Set<number>();
  const plain = JSON.parse(JSON.stringify(relevantDeliveries, toPlainJson), (key, value) => {
    if (isRevision(key, value) && value > since) seenRevisions.add(value);
    return value;
  });
  const rankByRevision = new Map(
    [...seenRevisions].sort((a, b) => a - b).map((revision, i) => [revision, i + 1]),
  );
  return JSON.parse(JSON.stringify(plain), (key, value) =>
    isRevision(key, value) ? (rankByRevision.get(value) ?? 0) : value,
  );
}

function isRevision(key: string, value: unknown): value is number {
  return REVISION_FIELDS.has(key) && typeof value === 'number';
}

/**
 * JSON replacer that resolves the lazy fields of events, flattens chunked name lists, and renames
 * session IDs so that they are treated as revisions.
 */
function toPlainJson(key: string, value: unknown): unknown {
  if (key === 'events') return (value as readonly object[]).map(toPlainEvent);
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

function toPlainEvent(event: object): object {
  const { stat, data } = event as { readonly stat: object; readonly data: Uint8Array };
  return { ...event, stat, data: Buffer.from(data).toString(), aclId: 0 };
}
