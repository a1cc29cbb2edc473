/** Summarizes the claims to the primary role, whose rows can be on any page of a large service. */
import { isCurrentPrimary } from '../../../common/catalog/roles.js';
import { isRoutable } from '../../../common/catalog/routing.js';
import type { Instance } from '../../../common/model/instance.js';
import type { ServicePageView } from '../../../common/model/ui-views.js';

const LISTED_CLAIMANTS_MAX = 5;

export function isServedPrimary(instance: Instance): boolean {
  return isCurrentPrimary(instance) && isRoutable(instance);
}

export function summarizePrimary(instances: readonly Instance[]): Pick<ServicePageView, 'primary'> {
  const claimants = instances.filter(({ annotations }) => annotations?.primary !== undefined);
  if (claimants.length === 0) return {};
  const current = claimants.find(isCurrentPrimary);
  const otherIds = claimants.filter((it) => it !== current).map(({ id }) => id);
  return {
    primary: {
      ...(current && { current: current.id }),
      isServed: claimants.some(isServedPrimary),
      otherIds: otherIds.sort().slice(0, LISTED_CLAIMANTS_MAX),
      totalOthers: otherIds.length,
    },
  };
}
