/** The sentences of `rollcall why` and `rollcall status` about locks, groups and their keys. */
import { InvalidArgumentError } from 'commander';
import type { Client, Contender, KeyStatus, LastRun, Queue } from '../client/index.js';
import { isPartOfQueue, listEnclosingFilters } from '../common/catalog/queue-lookup.js';
import { describeSession } from '../common/format/addresses-and-ids.js';
import {
  describeContender,
  describeKeyProblems,
  describeQueueKind,
  describeUnservedKeys,
  KEY_STATE_HINTS,
} from '../common/format/queues.js';
import { count, describeAge, describeAgo, describeDuration } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { ignoreErrorCodes, isRollcallError, toErrorMessage } from '../common/model/errors.js';
import { encodeKey } from '../common/model/group-nodes.js';
import { KEY_PROBLEMS_MAX } from '../common/model/limits.js';
import { lastPathSegment } from '../common/model/path.js';
import { isHolder } from '../common/model/queues.js';
import { wallMs } from './command-deps.js';
import { Failure } from './errors.js';
import { isDataFormat, type Output, parseLockPath } from './option-parsers.js';
import { printObject, printText } from './output.js';

/** The most contenders, keys or groups that a text names. */
const NAMED_MAX = 5;

export function parseKey(text: string): string {
  try {
    encodeKey(text);
    return text;
  } catch (error) {
    throw new InvalidArgumentError(`${toErrorMessage(error)}.`);
  }
}

export function createUnknownKeyError(key: string, paths: readonly string[]): Failure {
  const place = paths.length === 0 ? 'that you may read' : `in ${paths.join(', ')}`;
  return new Failure(
    `no group ${place} has the key ${key}`,
    'a group has only the keys that its workers list; `rollcall holders` shows the groups',
  );
}

/** Explains the queue to which a node belongs or, with `groupKey`, that key of a group below it. */
export async function explainQueue(
  client: Client,
  path: string,
  { groupKey: key, output }: { readonly groupKey?: string; readonly output: Output },
): Promise<void> {
  if (key === undefined) {
    if (await explainQueueIfAny(client, path, output)) return;
    // `consul lock` takes a prefix, and locks a key below it.
    const [below] = (await client.admin.queues({ path, contenderLimit: 1 })).queues;
    throw new Failure(
      `no client holds or awaits a lock at ${path}, and it is no group`,
      below
        ? `there is one below that path: run ${inlineCommand`rollcall why ${below.path}`}`
        : '`rollcall holders` lists those that are in use',
    );
  }
  const { queues } = await client.admin.queues({ path, key, keyLimit: 1 });
  if (queues.length === 0) throw createUnknownKeyError(key, [path]);
  if (queues.length > 1)
    throw new Failure(
      `${queues.length} groups in ${path} have the key ${key}`,
      `name one of them, such as ${queues[0]!.path}`,
    );
  await printExplanation(queues[0]!, explainKey(queues[0]!, wallMs()), output);
}

/** Explains the lock that `rollcall lock` takes by this name, and returns false if it finds none. */
export function explainLockIfAny(client: Client, name: string, output: Output): Promise<boolean> {
  return explainQueueIfAny(client, parseLockPath(name), output).catch((error) => {
    if (isRollcallError(error)) return false;
    throw error;
  });
}

/** Returns false, without output, if the node belongs to no queue. */
async function explainQueueIfAny(client: Client, node: string, output: Output): Promise<boolean> {
  for (const filter of listEnclosingFilters(node)) {
    const read = client.admin.queues({ keyLimit: NAMED_MAX, ...filter });
    // The client may be allowed to read a queue, but not the nodes above it.
    const list = await (filter.path === node ? read : read.catch(ignoreErrorCodes('DENIED')));
    const queue = list?.queues[0];
    if (queue === undefined || !isPartOfQueue(queue, node)) continue;
    const explain = filter.key ? explainKey : queue.kind === 'group' ? explainGroup : explainLock;
    await printExplanation(queue, explain(queue, wallMs()), output);
    return true;
  }
  return false;
}

async function printExplanation(queue: Queue, lines: string[], output: Output): Promise<void> {
  if (isDataFormat(output)) return printObject({ ...queue, explanation: lines }, output);
  for (const line of lines) printText(line);
}

function explainLock(queue: Queue, now: number): string[] {
  const { path, kind, contenders, holderCount, waiterCount, lastRun } = queue;
  const subject = `The ${describeQueueKind(queue)} ${path}`;
  const [first] = contenders;
  const runLines = lastRun ? [explainLastRun(lastRun, now)] : [];
  if (first === undefined) return [`${subject} is free.`, ...runLines];
  if (first.state === 'delayed')
    return [
      `${subject} has no holder, because ${describeContender(first)} has ended.`,
      "No client can acquire it until that session's lock-delay of at most 60 s has passed.",
    ];
  // Only a Consul lock is its own node.
  const isConsulLock = first.node === path;
  const describe = (it: Contender) =>
    `  ${describeContender(it)}, which ${isConsulLock ? 'wrote the key' : 'joined the queue'} ${describeAgo(it.since, now)}`;
  const list = (all: readonly Contender[]) => limitLines(all.map(describe), all.length);
  const holders = contenders.filter(isHolder);
  const role = kind === 'election' ? 'leader' : 'holder';
  const waiterLines = isConsulLock
    ? ["Consul's clients do not record that they wait."]
    : waiterCount === 0
      ? ['No client waits.']
      : [
          `${count(waiterCount, 'client waits', 'clients wait')}${waiterCount > 1 ? ', in this order' : ''}:`,
          ...list(contenders.filter((it) => !isHolder(it))),
        ];
  const hint =
    holders.length === 1 && waiterCount > 0
      ? [
          `If the ${role} hangs, stop its process. ${inlineCommand`rollcall sessions remove ${describeSession(holders[0]!.session)} --reason REASON`} also takes all that it holds, but it may then run beside the next one.`,
        ]
      : [];
  const headline = `${subject} has ${count(holderCount, role)}${holderCount > 0 ? ':' : '.'}`;
  return [headline, ...list(holders), ...waiterLines, ...runLines, ...hint];
}

