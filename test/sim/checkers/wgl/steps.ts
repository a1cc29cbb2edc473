/**
 * Converts recorded operations to steps for the linearizability search: the action, the directories
 * that it touches, and the observed result.
 */
import type { CommandBody, TreeOperation } from '../../../../src/common/model/command.js';
import { parentPath } from '../../../../src/common/model/path.js';
import type { OperationRecord } from '../history.js';
import { type DirectoryStep, getRejectionCode, type ModelAction } from './directory.js';

export interface CheckedStep {
  readonly step: DirectoryStep;
  readonly directories: readonly string[];
}

/** The error codes that the model can predict from names, versions and data. */
const MODELED_ERROR_CODES: ReadonlySet<string> = new Set([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);

/**
 * Converts a linearizable read with a complete response to a step. Returns undefined for any other
 * operation.
 */
export function toReadStep({
  id,
  request,
  session,
  startMs,
  endMs,
  result,
}: OperationRecord): CheckedStep | undefined {
  if (request.type !== 'read' || result?.type !== 'queryResult') return undefined;
  const { query, consistency } = request;
  if (consistency === 'session' || (query.type !== 'get' && query.type !== 'list'))
    return undefined;
  if (query.type === 'list' && (query.after !== '' || !isCompleteListing(result.result)))
    return undefined;
  const directory = query.type === 'get' ? (parentPath(query.path) ?? '') : query.path;
  const times = { startMs, endMs: endMs!, isOptional: false, chain: 0, index: 0, hint: 0 };
  const action: ModelAction = { type: 'read', query };
  return {
    step: { id, session, ...times, action, observed: result.result },
    directories: [directory],
  };
}

/**
 * Returns the result that the model must reproduce. Undefined means that the client got no definite
 * response, and 'nothing' that the result reveals nothing about the modeled state.
 */
export function getObservedResult({
  result,
}: OperationRecord): DirectoryStep['observed'] | 'nothing' {
  if (result === undefined) return undefined;
  if (result.type === 'failure' && result.outcome === 'unknown') return undefined;
  if (result.type === 'failure')
    return MODELED_ERROR_CODES.has(result.code) ? result.code : 'nothing';
  if (result.type === 'queryResult') return 'nothing';
  const { outcome } = result;
  return outcome.type === 'refused' && !MODELED_ERROR_CODES.has(outcome.code) ? 'nothing' : outcome;
}

export function toModelAction(
  body: CommandBody,
): Extract<ModelAction, { readonly type: 'change' | 'clear' }> {
  if (body.kind === 'deleteTree') return { type: 'clear', path: body.path };
  if (body.kind === 'transact')
    return { type: 'change', operations: body.operations, guards: body.guards };
  return { type: 'change', operations: [body as TreeOperation], guards: [] };
}

export function getTouchedDirectories(act: ReturnType<typeof toModelAction>): readonly string[] {
  // Descendants need no entry, because a directory that is created or deleted joins its parent's
  // part anyway.
  if (act.type === 'clear') return [parentPath(act.path) ?? '', act.path];
  return [...act.operations, ...act.guards].map(({ path }) => parentPath(path) ?? '');
}

/** Returns whether a step is a read or a rejected write. */
export function changesNothing({ action, observed }: DirectoryStep): boolean {
  return action.type === 'read' || getRejectionCode(observed) !== undefined;
}

export function makesEphemerals({ action }: DirectoryStep): boolean {
  if (action.type !== 'change') return false;
  return action.operations.some(
    (operation) => operation.kind === 'create' && operation.nodeKind === 'ephemeral',
  );
}

export function isReapable(kind: string): boolean {
  return kind === 'container' || kind === 'ttl';
}

/**
 * Returns the container and TTL nodes that a step may have created. A sequential node is included
 * only if the response gave its name.
 */
export function listReapablePaths({ action, observed }: DirectoryStep): readonly string[] {
  if (action.type !== 'change') return [];
  const results =
    typeof observed === 'object' && observed.type === 'transacted' ? observed.results : [observed];
  return action.operations.flatMap((operation, i) => {
    if (operation.kind !== 'create' || !isReapable(operation.nodeKind)) return [];
    const result = results[i];
    const isPathKnown = typeof result === 'object' && result.type === 'created';
    return isPathKnown ? [result.path] : operation.sequential ? [] : [operation.path];
  });
}

function isCompleteListing(answer: { readonly type: string; readonly more?: boolean }): boolean {
  return answer.type === 'nodes' && answer.more === false;
}
