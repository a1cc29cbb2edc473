/**
 * Factories for test instances and their tree nodes. They fill in defaults for every field that a
 * test does not set.
 */

import { wholeSpec } from '../../src/catalog/spec.js';
import { encodeInstance, instanceAt, instancePath } from '../../src/codec/instance.js';
import { asRevision } from '../../src/model/ids.js';
import type { Instance, InstanceSpec } from '../../src/model/instance.js';
import type { NodeStat, TreeNode } from '../../src/model/node.js';
import { statFrom } from '../../src/rpc/convert.js';

const PLACE = { service: 'web', id: 'blue', address: '127.0.0.1', port: 41873 };

export function spec(fields: Partial<InstanceSpec> = {}): InstanceSpec {
  return wholeSpec({ ...PLACE, ...fields });
}

export function instance(fields: Partial<Instance> = {}): Instance {
  const revision = asRevision(118);
  const place = { createRevision: revision, modifyRevision: revision, incarnation: revision };
  const stat = { ...statFrom(undefined), ...place };
  return { ...instanceAt(spec(fields), { stat }), ...fields };
}

export function instanceNode(
  fields: Partial<InstanceSpec> = {},
  stat: Partial<NodeStat> = {},
): TreeNode {
  const whole = spec(fields);
  const path = instancePath(whole.service, whole.id);
  return { path, data: encodeInstance(whole), stat: { ...statFrom(undefined), ...stat } };
}
