/** The rules that regions add to the writes of clients. */

import { checkImported } from '../../../common/catalog/region-lookup.js';
import {
  getFailoverPolicy,
  REGION_MINIMUM_FIELD,
  REGIONS_FIELD,
} from '../../../common/codec/balancing-fields.js';
import { isCopyPath } from '../../../common/codec/instance.js';
import type { RejectedOutcome } from '../../../common/model/command-outcome.js';
import { toClientName } from '../../../common/model/namespace.js';
import type { ServiceSettings } from '../../../common/model/settings.js';
import { type ApplyContext, rejected } from '../apply-context.js';

/** Rejects a write to the path of a copy, whether or not one exists there. */
export function checkNotCopy(path: string): RejectedOutcome | undefined {
  if (!isCopyPath(path)) return undefined;
  return rejected(
    'INVALID_ARGUMENT',
    `${path} is read-only, because IDs of the form @REGION:ID are copies from other regions: change the instance in its own region, or use another ID`,
  );
}

/** Rejects a change to settings whose failover could not happen. */
export function checkFailoverSettings(
  service: string,
  [before, { fields }]: readonly [ServiceSettings, ServiceSettings],
  { state: { regions }, root }: ApplyContext,
): RejectedOutcome | undefined {
  if ([REGIONS_FIELD, REGION_MINIMUM_FIELD].every((name) => before.fields[name] === fields[name]))
    return undefined;
  const names = getFailoverPolicy(fields)?.regions;
  if (names === undefined)
    return REGION_MINIMUM_FIELD in fields
      ? rejected(
          'INVALID_ARGUMENT',
          `${REGION_MINIMUM_FIELD} has no effect without ${REGIONS_FIELD}: set both, or remove both`,
        )
      : undefined;
  const { localName } = regions;
  if (!names.includes(localName))
    return rejected(
      'INVALID_ARGUMENT',
      `the regions ${names.join()} lack this cluster's own, ${localName}: list it first, or last to evacuate it`,
    );
  const error = names
    .filter((name) => name !== localName)
    .map((name) => checkImported(regions.toLookup(root, name, toClientName(service))))
    .find(Boolean);
  return error === undefined ? undefined : rejected('INVALID_ARGUMENT', error);
}
