/** Reads results and revisions from the responses on a session stream. */

import type * as wire from '../../common/gen/index.js';
import type { OperationResponse } from '../../common/gen/index.js';
import { RollcallError } from '../../common/model/errors.js';
import { NULL_DATA, type TreeNode } from '../../common/model/node.js';
import { fromEventsMessage, fromNodeMessage } from '../../common/rpc/proto-conversions.js';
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
export function toTreeNode(message: wire.Node): TreeNode {
  return copyNode(fromNodeMessage(message));
}

function copyNode({ path, data, stat, override, extension }: TreeNode): TreeNode {
  const node: { -readonly [Name in keyof TreeNode]: TreeNode[Name] } = {
    path,
    data: Buffer.from(data),
    stat,
  };
  if (data === NULL_DATA) node.isNull = true;
  if (override) node.override = override;
  if (extension) node.extension = extension;
  return node;
}

export function toTreeChanges(events: wire.Events): api.TreeChange[] {
  return fromEventsMessage(events).events.map((event) => {
    return { type: event.type, path: event.path, node: copyNode(event), cause: event.cause };
  });
}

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
