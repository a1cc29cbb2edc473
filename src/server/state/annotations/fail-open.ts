/**
 * Maintains the annotation `failOpen` (`catalog/fallback.ts`): while too few instances are healthy,
 * those that only fail their checks are served. The usual cause is a dependency that all share.
 */
import { selectFallback } from '../../../common/catalog/fallback.js';
import { comparePaths } from '../../../common/model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { iterateChildren, type NodeRecord } from '../node-table.js';

/** `changed` has the paths of the changed instances, and the service's if its settings changed. */
export function annotateFailOpen(
  service: NodeRecord,
  changed: ReadonlySet<string>,
  context: ApplyContext,
): void {
  const { nodes, services, extensions } = context.state;
  const policy = services.getPolicy(service);
  const isAnnotated = (path: string) => extensions.get(path)?.health.annotations?.failOpen;
  let outdated: string[];
  if (policy.failOpen) {
    const groups = services.getCounts(service).listGroups();
    const served = new Set(selectFallback(groups, policy).failOpen);
    outdated = groups
      .filter((group) => served.has(group) !== Boolean(group.annotations?.failOpen))
      .flatMap(({ instances }) => [...instances.keys()]);
  } else if (changed.has(service.path))
    outdated = Array.from(iterateChildren(service), ({ path }) => path).filter(isAnnotated);
  else outdated = [...changed].filter(isAnnotated);
  for (const path of outdated.sort(comparePaths)) {
    context.annotate(nodes.get(path)!, 'failOpen', isAnnotated(path) ? undefined : 'true');
    services.update(service, path);
  }
}
