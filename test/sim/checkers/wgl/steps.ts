/** What single operations are to the search: what they do, where, and what must come of it. */
import type { CommandBody, TreeOperation } from '../../../../src/model/command.js';
import { parentPath } from '../../../../src/model/path.js';
import type { OperationRecord } from '../history.js';
import { type Act, type DirectoryStep, refusalOf } from './directory.js';

export interface Judged {
  readonly step: DirectoryStep;
  readonly directories: readonly string[];
}

/** Of refusals, those that follow from names, versions and data. */
const JUDGED: ReadonlySet<string> = new Set([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
]);

/** Of a linearizable read that was answered with all there is. */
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

/** What must come out; undefined: nobody was told; 'nothing': it says nothing about what stands here. */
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
  // What is below a node that comes and goes belongs to it anyway.
  if (act.type === 'clear') return [parentPath(act.path) ?? '', act.path];
  return [...act.operations, ...act.guards].map(({ path }) => parentPath(path) ?? '');
}

/** It read, or was refused. */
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

/** What it may have made that goes by itself; of names in sequence those that were told. */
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
