/** Reads results and revisions from the responses on a session stream. */

import type * as wire from '../../common/gen/index.js';
import type { OperationResponse } from '../../common/gen/index.js';
import { RollcallError } from '../../common/model/errors.js';
import type { TreeNode } from '../../common/model/node.js';
import {
  fromCauseName,
  fromEventTypeEnum,
  fromInstanceMetadata,
  fromStatMessage,
} from '../../common/rpc/proto-conversions.js';
import type * as api from '../types.js';

/** Returns `payload`, the expected field of the response. Throws PROTOCOL if it is missing. */
export function expectResult<T>({ result }: OperationResponse, payload: T | undefined): T {
  if (payload !== undefined) return payload;
  const text = `unexpected response type: ${result ?? 'no result'}`;
  throw new RollcallError('PROTOCOL', text, { outcome: 'unknown' });
}

/**
 * Converts a protobuf node to the public type. The data is copied, because a view into the buffer
 * would keep the whole received frame in memory.
 */
export function toTreeNode({ path, data, stat, nullData }: wire.Node): TreeNode {
  const node = { path, data: Buffer.from(data), stat: fromStatMessage(stat) };
  return nullData ? Object.assign(node, { isNull: true as const }) : node;
}

/** Converts an event whose type is known. */
export function toTreeChange(event: wire.Event): api.TreeChange {
  const node = toTreeNode(event.node ?? EMPTY_NODE);
  if (event.override !== undefined || event.health !== undefined)
    Object.assign(node, fromInstanceMetadata(event));
  const type = fromEventTypeEnum(event.type)!;
  return { type, path: node.path, node, cause: fromCauseName(event.cause) };
}

const EMPTY_NODE: wire.Node = { path: '', data: Buffer.alloc(0), stat: undefined, nullData: false };

/**
 * Returns the revision carried by a watch response (events, snapshot, bookmark or live message), or
 * 0 if it has none.
 */
export function getWatchRevision(response: wire.WatchResponse): number {
  const { events, snapshot, bookmark, live } = response;
  return events?.revision ?? snapshot?.revision ?? bookmark ?? live ?? 0;
}

/** Returns the revision of a response, or 0 if it has none. */
export function getResponseRevision(response: wire.OperationResponse): number {
  const result =
    response.set ??
    response.get ??
    response.create ??
    response.delete ??
    response.transact ??
    response.list ??
    response.getAcl ??
    response.history ??
    response.register ??
    response.instances ??
    response.services;
  return result?.revision ?? response.done ?? 0;
}

/** Reads a list page by page. `after` is the cursor of the previous page, and empty for the first. */
export async function readAllPages<Page extends { readonly nextAfter: string }>(
  read: (after: string) => Promise<Page>,
): Promise<Page[]> {
  const pages = [await read('')];
  while (pages.at(-1)!.nextAfter !== '') pages.push(await read(pages.at(-1)!.nextAfter));
  return pages;
}
