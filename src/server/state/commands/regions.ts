/** Applies the commands of regions (`model/regions.ts`). They are the only ones that write copies. */

import { decodeHostPort } from '../../../common/codec/instance.js';
import type { ImportRow } from '../../../common/codec/regions.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { toAnnotations } from '../../../common/model/annotations.js';
import { QUOTED_HINTS_VERSION } from '../../../common/model/cluster-version.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import { EMPTY_EXTENSION } from '../../../common/model/extension-changes.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { qualifyName } from '../../../common/model/namespace.js';
import { childPath, parentPath, validateName } from '../../../common/model/path.js';
import {
  type AddRegion,
  type Copy,
  getCopyRegion,
  type ImportStatus,
  type ImportUpdate,
  type NameRegion,
  REGION_LINKS_MAX,
  type RemoveRegion,
  toOriginalId,
  type UpdateImports,
} from '../../../common/model/regions.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { readRegionPolicy } from '../regions/failover.js';
import { toServicePath } from '../regions/tables.js';
import { ensureService } from './service-nodes.js';

const NEW_IMPORT = {
  table: 'import',
  state: 'pending',
  error: '',
  clusterEpoch: '',
  copies: 0,
  selectedSince: 0,
} as const;

/** Links and the settings of services refer to the name, so it is fixed while there are links. */
export function applyNameRegion({ region }: NameRegion, { state }: ApplyContext): Outcome {
  const { links, name, localName } = state.regions;
  if (region === localName) return DONE;
  if (!links.isEmpty)
    return rejected(
      'INVALID_ARGUMENT',
      `region ${localName} has links, so it cannot be renamed to ${region}: start the member with --region ${localName}, or remove the links`,
    );
  name.set({ table: 'regionName', region });
  return DONE;
}

export function applyAddRegion(body: AddRegion, context: ApplyContext): Outcome {
  const { region, endpoints, services } = body;
  const { root, revision, time, state } = context;
  const { regions } = state;
  if (region === regions.localName)
    return rejected(
      'INVALID_ARGUMENT',
      `${region} is this cluster's own region: give each cluster its own name with \`serve --region\``,
    );
  if (!regions.links.get(root, region) && regions.links.all().length >= REGION_LINKS_MAX)
    return rejected(
      'TOO_LARGE',
      `the limit of ${REGION_LINKS_MAX} region links is reached: remove one first`,
    );
  const ephemeral = services
    .map((service) => toServicePath({ root, service }))
    .flatMap((path) => [path, parentPath(path)!])
    .find((path) => state.nodes.get(path)?.kind === 'ephemeral');
  if (ephemeral !== undefined) return rejected('NO_CHILDREN_FOR_EPHEMERALS', ephemeral);
  const dropped = regions
    .listImports(root, region)
    .filter(({ service }) => !services.includes(service));
  const rejection = removeImports(dropped, context);
  if (rejection !== undefined) return rejection;
  regions.links.set({ table: 'regionLink', root, region, endpoints, clusterId: '', revision });
  for (const service of services) {
    const row = regions.getImport(root, region, service) ?? {
      ...NEW_IMPORT,
      root,
      region,
      service,
      unconfirmedSince: time,
    };
    // The new link must confirm every import. That write also pins the remote cluster.
    regions.imports.set({
      ...row,
      unconfirmedSince: row.unconfirmedSince || time,
      error: '',
      revision,
    });
  }
  context.audit('regionAdd', region, body);
  return DONE;
}

export function applyRemoveRegion(body: RemoveRegion, context: ApplyContext): Outcome {
  const { regions } = context.state;
  const link = regions.links.get(context.root, body.region);
  if (link === undefined) return rejected('NO_NODE', `the link to region ${body.region}`);
  const rejection = removeImports(regions.listImports(link.root, link.region), context);
  if (rejection !== undefined) return rejection;
  regions.links.remove(link);
  context.audit('regionRemove', body.region, body);
  return DONE;
}

/** Removes imports with their copies, unless a service's settings depend on one of them. */
function removeImports(
  rows: readonly ImportRow[],
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { state } = context;
  const needed = rows.find((row) => {
    const service = state.nodes.get(toServicePath(row));
    return service && readRegionPolicy(state, service)?.regions.includes(row.region);
  });
  if (needed !== undefined) {
    // A session stores the rejection, so members of both versions must write the same text.
    const command =
      state.version.current >= QUOTED_HINTS_VERSION
        ? inlineCommand`rollcall services set ${needed.service} --regions ""`
        : '`rollcall services set $S --regions ""`'.replace('$S', () => needed.service);
    return rejected(
      'INVALID_ARGUMENT',
      `${needed.service} has ${needed.region} among its regions, so it must stay imported: change that setting first, or turn failover off with ${command}`,
    );
  }
  for (const row of rows) {
    for (const node of state.regions.listNodes(row)) context.delete(node, 'operator');
    state.regions.imports.remove(row);
  }
  return undefined;
}

