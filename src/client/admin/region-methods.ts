/** The admin methods for the links to other regions. */

import { check } from '../../common/model/check-options.js';
import type { RegionLink } from '../../common/model/regions.js';
import { services } from '../../common/rpc/service-definitions.js';
import { checkObject, checkOptions, normalizeEndpoint } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { AdminRpc } from './admin-rpc.js';

export function createRegionMethods(
  rpc: AdminRpc,
): Pick<api.Admin, 'regions' | 'addRegion' | 'removeRegion'> {
  return {
    async regions(options = {}) {
      checkOptions('admin read', options);
      const { local, clusterId, time, links } = await rpc.read(
        services.Catalog.Regions,
        rpc.readOptions(options),
        options,
      );
      return { local, clusterId, time, links: links as RegionLink[] };
    },
    async addRegion(region, options) {
      checkObject('options', options);
      checkOptions('admin addRegion', options);
      const { endpoints, services: names, ...callOptions } = options;
      const isList =
        Array.isArray(endpoints) && endpoints.every((text) => typeof text === 'string');
      check('endpoints', isList, 'an array of HOST:PORT');
      const request = { region, endpoints: endpoints.map(normalizeEndpoint), services: names };
      return (await rpc.write(services.Catalog.AddRegion, request, callOptions)).revision;
    },
    async removeRegion(region, options = {}) {
      checkOptions('admin write', options);
      return (await rpc.write(services.Catalog.RemoveRegion, { region }, options, 'once')).revision;
    },
  };
}
