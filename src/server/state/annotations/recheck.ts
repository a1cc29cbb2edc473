/**
 * Maintains the annotation `recheckRevision`. A server is often restarted during its drain, so a
 * check's last result may be that of the previous process. When the drain ends, the annotation asks
 * the runners for new results, and each earlier success is stored as critical and pending. Readers
 * therefore need no rule of their own.
 *
 * Invariant: while an instance has the annotation, a check that `canRecheck` is critical unless its
 * result has the same revision. Other checks never hold an instance back.
 */
import { isInstancePath } from '../../../common/codec/instance.js';
import { RECHECK_VERSION } from '../../../common/model/cluster-version.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { canRecheck, type HealthCheck } from '../../../common/model/health-check.js';
import type { ApplyContext } from '../apply-context.js';
import { isHostEntryPath } from './host-checks.js';

const PENDING = {
  status: 'critical',
  output: 'no result since the drain ended',
  pending: true,
} as const;

export function annotateRechecks(context: ApplyContext): void {
  const { state, time } = context;
  if (state.version.current < RECHECK_VERSION) return;
  for (const event of context.events) {
    const { path } = event;
    const extension = event.extension && state.extensions.get(path);
    if (extension === undefined) continue;
    const { health } = extension;
    const revision = endsDrain(event, context)
      ? String(context.revision)
      : health.annotations?.recheckRevision;
    if (revision === undefined) continue;
    const node = state.nodes.get(path)!;
    const isOutdated = (check: HealthCheck) =>
      canRecheck(check) && check.recheckRevision !== Number(revision);
    if (!health.checks.some(isOutdated)) {
      context.annotate(node, 'recheckRevision', undefined);
      continue;
    }
    const isWithheld = (check: HealthCheck) => isOutdated(check) && check.status !== 'critical';
    if (health.checks.some(isWithheld)) {
      const checks = health.checks.map((it) =>
        isWithheld(it) ? { ...it, ...PENDING, since: time } : it,
      );
      context.amendHealth(node, { ...health, checks });
    }
    context.annotate(node, 'recheckRevision', revision);
    // Fail-open must not serve a server that is still starting.
    context.annotate(node, 'neverPassed', 'true');
  }
}

/**
 * The checks of a host also apply to instances that were not drained, and an instance whose session
 * has ended has no runner.
 */
function endsDrain({ type, path }: TreeEvent, { state }: ApplyContext): boolean {
  if (type !== 'overridden' || state.getOverride(path) !== undefined) return false;
  if (!isInstancePath(path) || isHostEntryPath(path)) return false;
  return state.ownerOf(state.nodes.get(path)!)?.placeholderKind === undefined;
}
