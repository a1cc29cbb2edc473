/** A factory for instances as a registration through Consul's API stores them. */
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import {
  type ConsulServiceData,
  encodeConsulServiceData,
  fromConsulWeight,
  toInstanceTags,
} from '../../../../src/protocols/consul-common/metadata.js';
import { instance } from '../../builders/instance.js';

/** The instance is registered from the machine 10.9.9.9. */
export function consulInstance(
  data: Partial<ConsulServiceData> = {},
  fields: Partial<Instance> = {},
): Instance {
  const { checks = [], maintenance = [] } = fields;
  const { id = 'w1', tags = [], weights } = data;
  return instance({
    id,
    tags: toInstanceTags(tags, {}),
    weight: fromConsulWeight(weights?.Passing ?? 1),
    extension: {
      health: { checks, maintenance, revision: asRevision(1) },
      definitions: new Map(),
      protocolData: encodeConsulServiceData({ meta: [], ...data, id, tags }),
      owner: { host: '10.9.9.9', identities: [] },
    },
    ...fields,
  });
}
