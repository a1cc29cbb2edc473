/** Finds the part of the cluster that `rollcall status` covers, so that it claims no more. */

import type { Client } from '../../../client/index.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { DEFAULT_NAMESPACE } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import { resolveNamespace } from '../../command-helpers.js';

export interface StatusScope {
  readonly namespace: string;
  /** The lists of which the client's roles may hide a part. */
  readonly partial: readonly ('services' | 'groups')[];
}

export async function readScope({ admin }: Client): Promise<StatusScope> {
  const [services, groups] = await Promise.all([
    admin.access.explain({ verb: 'read', path: SERVICES_ROOT }),
    admin.access.explain({ verb: 'read', path: ROOT }),
  ]);
  const decisions = { services, groups };
  return {
    namespace: resolveNamespace(services.identities),
    partial: (['services', 'groups'] as const).filter(
      (list) => decisions[list].mode === 'enforce' && !decisions[list].isAllowed,
    ),
  };
}

/** Returns undefined for the whole default namespace. */
export function describeScope({ namespace, partial }: StatusScope): string | undefined {
  const parts = [
    ...(partial.length === 0 ? [] : [`the ${partial.join(' and ')} that you may read`]),
    ...(namespace === DEFAULT_NAMESPACE ? [] : [`the namespace ${namespace}`]),
  ];
  return parts.length === 0 ? undefined : `only ${parts.join(' in ')}`;
}
