/**
 * The service catalog of the fake cluster. It tracks which session owns each instance ID, and
 * checks the incarnation or the owner on changes.
 */
import type { ErrorCode } from '../../../src/common/model/errors.js';
import type { FakeCluster, Operation, Outcome } from './fake-cluster.js';
import { errorDetail } from './fake-messages.js';

/** An instance with this tag is rejected, with the tag's value as the error code. */
export const REJECT_TAG = 'reject-with';

export interface FakeRegistration {
  readonly owner: number;
  readonly incarnation: number;
  state: number;
  /** The status of each check, by check ID. */
  checks?: Record<string, string>;
  maintenance?: string | undefined;
}

export function applyToCatalog(
  cluster: FakeCluster,
  session: number,
  operation: Operation,
): Outcome {
  const { register, updateInstance, transact } = operation;
  const revision = ++cluster.revision;
  const code = (register ?? updateInstance?.instance)?.tags?.[REJECT_TAG];
  if (code !== undefined) return { error: errorDetail(code as ErrorCode) };
  if (transact !== undefined) {
    const { path, owner } = transact.guards[0]!;
    if (owner !== cluster.catalog.get(path)?.owner) return { error: errorDetail('GUARD_FAILED') };
    cluster.catalog.delete(path);
    return { transact: { results: [], revision } };
  }
  if (register === undefined) return updateOrDeregister(cluster, operation);
  const { service, id } = register;
  cluster.catalog.set(`/services/${service}/${id}`, {
    owner: session,
    incarnation: revision,
    ...toHealth(register),
  });
  const instance = {
    ...register,
    checks: (register.checks ?? []).map((check) => ({ ...check, probers: [] })),
    maintenance: [],
    reasons: [],
    annotations: {},
    revision,
    createRevision: revision,
    incarnation: revision,
  };
  return { register: { instance: instance as never, revision, tookOver: false } };
}

function updateOrDeregister({ catalog, revision }: FakeCluster, operation: Operation): Outcome {
  const { updateInstance, deregister } = operation;
  const spec = updateInstance?.instance;
  const target = spec ?? deregister;
  const path = `/services/${target?.service}/${target?.id}`;
  const registration = catalog.get(path);
  const { incarnation = 0 } = updateInstance ?? deregister ?? {};
  if (registration === undefined) return { error: errorDetail('NO_NODE') };
  if (incarnation > 0 && registration.incarnation !== incarnation)
    return { error: errorDetail('REPLACED') };
  if (spec === undefined) catalog.delete(path);
  else Object.assign(registration, toHealth(spec));
  return { done: revision };
}

function toHealth({ state, checks = [], maintenance }: NonNullable<Operation['register']>) {
  const statuses = Object.fromEntries(checks.map(({ id, status }) => [id, status]));
  return { state, checks: statuses, maintenance };
}
