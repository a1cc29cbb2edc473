/** The model of the suspect table: how suspects begin, are listed and unlisted, and end. */
import { getSuspectTimeoutMs } from '../../../../src/codec/balancing-fields.js';
import {
  decodeHostPort,
  decodeSpec,
  isInstancePath,
  markAsSuspect,
} from '../../../../src/codec/instance.js';
import { decodeSettings } from '../../../../src/codec/settings.js';
import type { DropSuspects, ReportTimeout, UpdateSuspect } from '../../../../src/model/command.js';
import type { TreeEvent } from '../../../../src/model/event.js';
import { SUSPECT_TIMEOUT_MS_MAX } from '../../../../src/model/limits.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type { Outcome } from '../../../../src/model/outcome.js';
import { comparePaths, parentPath } from '../../../../src/model/path.js';
import { type ModelState, type ModelSuspect, refused, type Work } from './work.js';

const DONE: Outcome = { type: 'done' };
const decoder = new TextDecoder();

/**
 * Returns which check timed out (session or probe) if the data belongs to a listed suspect,
 * otherwise undefined.
 */
export function listedSource(data: Uint8Array): ModelSuspect['source'] | undefined {
  if (decodeHostPort(data) === undefined) return undefined;
  const { suspect } = JSON.parse(decoder.decode(data));
  return suspect === 'session' || suspect === 'probe' ? suspect : undefined;
}

/** Returns the node's data as a listed suspect, or undefined if it does not become one. */
export function begin(
  { path, data }: TreeNode,
  source: ModelSuspect['source'],
  work: Work,
): Uint8Array | undefined {
  if (!isInstancePath(path)) return undefined;
  const fields = decodeSettings(work.get(parentPath(path)!)!.data)?.fields ?? {};
  const marked = getSuspectTimeoutMs(fields) === 0 ? undefined : markAsSuspect(data, { source });
  if (marked !== undefined) work.setSuspect({ path, source, revision: work.at.revision, data });
  return marked;
}

/** Opens the session that owns listed suspects. Its id is the current revision. */
export function addPlaceholder({ at: { revision }, state }: Work): number {
  const terms = { secret: '', timeoutMs: SUSPECT_TIMEOUT_MS_MAX, graceMs: 0 };
  const blank = { epoch: 1, isDetached: true, lastSeq: 0, lastRevision: revision };
  state.sessions!.set(revision, { ...terms, ...blank, isKeeper: true, results: new Map() });
  return revision;
}

export function reportTimeout({ service, id }: ReportTimeout, work: Work): Outcome {
  const node = work.get(`/services/${service}/${id}`);
  if (node === undefined) return refused('NO_NODE');
  if (work.at.session === 0 || node.stat.owner !== work.at.session) return refused('DENIED');
  const instance = decodeSpec(service, id, node.data);
  if (instance?.state !== 'UP' || instance.suspect === true) return DONE;
  const data = begin(node, 'probe', work) ?? markAsSuspect(node.data, { state: 'DOWN' });
  if (data !== undefined) work.set(node, data, 'loss');
  return DONE;
}

export function update({ path, revision, action }: UpdateSuspect, work: Work): Outcome {
  const suspect = work.suspects.get(path);
  if (suspect?.revision !== revision) return DONE;
  if (action === 'unlist') unlist(suspect, work);
  else if (action === 'end' || !list(suspect, work)) end(suspect, work);
  return DONE;
}

function list({ path, source, data }: ModelSuspect, work: Work): boolean {
  const marked = markAsSuspect(data, { source })!;
  const node = work.get(path);
  if (node !== undefined && source === 'probe') work.set(node, marked, 'loss');
  if (node !== undefined) return true;
  const service = work.get(parentPath(path)!);
  if (service === undefined || service.stat.kind === 'ephemeral') return false;
  const override = work.state.overrides.get(path);
  const isRefused =
    override?.action === 'deregister' && (override.until === 0 || override.until > work.at.time);
  if (isRefused || work.overQuota([path], marked.length, true) !== undefined) return false;
  const owner = addPlaceholder(work);
  const made = { kind: 'ephemeral', ttlMs: 0, owner, incarnation: owner, cause: 'loss' } as const;
  work.create(path, marked, made);
  return true;
}

function unlist({ path, source, data }: ModelSuspect, work: Work): void {
  const node = work.get(path);
  if (node === undefined) return;
  if (source === 'session') work.delete(node, 'loss');
  else if (listedSource(node.data)) work.set(node, markAsSuspect(data, { state: 'DOWN' })!, 'loss');
}

function end(suspect: ModelSuspect, work: Work): void {
  unlist(suspect, work);
  work.removeSuspect(suspect.path);
}

export function drop({ service }: DropSuspects, work: Work): Outcome {
  const path = `/services/${service}`;
  const suspects = select(work, (suspect) => parentPath(suspect.path) === path);
  if (work.get(path) === undefined && suspects.length === 0) return refused('NO_NODE');
  for (const suspect of suspects) {
    const node = work.get(suspect.path);
    if (node !== undefined && suspect.source === 'session') work.delete(node, 'operator');
  }
  for (const suspect of suspects) end(suspect, work);
  return { type: 'removed', nodes: suspects.length };
}

/**
 * Ends the suspects whose node, service or address was taken over or removed by the current entry.
 */
export function endObsolete(work: Work): void {
  if (work.suspects.size === 0) return;
  for (const { type, path, cause, data, stat } of [...work.events]) {
    if (type === 'overridden') continue;
    if (type === 'deleted' && cause !== 'reap' && parentPath(path) === '/services')
      for (const suspect of select(work, (one) => parentPath(one.path) === path))
        work.removeSuspect(suspect.path);
    if (!isInstancePath(path) || work.suspects.get(path)?.revision === work.at.revision) continue;
    if (type !== 'deleted' && work.state.sessions?.get(stat.owner)?.isKeeper) continue;
    work.removeSuspect(path);
    if (type === 'deleted' || cause === 'loss') continue;
    const address = addressOf(data);
    for (const suspect of select(work, (one) => addressOf(one.data) === address))
      end(suspect, work);
  }
}

/**
 * In black-box runs, derives the listed suspects from events. Only listed suspects produce events
 * when they end.
 */
export function absorb({ type, path, data, revision }: TreeEvent, state: ModelState): void {
  if (!isInstancePath(path)) return;
  const source = type === 'deleted' ? undefined : listedSource(data);
  const suspects = new Map(state.suspects);
  if (source === undefined) suspects.delete(path);
  else suspects.set(path, { path, source, revision, data });
  state.suspects = suspects;
}

function select(work: Work, matches: (suspect: ModelSuspect) => boolean): ModelSuspect[] {
  return [...work.suspects.values()].filter(matches).sort((a, b) => comparePaths(a.path, b.path));
}

function addressOf(data: Uint8Array): string | undefined {
  const place = decodeHostPort(data);
  return place && `${place.address} ${place.port}`;
}
