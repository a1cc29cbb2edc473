/** Applies the commands of regions to a state machine, as a leader's importer would. */
import { applyFilter, decodeInstances } from '../../../src/common/catalog/instance-filter.js';
import { route } from '../../../src/common/catalog/routing.js';
import { encodeInstance } from '../../../src/common/codec/instance.js';
import { encodeSettings } from '../../../src/common/codec/service-settings.js';
import type { InstanceSpec } from '../../../src/common/model/instance.js';
import type { Copy, ImportUpdate, UpdateImports } from '../../../src/common/model/regions.js';
import { NO_SETTINGS } from '../../../src/common/model/settings.js';
import { spec } from '../builders/instance.js';
import { HostDriver } from './hosts.js';

export const AUTHOR = { actor: 'ann', reason: '' };

export function copy(id: string, fields: Partial<InstanceSpec> = {}): Copy {
  return { id, data: encodeInstance(spec({ id, address: '10.1.0.1', ...fields })) };
}

export function addRegion(region: string, services = ['web']) {
  return { kind: 'addRegion', region, endpoints: ['remote:8655'], services, ...AUTHOR } as const;
}

export function setFields(fields: Readonly<Record<string, string>>) {
  const data = encodeSettings({ ...NO_SETTINGS, fields });
  return { kind: 'setSettings', service: 'web', version: -1, data, ...AUTHOR } as const;
}

export class RegionDriver extends HostDriver {
  /** Creates the region east, whose service `web` fails over to west. */
  static create(): RegionDriver {
    const driver = new RegionDriver();
    driver.apply({ kind: 'nameRegion', region: 'east' });
    driver.apply(addRegion('west'));
    driver.apply(setFields({ regions: 'east,west' }));
    return driver;
  }

  toUpdate(region: string, fields: Partial<ImportUpdate>): UpdateImports {
    const link = this.tree.regions.listLinks('/').find((row) => row.region === region);
    const status = {
      state: 'current',
      unconfirmedSince: 0,
      error: '',
      clusterEpoch: 'c.1',
    } as const;
    const update = {
      ...status,
      service: 'web',
      revision: link?.imports[0]?.revision ?? 0,
      removedIds: [],
      written: [],
      ...fields,
    };
    return {
      kind: 'updateImports',
      region,
      term: this.term,
      revision: link?.revision ?? 0,
      clusterId: 'c',
      updates: [update],
    };
  }

  /** Returns the IDs of the endpoints of `web`. */
  endpoints(): string[] {
    const { nodes } = this.tree.children('/services/web', {
      limit: 1e6,
      bytesMax: 1e9,
      withData: true,
    })!;
    return route(applyFilter(decodeInstances(nodes), undefined)).endpoints.map(({ id }) => id);
  }
}
