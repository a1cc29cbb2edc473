/**
 * Factories for test instances and their tree nodes. They fill in defaults for every field that a
 * test does not set.
 */

import { applySpecDefaults } from '../../../src/common/catalog/registration-spec.js';
import { buildInstance, encodeInstance, instancePath } from '../../../src/common/codec/instance.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../../src/common/model/instance.js';
import type { NodeStat, TreeNode } from '../../../src/common/model/node.js';
import { fromStatMessage } from '../../../src/common/rpc/proto-conversions.js';

const DEFAULT_FIELDS = { service: 'web', id: 'blue', address: '127.0.0.1', port: 41873 };

export function spec(fields: Partial<InstanceSpec> = {}): InstanceSpec {
  return applySpecDefaults({ ...DEFAULT_FIELDS, ...fields });
}

export function instance(fields: Partial<Instance> = {}): Instance {
  const revision = asRevision(118);
  const revisions = { createRevision: revision, modifyRevision: revision, incarnation: revision };
  const stat = { ...fromStatMessage(undefined), ...revisions };
  return { ...buildInstance(spec(fields), { stat }), ...fields };
}

export function instanceNode(
  fields: Partial<InstanceSpec> = {},
  stat: Partial<NodeStat> = {},
): TreeNode {
  const instanceSpec = spec(fields);
  const path = instancePath(instanceSpec.service, instanceSpec.id);
  return {
    path,
    data: encodeInstance(instanceSpec),
    stat: { ...fromStatMessage(undefined), ...stat },
  };
}
