/**
 * Derives the annotations of instances (`model/annotations.ts`) at the end of every log entry. The
 * rules read the entry's events instead of its command, because plain node writes can register
 * instances too. A registration replaces the annotations, so each rule restores its own.
 */

import { isInServicesTree } from '../../codec/instance.js';
import type { ApplyContext } from '../apply-context.js';
import { annotateFailover } from '../regions/failover.js';
import { annotateFailOpen } from './fail-open.js';
import { updateHostAnnotations } from './host-annotations.js';
import { annotateHostChecks } from './host-checks.js';
import { updatePrimaries } from './primary.js';

/** The rules in order. Each sees the annotations and the events of those before it. */
const RULES: readonly ((context: ApplyContext) => void)[] = [
  annotateHostChecks,
  annotateFailOpen,
  updatePrimaries,
];

export function updateAnnotations(context: ApplyContext): void {
  // This rule runs first and also without events, because a change of a host emits none itself.
  updateHostAnnotations(context);
  if (context.events.some(({ path }) => isInServicesTree(path)))
    for (const rule of RULES) rule(context);
  if (context.events.length === 0) return;
  annotateFailover(context);
  context.state.hostIndex.onEvents(context.events);
}
