/**
 * Applies a `set` that creates its node if that is missing. It becomes a transaction of ordinary
 * creates, so that no rule is repeated here, and a client sends its value only once.
 */

import type { Create, SetData, Transact } from '../../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import type { NodeKind } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { authorizeTransaction, authorizeWrite } from '../rbac/required-permissions.js';
import { applySet } from './node-writes.js';
import { applyTransact } from './transact.js';

const EMPTY = new Uint8Array(0);

export function authorizePut(body: SetData, context: ApplyContext): RejectedOutcome | undefined {
  const denial = authorizeWrite(body, context);
  const creation = denial === undefined ? planCreation(body, context) : undefined;
  if (creation === undefined) return denial;
  const creationDenial = authorizeTransaction(creation, context);
  return creationDenial && { ...creationDenial, position: 0 };
}

export function applyPut(body: SetData, context: ApplyContext): Outcome {
  const creation = planCreation(body, context);
  if (creation === undefined) return applySet(body, context);
  const outcome = applyTransact(creation, context);
  if (outcome.type === 'refused') return { ...outcome, position: 0 };
  return { type: 'set', stat: context.find(body.path)!.stat };
}

/** Returns the creates of the node and its missing ancestors, or undefined if none is needed. */
function planCreation(
  { path, data, createAs }: SetData,
  context: ApplyContext,
): Transact | undefined {
  if (createAs === undefined || context.find(path) !== undefined) return undefined;
  const operations = [toCreate(path, data, createAs)];
  // A missing namespace is never created, so the command then fails with NO_PARENT.
  const isMissing = (ancestor: string) =>
    ancestor !== context.root && context.find(ancestor) === undefined;
  for (let next = parentPath(path); next !== undefined && isMissing(next); next = parentPath(next))
    operations.push(toCreate(next, EMPTY, 'persistent'));
  return { kind: 'transact', guards: [], operations: operations.reverse() };
}

function toCreate(path: string, data: Uint8Array, nodeKind: NodeKind): Create {
  return { kind: 'create', path, data, nodeKind, sequential: false, ttlMs: 0, acl: [] };
}
