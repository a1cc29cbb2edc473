/** The dry run of a drain. It uses the functions of the commands, and changes nothing. */
import { instancePath, servicePath } from '../../common/codec/instance.js';
import { NO_AUTHOR } from '../../common/model/audit-records.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import type { DrainPreview, DrainTarget } from '../../common/model/hosts.js';
import { qualifyName } from '../../common/model/namespace.js';
import type { ApplyContext } from './apply-context.js';
import { authorizeCommand } from './commands/apply.js';
import { findDrainTarget } from './commands/hosts.js';
import { computeImpact } from './drain-guard.js';

/** The caller must have checked that the sender may read `service`, if the target has one. */
export function previewDrain(
  { host, service, ids }: DrainTarget,
  context: ApplyContext,
): DrainPreview | RejectedOutcome {
  const { state, root } = context;
  if (host === '') {
    const name = qualifyName(root, service);
    const node = state.nodes.get(servicePath(name));
    const nodes = ids.flatMap((id) => state.nodes.get(instancePath(name, id)) ?? []);
    const none = { service, up: 0, remaining: 0, withoutTraffic: 0, warning: '' };
    return { host, impacts: [node === undefined ? none : computeImpact(state, node, nodes)] };
  }
  const body = { kind: 'drainHost', host, until: 0, force: false, ...NO_AUTHOR } as const;
  const target = authorizeCommand(body, context) ?? findDrainTarget(body, context);
  if ('type' in target) return target;
  const impacts = [...Map.groupBy(target.nodes, ({ parent }) => parent!)].map(([node, nodes]) =>
    computeImpact(state, node, nodes),
  );
  return { host: target.row.name, impacts };
}
