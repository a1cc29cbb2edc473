/** Applies the members' limit on deregistrations to the sum of the changes of one run. Pure. */
import type { Instance, ServiceLoss } from '../../../client/index.js';
import { isExcessiveLoss } from '../../../common/catalog/capacity-guard.js';
import { isCapacity } from '../../../common/catalog/routing.js';
import { coversService, type Host, toHostKey } from '../../../common/model/hosts.js';
import { Failure } from '../../errors.js';
import type { ServiceState } from './ownership.js';
import type { Change } from './plan.js';
import { getServiceKey, type ResourceOf, toInstanceFields } from './resources.js';

export class DeregistrationGuard {
  /** By service, its size before the run, and how many of its instances the run removes. */
  readonly #losses = new Map<string, ServiceLoss>();

  /** Throws if the plan deletes too many instances. Each undrained creation offsets a deletion. */
  constructor(changes: readonly Change[], services: ReadonlyMap<string, ServiceState>) {
    const instanceChanges = changes.flatMap(({ action, resource }) =>
      resource.kind === 'Instance' ? { action, resource } : [],
    );
    for (const [service, items] of Map.groupBy(instanceChanges, (it) =>
      getServiceKey(it.resource),
    )) {
      const deletions = items.filter(({ action }) => action === 'delete');
      if (deletions.length === 0) continue;
      const ids = new Set(deletions.map(({ resource }) => toInstanceFields(resource).id));
      const created = items.flatMap((it) => (it.action === 'create' ? it.resource : []));
      const toLoss = (list: readonly Instance[], added: number) => {
        const leaving = Math.max(0, list.filter(({ id }) => ids.has(id)).length - added);
        return { service, instances: list.length, leaving };
      };
      const state = services.get(service)!;
      const drained = created.filter((resource) => isDrainedOnCreation(resource, state));
      const hint =
        drained[0] &&
        `${drained[0].name} would be created drained: run \`rollcall undrain\` first, or add --force`;
      this.add(toLoss(state.instances, created.length));
      const healthy = state.instances.filter(isCapacity);
      checkLoss(toLoss(healthy, created.length - drained.length), 'healthy instances', hint);
    }
  }

  /** Counts the loss of the next change, and throws if the sum is too large. */
  add(loss: ServiceLoss): void {
    const earlier = this.#losses.get(loss.service);
    const sum = earlier ? { ...earlier, leaving: earlier.leaving + loss.leaving } : loss;
    checkLoss(sum, 'instances');
    this.#losses.set(loss.service, sum);
  }
}

/** Returns whether an existing drain of the instance's ID or host would apply to it. */
function isDrainedOnCreation(resource: ResourceOf<'Instance'>, state: ServiceState): boolean {
  const { service, id, host, address } = toInstanceFields(resource);
  const coversInstance = ({ name, agents, drain }: Host) =>
    drain !== undefined &&
    coversService(drain.services, service) &&
    [name, ...agents.map((agent) => agent.address)]
      .map(toHostKey)
      .includes(toHostKey(host || address));
  return state.overrides.some((it) => it.id === id) || (state.hosts ?? []).some(coversInstance);
}

function checkLoss(loss: ServiceLoss, noun: string, hint?: string): void {
  if (!isExcessiveLoss(loss)) return;
  throw new Failure(
    `the files would deregister ${loss.leaving} of ${loss.instances} ${noun} of ${loss.service}`,
    hint ?? 'add what is missing to the files, or add --force',
  );
}
