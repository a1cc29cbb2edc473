/**
 * Queries of a key or a prefix, and their indexes. The tree has no tombstones, so the index includes
 * the last change to the child list in which a deleted key would have been. That change may concern
 * another key; a blocking query therefore checks the event history before it returns.
 */

import { RollcallError } from '../../../common/model/errors.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { asRevision } from '../../../common/model/id-types.js';
import { resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { getRejection } from '../../api/operation.js';
import type { CompatRequest } from '../../http-common/compat-api.js';
import { encodeInSlices, type Piece } from '../../http-common/response-body.js';
import { getSharedBody } from '../../http-common/response-body-cache.js';
import { CONSUL_KV_READ_BYTES_MAX } from '../limits.js';
import type { WaitOptions } from '../query-options.js';
import { findKeyInScope, holdsValue, keyToPath, listAncestors, type Scope } from './keys.js';
import {
  isAllowed,
  type KvContext,
  type KvSnapshot,
  type ReadScope,
  readParents,
  readSnapshot,
  toReadScope,
  toWatch,
} from './reader.js';
import { type EncodedListing, getSharedListing, type ListingSummary } from './shared-listings.js';
import { type Entry, listEntries, toEntries } from './transaction.js';

export interface KvFormat {
  /** Identifies the format among those of the same scope. */
  readonly key: string;
  /** Receives the entries in byte order of their keys. */
  serialize(entries: readonly Entry[]): Iterable<Piece>;
}

export interface KvQuery extends Scope {
  readonly withValues: boolean;
  readonly allowsStale: boolean;
  readonly wait: WaitOptions | undefined;
  readonly format: KvFormat;
}

const INDEX_ONLY: KvFormat = { key: 'index', serialize: () => [] };

export async function queryKeys(
  context: KvContext,
  query: KvQuery,
  longPoll: CompatRequest['longPoll'],
): Promise<EncodedListing> {
  const scope = toPermittedScope(context, query);
  const { wait, allowsStale, format } = query;
  const staleFrom = allowsStale ? (wait?.after ?? 0) : undefined;
  if (wait === undefined) return readEncoded(context, scope, format, staleFrom);
  const start = await findWatchStart(context, scope, { after: wait.after, staleFrom });
  const hasChanged =
    start === undefined ||
    (await longPoll((signal) =>
      waitForChange(context, scope, { start, waitMs: wait.waitMs, allowsStale, signal }),
    ));
  const listing = await readEncoded(context, scope, format, staleFrom);
  if (hasChanged || listing.lastChange > wait.after) return listing;
  // Clients take any new index for a change.
  return { ...listing, index: Math.min(listing.index, wait.after) };
}

/**
 * The prefix `app` also matches `app2`, so it needs permission to read their parent. A client
 * without that gets only `app` and the keys below it, much as Consul filters a listing.
 */
function toPermittedScope(context: KvContext, query: KvQuery): ReadScope {
  const scope = toReadScope(query, query.withValues);
  const endsInSegment = query.isPrefix && /[^/]$/.test(query.key);
  if (!endsInSegment || isAllowed(context, 'read', scope.base)) return scope;
  return { ...scope, base: keyToPath(query.key) };
}

/** Returns the revision after which to watch, or undefined if a key has changed already. */
async function findWatchStart(
  context: KvContext,
  scope: ReadScope,
  { after, staleFrom }: { readonly after: number; readonly staleFrom: number | undefined },
): Promise<number | undefined> {
  const listing = await readEncoded(
    context,
    { ...scope, withValues: false },
    INDEX_ONLY,
    staleFrom,
  );
  if (listing.lastChange > after) return undefined;
  return listing.index === after ? listing.revision : after;
}

async function readEncoded(
  context: KvContext,
  scope: ReadScope,
  format: KvFormat,
  staleFrom: number | undefined,
): Promise<EncodedListing> {
  const { service, time } = context.deps;
  context.lease.throwIfAbandoned();
  const read = async (reader: KvContext, minRevision: number) => {
    const { entries, ...summary } = await readListing(reader, scope, minRevision);
    return {
      ...summary,
      body: await encodeInSlices(format.serialize(entries), time, reader.lease),
    };
  };
  if (scope.isPrefix)
    return context.lease.retryWhileFull(() =>
      getSharedListing(context, { scope, formatKey: format.key, staleFrom, read }),
    );
  // Reading one key costs no more than authorizing a shared read, so only its encoding is shared.
  const { entries, ...summary } = await readListing(context, scope, staleFrom);
  const [entry] = entries;
  const version = entry && [entry.modifyIndex, entry.holder, entry.lockIndex];
  const root = resolveNamespaceRoot(context.principal);
  const key = `key ${JSON.stringify([root, scope.key, format.key, version])}`;
  const body = await getSharedBody(service.access.rulesVersion, key, context.lease, (lease) =>
    encodeInSlices(format.serialize(entries), time, lease),
  );
  return { ...summary, body };
}

async function readListing(
  context: KvContext,
  scope: ReadScope,
  staleFrom: number | undefined,
): Promise<ListingSummary & { readonly entries: readonly Entry[] }> {
  const bytesMax = CONSUL_KV_READ_BYTES_MAX;
  const snapshot = await readSnapshot(context, [scope], { staleFrom, bytesMax });
  if (snapshot.isTruncated) throw createTooManyKeysError(bytesMax);
  const entries = listEntries(toEntries(snapshot.nodes), '');
  const { revision } = snapshot;
  const isEmpty = entries.length === 0;
  if (!scope.isPrefix && entries[0] !== undefined) {
    const { modifyIndex } = entries[0];
    return { entries, isEmpty, index: modifyIndex, lastChange: modifyIndex, revision };
  }
  let lastChange = snapshot.lastEventRevision;
  if (scope.isPrefix)
    for (const { stat } of snapshot.nodes.values())
      lastChange = Math.max(lastChange, stat.modifyRevision, stat.childrenRevision);
  const lastDelete = Math.min(await boundLastDelete(context, scope, snapshot), revision);
  // Clients do not block on index 0.
  return { entries, isEmpty, index: Math.max(lastChange, lastDelete, 1), lastChange, revision };
}

export function createTooManyKeysError(bytesMax: number): RollcallError {
  const text = `the requested keys and values exceed ${bytesMax} bytes: request fewer, with a longer prefix`;
  return new RollcallError('TOO_LARGE', text);
}

/** Returns an upper bound for the revision of a delete that the scope's nodes do not show. */
async function boundLastDelete(
  context: KvContext,
  { base, isPrefix }: ReadScope,
  { nodes, bases }: KvSnapshot,
): Promise<number> {
  const known = isPrefix ? bases.get(base)?.childrenRevision : nodes.get(base)?.stat.modifyRevision;
  if (known !== undefined) return known;
  const [nearest] = await readParents(context, listAncestors(base));
  return nearest?.stat.childrenRevision ?? 0;
}

interface Wait {
  readonly start: number;
  readonly waitMs: number;
  readonly allowsStale: boolean;
  readonly signal: AbortSignal;
}

/**
 * Resolves to true when a key in the scope has changed after `start`, or may have because the events
 * are gone or `start` is from another cluster epoch. Resolves to false after `waitMs`, on abort, or
 * when the member loses its leader and stale results are not acceptable.
 */
function waitForChange(
  { deps, principal }: KvContext,
  scope: ReadScope,
  { start, waitMs, allowsStale, signal }: Wait,
): Promise<boolean> {
  const changesKey = (event: TreeEvent) =>
    (event.type === 'changed' || holdsValue(event)) &&
    findKeyInScope(event.path, scope) !== undefined;
  return deps.withClient(principal, (client) => {
    let cleanUp = () => {};
    const changed = new Promise<boolean>((resolve, reject) => {
      const stopWaiting = () => resolve(false);
      const cancelTimer = deps.time.after(waitMs, stopWaiting);
      cleanUp = () => {
        cancelTimer();
        signal.removeEventListener('abort', stopWaiting);
      };
      signal.addEventListener('abort', stopWaiting);
      if (signal.aborted) stopWaiting();
      client.observe((delivery) => {
        if (delivery.type === 'evicted') reject(getRejection(delivery)!.error);
        else if (delivery.type === 'stale' && !allowsStale) stopWaiting();
        else if (delivery.type === 'snapshot') resolve(true);
        else if (delivery.type === 'events' && delivery.batch.events.some(changesKey))
          resolve(true);
      });
      client.send(toWatch(scope, 0, asRevision(start))).catch(reject);
    });
    return changed.finally(cleanUp);
  });
}
