import { expect, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../../src/catalog/service-view.js';
import { getResource, getResponse } from '../../../../src/protocols/xds/encodings.js';
import { instance } from '../../../support/instance.js';

test('streams share one response for each zone with instances, and one for all other zones', () => {
  const type = 'ClusterLoadAssignment';
  const state = {
    instances: [instance({ zone: 'a' })],
    settings: UNSET_SETTINGS,
    revision: 1,
    lastChangeRevision: 1,
    clusterEpoch: 'c.1',
    since: () => undefined,
  };
  const respond = (zone: string, version = 'c.1:1') =>
    getResponse(type, [getResource({ type, name: 'web' }, { ...state }, zone)], version);
  expect(new Set(['a', 'x', 'a', 'y', ''].map((zone) => respond(zone))).size).toBe(2);
  expect(respond('a', 'c.1:2')).not.toEqual(respond('a'));
});