/** No ACL or quota applies, because a rejected update would leave outdated copies. */
export function applyUpdateImports(body: UpdateImports, context: ApplyContext): Outcome {
  const { region, term, clusterId, updates } = body;
  const { regions } = context.state;
  const link = regions.links.get(context.root, region);
  const getRow = ({ service }: ImportUpdate) => regions.getImport(context.root, region, service);
  if (
    link?.revision !== body.revision ||
    term !== context.term ||
    updates.some((update) => getRow(update)?.revision !== update.revision)
  )
    return rejected('BAD_VERSION', `the link to region ${region}`);
  if (!updates.every((update) => isWellFormed(update, region)))
    return rejected('INVALID_ARGUMENT', `an update from region ${region} has an invalid copy`);
  if (link.clusterId === '' && clusterId !== '') regions.links.set({ ...link, clusterId });
  for (const update of updates) applyUpdate(getRow(update)!, update, context);
  return DONE;
}

function isWellFormed({ removedIds, written }: ImportUpdate, region: string): boolean {
  const isValidId = (id: string) =>
    getCopyRegion(id) === region && toOriginalId(id) !== '' && validateName(id) === undefined;
  return (
    removedIds.every(isValidId) &&
    written.every(({ id, data }) => isValidId(id) && decodeHostPort(data))
  );
}

function applyUpdate(previous: ImportRow, update: ImportUpdate, context: ApplyContext): void {
  const { removedIds, written, ...status } = update;
  const { nodes } = context.state;
  const row = { ...previous, ...status };
  const path = toServicePath(row);
  for (const id of removedIds) {
    const node = nodes.get(childPath(path, id));
    if (node !== undefined) context.delete(node, 'client');
  }
  for (const copy of written) writeCopy(row, copy, context);
  storeImport(row, context);
}

function writeCopy(
  row: ImportRow,
  { id, data, protocolData, primary }: Copy,
  context: ApplyContext,
): void {
  const { revision, state } = context;
  const service = ensureService(qualifyName(row.root, row.service), context);
  const path = childPath(service.path, id);
  const derived = state.extensions.get(path)?.health.annotations;
  const annotations = toAnnotations({ ...derived, primary, staleSince: getStaleSince(row) });
  const health = { ...EMPTY_EXTENSION.health, revision, ...(annotations && { annotations }) };
  const extension = { ...EMPTY_EXTENSION, health, ...(protocolData && { protocolData }) };
  const node = state.nodes.get(path);
  if (node === undefined) {
    const fields = { kind: 'persistent', owner: NO_SESSION, ttlMs: 0, acl: [] } as const;
    context.create(service, { ...fields, path, data, extension, incarnation: revision });
    return;
  }
  context.setExtension(node, extension);
  context.setData(node, data);
}

function getStaleSince({ state, unconfirmedSince }: ImportStatus): string | undefined {
  return state === 'current' ? undefined : String(unconfirmedSince);
}

function storeImport(row: ImportRow, context: ApplyContext): void {
  const { state, revision } = context;
  const nodes = state.regions.listNodes(row);
  const staleSince = getStaleSince(row);
  if (staleSince !== getStaleSince(state.regions.getImport(row.root, row.region, row.service)!))
    for (const node of nodes) context.annotate(node, 'staleSince', staleSince);
  state.regions.imports.set({ ...row, revision, copies: nodes.length });
}

/**
 * Marks the copies of a restored state as stale. They lose their cluster epoch, or they would be
 * taken for newer than a remote restore. `backupTime` is in Unix milliseconds.
 */
export function distrustCopies(context: ApplyContext, backupTime: number): void {
  const error = 'the copies were restored from a backup';
  for (const row of context.state.regions.imports.all()) {
    const unconfirmedSince = row.unconfirmedSince || backupTime;
    const status =
      row.state === 'current' && ({ state: 'stale', unconfirmedSince, error } as const);
    storeImport({ ...row, ...status, clusterEpoch: '' }, context);
  }
}
