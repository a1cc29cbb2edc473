/** API operations on the links to other regions. */
import type * as wire from '../../common/gen/index.js';
import { type OperationsOf, readOperation, revisionResponse, writeOperation } from './operation.js';

type RegionMethod = 'Regions' | 'AddRegion' | 'RemoveRegion';

export const REGION_OPERATIONS: OperationsOf<Pick<wire.Services['Catalog'], RegionMethod>> = {
  Regions: readOperation(
    'regions',
    () => ({ type: 'regions' }),
    ({ local, time, links }, _, service) => {
      return { local, time, links, clusterId: service.status().clusterEpoch.clusterId };
    },
  ),
  AddRegion: writeOperation(({ region, endpoints, services, actor, reason }) => {
    return { kind: 'addRegion', region, endpoints, services, actor, reason };
  }, revisionResponse),
  RemoveRegion: writeOperation(
    ({ region, actor, reason }) => ({ kind: 'removeRegion', region, actor, reason }),
    revisionResponse,
  ),
};
