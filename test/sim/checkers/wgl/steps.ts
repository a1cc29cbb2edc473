/**
 * Converts recorded operations to steps for the linearizability search: the action, the directories
 * that it touches, and the observed result.
 */
import type { CommandBody, TreeOperation } from '../../../../src/model/command.js';
import { parentPath } from '../../../../src/model/path.js';
import type { OperationRecord } from '../history.js';
import { type Act, type DirectoryStep, refusalOf } from './directory.js';

export interface Judged {
  readonly step: DirectoryStep;
  readonly directories: readonly string[];
}

/** The error codes that the model can predict from names, versions and data. */
const JUDGED: ReadonlySet<string> = new Set([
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
export function readOf({
  id,
  request,
  session,
  startMs,
  endMs,
  result,
}: OperationRecord): Judged | undefined {
  if (request.type !== 'read' || result?.type !== 'answer') return undefined;
  const { query, consistency } = request;
  if (consistency === 'session' || (query.type !== 'get' && query.type !== 'list'))
    return undefined;
  if (query.type === 'list' && (query.after !== '' || !isWhole(result.answer))) return undefined;
  const directory = query.type === 'get' ? (parentPath(query.path) ?? '') : query.path;
  const times = { startMs, endMs: endMs!, isOptional: false, chain: 0, index: 0, hint: 0 };
  const act: Act = { type: 'read', query };
  return { step: { id, session, ...times, act, seen: result.answer }, directories: [directory] };
}

/**
 * Returns the result that the model must reproduce. Undefined means that the client got no definite
 * response, and 'nothing' that the result reveals nothing about the modeled state.
 */
export function wantedOf({ result }: OperationRecord): DirectoryStep['seen'] | 'nothing' {
  if (result === undefined) return undefined;
  if (result.type === 'failure' && result.outcome === 'unknown') return undefined;
  if (result.type === 'failure') return JUDGED.has(result.code) ? result.code : 'nothing';
  if (result.type === 'answer') return 'nothing';
  const { outcome } = result;
  return outcome.type === 'refused' && !JUDGED.has(outcome.code) ? 'nothing' : outcome;
}

export function actOf(body: CommandBody): Extract<Act, { readonly type: 'change' | 'clear' }> {
  if (body.kind === 'deleteTree') return { type: 'clear', path: body.path };
  if (body.kind === 'transact')
    return { type: 'change', operations: body.operations, guards: body.guards };
  return { type: 'change', operations: [body as TreeOperation], guards: [] };
}

export function directoriesOf(act: ReturnType<typeof actOf>): readonly string[] {
  // Descendants need no entry, because a directory that is created or deleted joins its parent's
  // part anyway.
  if (act.type === 'clear') return [parentPath(act.path) ?? '', act.path];
  return [...act.operations, ...act.guards].map(({ path }) => parentPath(path) ?? '');
}

/** Returns whether a step is a read or a rejected write. */
export function changesNothing({ act, seen }: DirectoryStep): boolean {
  return act.type === 'read' || refusalOf(seen) !== undefined;
}

export function makesEphemerals({ act }: DirectoryStep): boolean {
  if (act.type !== 'change') return false;
  return act.operations.some((one) => one.kind === 'create' && one.nodeKind === 'ephemeral');
}

export function goesByItself(kind: string): boolean {
  return kind === 'container' || kind === 'ttl';
}

/**
 * Returns the container and TTL nodes that a step may have created. A sequential node is included
 * only if the response gave its name.
 */
export function mortalsOf({ act, seen }: DirectoryStep): readonly string[] {
  if (act.type !== 'change') return [];
  const results = typeof seen === 'object' && seen.type === 'transacted' ? seen.results : [seen];
  return act.operations.flatMap((one, i) => {
    if (one.kind !== 'create' || !goesByItself(one.nodeKind)) return [];
    const result = results[i];
    const isTold = typeof result === 'object' && result.type === 'created';
    return isTold ? [result.path] : one.sequential ? [] : [one.path];
  });
}

function isWhole(answer: { readonly type: string; readonly more?: boolean }): boolean {
  return answer.type === 'nodes' && answer.more === false;
}
