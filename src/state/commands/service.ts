/**
 * Creates the nodes of a service on demand, with its first instance or its first settings, and
 * applies settings changes.
 */
import { isServicesRoot, servicePath } from '../../codec/instance.js';
import { ANY_VERSION, type SetSettings } from '../../model/command.js';
import { NO_SESSION } from '../../model/ids.js';
import { rootAbove } from '../../model/namespace.js';
import { CREATE, WRITE } from '../../model/node.js';
import type { DataSet, Refused } from '../../model/outcome.js';
import { parentPath } from '../../model/path.js';
import { NO_INCARNATION, refused, type Work } from '../apply-context.js';
import type { NodeRecord } from '../nodes.js';
import { NO_DATA } from '../row-store.js';

/**
 * Returns a rejection if the missing nodes among `paths` cannot be created. Call it before creating
 * any of them.
 */
export function makingProblem(
  paths: readonly string[],
  bytes: number,
  work: Work,
): Refused | undefined {
  const { nodes } = work.state;
  const missing = paths.filter((path) => nodes.get(path) === undefined);
  const nearest = nodes.get(paths[paths.length - missing.length - 1] ?? rootAbove(paths[0]!))!;
  if (nearest.kind === 'ephemeral') return refused('NO_CHILDREN_FOR_EPHEMERALS', nearest.path);
  if (!work.may(CREATE, nearest)) return refused('DENIED', nearest.path);
  return work.hasQuotas ? work.overQuotaBy(missing, bytes) : undefined;
}

/**
 * Returns the service's node, creating it if needed. It is a container, so it is reaped after its
 * last instance is gone unless it has settings.
 */
export function ensureService(service: string, work: Work, data: Uint8Array = NO_DATA): NodeRecord {
  const path = servicePath(service);
  const above = parentPath(path)!;
  const services = ensure(above, work.state.nodes.get(parentPath(above)!)!, {
    work,
    data: NO_DATA,
  });
  return ensure(path, services, { work, data });
}

function ensure(
  path: string,
  parent: NodeRecord,
  { work, data }: { readonly work: Work; readonly data: Uint8Array },
): NodeRecord {
  const { nodes } = work.state;
  if (nodes.get(path) === undefined) {
    work.create(parent, {
      path,
      data,
      kind: isServicesRoot(path) ? 'persistent' : 'container',
      owner: NO_SESSION,
      ttlMs: 0,
      acl: [],
      incarnation: NO_INCARNATION,
    });
  }
  return nodes.get(path)!;
}

/** Replaces a service's settings, which are the data of its node, by compare-and-set. */
export function applySettings(body: SetSettings, work: Work): DataSet | Refused {
  const path = servicePath(body.service);
  const node = work.state.nodes.get(path);
  const problem = node === undefined ? newProblem(body, path, work) : problemOf(body, node, work);
  if (problem !== undefined) return problem;
  work.audit('settings', body.service, body);
  if (node !== undefined) return { type: 'set', stat: work.setData(node, body.data) };
  return { type: 'set', stat: ensureService(body.service, work, body.data).stat };
}

function newProblem({ version, data }: SetSettings, path: string, work: Work): Refused | undefined {
  if (version > 0) return refused('BAD_VERSION', path);
  return makingProblem([parentPath(path)!, path], data.length, work);
}

function problemOf(
  { version, data }: SetSettings,
  node: NodeRecord,
  work: Work,
): Refused | undefined {
  const { path } = node;
  if (!work.may(WRITE, node)) return refused('DENIED', path);
  if (version !== ANY_VERSION && version !== node.version) return refused('BAD_VERSION', path);
  return work.overQuota(path, data.length - node.dataLength);
}
