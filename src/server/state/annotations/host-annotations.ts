/**
 * Maintains the annotations `host`, `hostAddress` and `drainedHost` (`hosts/host-resolution.ts`),
 * for the instances that a log entry has written and for those whose host it has changed.
 */

import type { SuspectRow } from '../../../common/codec/auxiliary-table-rows.js';
import { decodeLocation, isInstancePath } from '../../../common/codec/instance.js';
import { toAnnotations } from '../../../common/model/annotations.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { EMPTY_EXTENSION } from '../../../common/model/extension-changes.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { comparePaths } from '../../../common/model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { findHostAddress, resolveHost } from '../hosts/host-resolution.js';
import type { NodeRecord } from '../node-table.js';

export function updateHostAnnotations(context: ApplyContext): void {
  const { hosts, hostIndex, nodes, suspects } = context.state;
  const changedHosts = hosts.takeChanged();
  let written: Set<string> | undefined;
  for (const event of context.events)
    if (mayChangeHost(event, context)) written = (written ?? new Set<string>()).add(event.path);
  if (written === undefined && changedHosts.length === 0) return;
  const others = changedHosts.flatMap(({ root, name }) => [...hostIndex.find(root, name)]);
  for (const path of [...new Set([...(written ?? []), ...others])].sort(comparePaths)) {
    const node = nodes.get(path);
    if (node !== undefined) annotateHost(node, written?.has(path) === true, context);
  }
  for (const { root, name } of changedHosts)
    for (const row of suspects.findByHost(root, name))
      if (row.source === 'session') annotateSuspect(row, context);
}

/** The result is stored, because it depends on permissions that can change without an event. */
function annotateSuspect(row: SuspectRow, { state }: ApplyContext): void {
  const { extension = EMPTY_EXTENSION } = row;
  const { annotations: previous, ...rest } = extension.health;
  const { host, drainedHost } = resolveHost(state, row.path, decodeLocation(row.data));
  if (previous?.host === host && previous?.drainedHost === drainedHost) return;
  const annotations = toAnnotations({ ...previous, host, drainedHost });
  const health = { ...rest, ...(annotations && { annotations }) };
  state.suspects.add({ ...row, extension: { ...extension, health } });
}

/** A suspect that is listed again has the annotations that it had when it timed out. */
function mayChangeHost({ type, path, extension }: TreeEvent, { state }: ApplyContext): boolean {
  if (type !== 'created' && type !== 'changed') return false;
  const annotations = extension?.health.annotations;
  if ((annotations?.host ?? annotations?.hostAddress ?? annotations?.drainedHost) !== undefined)
    return true;
  const { hosts } = state;
  return hosts.size > 0 && hosts.hasRows(extractNamespaceRoot(path)) && isInstancePath(path);
}

function annotateHost(node: NodeRecord, hasEvent: boolean, context: ApplyContext): void {
  const { state, revision } = context;
  const { path } = node;
  const location = decodeLocation(node.data);
  const annotations = resolveHost(state, path, location);
  const previous = state.extensions.get(path)?.health.annotations;
  const isNewDrain = state.getOverride(path, annotations)?.revision === revision;
  if (!hasEvent && (isNewDrain || previous?.drainedHost !== annotations.drainedHost))
    context.emit('overridden', node, 'operator');
  context.annotate(node, 'host', annotations.host);
  context.annotate(node, 'hostAddress', location && findHostAddress(state, path, location));
  context.annotate(node, 'drainedHost', annotations.drainedHost);
}
