/**
 * The service catalog of the fake cluster. It tracks which session owns each instance ID, and
 * checks the incarnation or the owner on changes.
 */
import type { FakeCluster, Operation, Outcome } from './fake-cluster.js';
import { errorDetail } from './fake-messages.js';

export interface FakeRegistration {
  readonly owner: number;
  readonly incarnation: number;
  state: number;
  /** The status of each check, by check ID. */
  checks?: Record<string, string>;
}

export function applyToCatalog(
  cluster: FakeCluster,
  session: number,
  operation: Operation,
): Outcome {
  const { register, transact } = operation;
  const revision = ++cluster.revision;
  if (transact !== undefined) {
    const { path, owner } = transact.guards[0]!;
    if (owner !== cluster.catalog.get(path)?.owner) return { error: errorDetail('GUARD_FAILED') };
    cluster.catalog.delete(path);
    return { transact: { results: [], revision } };
  }
  if (register === undefined) return updateOrDeregister(cluster, operation);
  const { service, id, state } = register;
  cluster.catalog.set(`/services/${service}/${id}`, {
    owner: session,
    incarnation: revision,
    state,
    checks: Object.fromEntries((register.checks ?? []).map(({ id, status }) => [id, status])),
  });
  const instance = {
    ...register,
    maintenance: [],
    revision,
    createRevision: revision,
    incarnation: revision,
  };
  return { register: { instance: instance as never, revision, tookOver: false } };
}

function updateOrDeregister({ catalog, revision }: FakeCluster, operation: Operation): Outcome {
  const { updateInstance, reportCheck, deregister } = operation;
  const spec = updateInstance?.instance;
  const target = spec ?? reportCheck ?? deregister;
  const path = `/services/${target?.service}/${target?.id}`;
  const registration = catalog.get(path);
  const { incarnation = 0 } = updateInstance ?? reportCheck ?? deregister ?? {};
  if (registration === undefined) return { error: errorDetail('NO_NODE') };
  if (incarnation > 0 && registration.incarnation !== incarnation)
    return { error: errorDetail('REPLACED') };
  const check = reportCheck?.check;
  if (check) registration.checks = { ...registration.checks, [check.id]: check.status };
  else if (spec === undefined) catalog.delete(path);
  else registration.state = spec.state;
  return { done: revision };
}