function explainLastRun(run: LastRun, now: number): string {
  const { state, client, startedAt, endedAt, error } = run;
  const start = `Its last run began ${describeAgo(startedAt, now)} in ${client}`;
  if (state === 'running') return `${start}, and is still running.`;
  const duration = endedAt ? ` after ${describeDuration(Math.max(0, endedAt - startedAt))}` : '';
  if (state === 'interrupted')
    return `${start}, and was interrupted${duration} by a crash, a shutdown or a lost lock.`;
  return `${start}, and ${state}${error && ` with ${error}`}${duration}.`;
}

function explainGroup(queue: Queue, now: number): string[] {
  const { path, holderCount, keyCounts, keys } = queue;
  const subject = `The group ${path} has ${count(holderCount, 'participant')}`;
  if (keyCounts === undefined) return [`${subject}. An ACL hides its keys from you.`];
  const { total, stuck, failing, unowned } = keyCounts;
  if (total === 0) return [`${subject}, and no keys.`];
  const problems = describeKeyProblems(keyCounts);
  if (problems === '') return [`${subject} and ${count(total, 'key')}, each with a running owner.`];
  const troubled = keys.filter(({ state }) => state !== 'owned');
  const lines = troubled.map((key) => `  ${describeKeyState(queue, key, now)}`);
  return [
    `${subject} and ${count(total, 'key')}: ${problems}.`,
    ...limitLines(lines, stuck + failing + unowned),
    holderCount === 0
      ? explainEmptyGroup(path)
      : `${inlineCommand`rollcall why ${path} --group-key ${troubled[0]!.key}`} says what to do.`,
  ];
}

function explainEmptyGroup(path: string): string {
  return `No worker is left. Start one or, if the group is no longer needed, run ${inlineCommand`rollcall tree remove ${path} --recursive`}.`;
}

function explainKey(queue: Queue, now: number): string[] {
  const { path, holderCount, keys } = queue;
  const key = keys[0]!;
  const line = `In ${path}, the key ${describeKeyState(queue, key, now)}.`;
  if (holderCount === 0) return [line, explainEmptyGroup(path)];
  if (key.state !== 'owned') return [line, KEY_STATE_HINTS[key.state]];
  const { stuckKeys = [], failingKeys = [] } = findOwner(queue, key) ?? {};
  const caveat = `Only ${KEY_PROBLEMS_MAX} stuck or failing keys are recorded for a worker, and its owner has that many, so this key may be one too.`;
  const isCertain = Math.max(stuckKeys.length, failingKeys.length) < KEY_PROBLEMS_MAX;
  return [line, `Its fencing token is ${key.fencingToken}.`, ...(isCertain ? [] : [caveat])];
}

function findOwner({ contenders }: Queue, { owner }: KeyStatus): Contender | undefined {
  return contenders.find(({ node }) => lastPathSegment(node) === owner);
}

function describeKeyState(queue: Queue, status: KeyStatus, now: number): string {
  const { key, state, error } = status;
  const contender = findOwner(queue, status);
  const owner = contender ? describeContender(contender) : status.owner;
  if (state === 'owned')
    return `${key} is owned by ${owner}, which got it ${describeAgo(status.since, now)}`;
  const age = describeAge(status.since, now);
  if (state === 'unowned') return `${key} has no owner, and has not been running for ${age}`;
  return `${key} has been ${state} for ${age} in ${owner}${error && `, with "${error}"`}`;
}

function limitLines(lines: readonly string[], total: number): string[] {
  const named = lines.slice(0, NAMED_MAX);
  return total > named.length ? [...named, `  and ${total - named.length} more`] : named;
}

/** A group with keys that have had no running owner for a minute. */
export type UnservedGroup = Pick<Queue, 'path'> & NonNullable<Queue['keyCounts']>;

export async function readUnservedGroups(client: Client): Promise<UnservedGroup[]> {
  const { queues } = await client.admin.queues({ hasUnservedKeys: true, contenderLimit: 1 });
  return queues.map(({ path, keyCounts }) => ({ path, ...keyCounts! }));
}

/** Returns the lines of `rollcall status`. */
export function describeUnservedGroups(groups: readonly UnservedGroup[]): string[] {
  const lines = groups.map(
    (it) =>
      `${it.path}: ${describeUnservedKeys(it)}; see ${inlineCommand`rollcall why ${it.path}`}`,
  );
  return limitLines(lines, groups.length).map((line) => line.trim());
}
