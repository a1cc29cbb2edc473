/**
 * Maintains the annotation `neverPassed`, by which fail-open tells a server that is still starting
 * from one whose dependency has failed. It is recorded for every service, because an operator may
 * turn fail-open on only during the outage.
 *
 * Invariant: a registration inherits the annotation's absence from the instance or the suspect that
 * has its ID. Only a deregistration or the end of the suspect forgets that it has passed.
 */
import { isInstancePath } from '../../../common/codec/instance.js';
import { worstStatus } from '../../../common/model/health-check.js';
import type { ApplyContext } from '../apply-context.js';

/** Must run before the entry's registrations end the suspects that they replace. */
export function annotateNeverPassed(context: ApplyContext): void {
  const { nodes, extensions, suspects } = context.state;
  for (const event of context.events) {
    const { path } = event;
    const extension = event.extension && isInstancePath(path) && extensions.get(path);
    if (!extension) continue;
    const node = nodes.get(path)!;
    const earlier =
      node.createRevision === context.revision
        ? suspects.get(path)
        : (context.getPreviousVersion(node) ?? { extension });
    const hadPassed = earlier !== undefined && !earlier.extension?.health.annotations?.neverPassed;
    const hasPassed = hadPassed || worstStatus(extension.health.checks) !== 'critical';
    context.annotate(node, 'neverPassed', hasPassed ? undefined : 'true');
  }
}
