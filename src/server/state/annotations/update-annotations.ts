/**
 * Derives the annotations of instances (`model/annotations.ts`) at the end of every log entry. The
 * rules read the entry's events instead of its command, because plain node writes can register
 * instances too. A registration replaces the annotations, so each rule restores its own.
 */

import {
  isInServicesTree,
  isInstanceOrCopyPath,
  isServicePath,
} from '../../../common/codec/instance.js';
import { comparePaths, parentPath } from '../../../common/model/path.js';
import type { ApplyContext } from '../apply-context.js';
import type { NodeRecord } from '../node-table.js';
import { annotateFailover } from '../regions/failover.js';
import { annotateFailOpen } from './fail-open.js';
import { updateHostAnnotations } from './host-annotations.js';
import { annotateHostChecks } from './host-checks.js';
import { updatePrimaries } from './primary.js';
import { annotateRechecks } from './recheck.js';

/** Each rule sees the annotations and the events of those before it. */
export function updateAnnotations(context: ApplyContext): void {
  const { suspects, services, hostIndex } = context.state;
  // This rule also runs without events, because a change of a host emits none itself.
  updateHostAnnotations(context);
  const suspectPaths = suspects.takeChanged();
  if (suspectPaths.length === 0 && !context.events.some(({ path }) => isInServicesTree(path)))
    return;
  annotateRechecks(context);
  annotateHostChecks(context);
  const changes = groupByService(context, suspectPaths.toSorted(comparePaths));
  for (const [service, paths] of changes) {
    for (const path of paths) services.update(service, path);
    annotateFailOpen(service, paths, context);
  }
  updatePrimaries(context);
  for (const [service, paths] of changes) annotateFailover(service, paths, context);
  hostIndex.onEvents(context.events);
}

/** Returns the changed paths of each existing service, including its own. */
function groupByService({ events, state }: ApplyContext, suspectPaths: readonly string[]) {
  const changes = new Map<NodeRecord, Set<string>>();
  for (const path of events.map((event) => event.path).concat(suspectPaths)) {
    const servicePath = isInstanceOrCopyPath(path) ? parentPath(path) : isServicePath(path) && path;
    const service = servicePath && state.nodes.get(servicePath);
    if (service) changes.set(service, (changes.get(service) ?? new Set()).add(path));
  }
  return changes;
}
