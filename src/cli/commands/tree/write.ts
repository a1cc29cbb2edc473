/**
 * `rollcall tree set|create|rm`: commands that change nodes. An ephemeral node exists for as long
 * as this command, or the COMMAND that it wraps, is running.
 */

import { Option } from 'commander';
import { byline } from '../../../client/admin/actor.js';
import type * as api from '../../../client/index.js';
import { count, describeSize } from '../../../format/units.js';
import { isRollcallError } from '../../../model/errors.js';
import { PAGE_NODES_MAX } from '../../../model/limits.js';
import type { AclEntry } from '../../../model/node.js';
import { parentPath, pathProblem, ROOT } from '../../../model/path.js';
import { type Command, type Flags, withClient } from '../../context.js';
import { Exit, Failure, UsageError } from '../../errors.js';
import { type ProgramEnd, runProgram } from '../../exec/run.js';
import { endingSignals, leaveInitToShell, onSignals, stayUntil } from '../../exec/signals.js';
import { noSuchPath, onPath } from '../../hints/not-found.js';
import { describeImpact, impactOf, instancesAmong } from '../../instance-actions.js';
import { note, printable, printText } from '../../output.js';
import { parseAclEntry, parseDurationOption, parseNewPath, parsePath } from '../../parse.js';
import { readPayload } from '../../values/payload.js';
import { nodesBelow } from '../../walk.js';

/** The version and revision of a node after a write. */
interface Written {
  readonly version: number;
  readonly revision: number;
}

/**
 * Extracts the node's version and revision from the result of a transaction that writes one node.
 */
export function writtenBy({ results: [step], revision }: api.TransactionResult): Written {
  const version = step === undefined || step.type === 'delete' ? 0 : step.stat.version;
  return { version, revision };
}

/** Creates any missing ancestors of `path`. */
export async function makeParents(client: api.Client, path: string): Promise<void> {
  const parent = parentPath(path) ?? ROOT;
  if (parent === ROOT) return;
  await client.create(parent, '', { parents: true }).catch((error) => {
    if (!isRollcallError(error, 'NODE_EXISTS')) throw error;
  });
}

/**
 * Maximum attempts of `set --create`, which races with other clients that create and delete the
 * node.
 */
const ATTEMPTS_MAX = 5;

type SetOptions = Flags & { readonly create?: true };

export function addSet(group: Command): void {
  group
    .child('set', 'replace the data of a node')
    .argument('<path>', 'path of the node', parsePath)
    .argument('<data>', 'text, - for standard input, or @FILE')
    .addOption(
      new Option('--create', 'create the node, and its parents, if it does not exist').conflicts(
        'version',
      ),
    )
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .quickAction(async (client, path: string, data: string, options: SetOptions) => {
      const bytes = await readPayload(data);
      const by = byline(options);
      const { version, revision } = options.create
        ? await setOrCreate(client, path, { bytes, by })
        : await onPath(client, path, () =>
            setData(client, path, { bytes, by, version: options.version }),
          );
      printText(`${path} version ${version}, revision ${revision}`);
    })
    .ifVersion('only if the node has this version')
    .examples([
      ['/config/limits \'{"rps":100}\'', 'prints version and revision'],
      ['/config/logo @logo.png --create', 'a file, byte for byte'],
      ['date | rollcall tree set /config/stamp -', 'from standard input'],
      ['/config/limits 9 --if-version 4', 'only if the node is still at version 4'],
    ]);
}

interface Change {
  readonly bytes: Uint8Array;
  /** The actor and reason to record in the node's history. */
  readonly by: api.AuditInfo;
  readonly version?: number | undefined;
}

async function setData(
  client: api.Client,
  path: string,
  { bytes, by, version }: Change,
): Promise<Written> {
  return writtenBy(await client.transact((t) => t.set(path, bytes, { version }), by));
}

async function setOrCreate(client: api.Client, path: string, change: Change): Promise<Written> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await setData(client, path, change);
    } catch (error) {
      if (!isRollcallError(error, 'NO_NODE')) throw error;
    }
    try {
      await makeParents(client, path);
      return writtenBy(await client.transact((t) => t.create(path, change.bytes), change.by));
    } catch (error) {
      if (!isRollcallError(error, 'NODE_EXISTS') || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

interface CreateFlags {
  readonly ephemeral?: true;
  readonly sequential?: true;
  readonly container?: true;
  readonly ttl?: number;
  readonly parents?: true;
  readonly acl?: readonly AclEntry[];
}

const HELP = `
DATA is text, - for standard input, or @FILE. With --ephemeral the node exists until Ctrl-C, or until COMMAND
exits; the exit code is then that of COMMAND. If the node is lost earlier, COMMAND gets SIGTERM.`;

export function addCreate(group: Command): void {
  const kinds = ['ephemeral', 'container', 'ttl'];
  const others = (kind: string) => kinds.filter((other) => other !== kind);
  const command: Command = group
    .child('create', 'create a node and print its path')
    .argument('<path>', 'path of the new node', parseNewPath)
    .argument('[data]', 'default: none')
    .argument('[command...]', 'with --ephemeral, after --: the command to run while the node exists')
    .addOption(
      new Option('--ephemeral', 'delete the node when this command exits').conflicts(others('ephemeral')),
    )
    .option('--sequential', 'append an increasing ten-digit number to the name')
    .addOption(
      new Option('--container', 'delete the node after its last child is deleted').conflicts(
        others('container'),
      ),
    )
    .addOption(
      new Option('--ttl <duration>', 'delete the node once it is unchanged and childless for this long')
        .argParser(parseDurationOption)
        .conflicts(others('ttl')),
    )
    .option('--parents', 'create missing parents')
    .option('--acl <scheme:id:cdrwa>', 'ACL entry, repeatable', parseAclEntry)
    .timeout()
    .action((path: string, ...[data, words, flags]: [string?, string[]?, CreateFlags?]) => {
      const given = data === undefined ? [] : [data, ...(words ?? [])];
      const split = splitCommand(given, flags?.ephemeral ? process.argv : []);
      return runCreate(command, { path, ...split, flags: flags ?? {} });
    })
    .examples([
      ["/config/limits '{}' --parents", 'also create missing parents'],
      ['/jobs/job- @job.json --sequential', 'prints /jobs/job-0000000007'],
      ['/leader "$HOSTNAME" --ephemeral -- ./work', 'exists while ./work runs'],
      ['/config/open x --acl world:anyone:r', 'read-only for everyone'],
    ])
    .addHelpText('after', HELP);
}

interface CreateRequest {
  readonly path: string;
  readonly text: string | undefined;
  readonly commandLine: readonly string[];
  readonly flags: CreateFlags;
}

/**
 * Splits the positional arguments into DATA and the command after `--`. It needs the raw `argv`,
 * because commander does not keep the position of `--`.
 */
export function splitCommand(given: readonly string[], line: readonly string[]) {
  const dashes = line.indexOf('--');
  const words = dashes < 0 ? 0 : line.length - dashes - 1;
  const before = given.slice(0, Math.max(0, given.length - words));
  if (before.length > 1) {
    throw new UsageError(
      `DATA must be one argument, got ${before.length}`,
      'put it in quotes; to run a command, use --ephemeral and put it after --',
    );
  }
  return { text: before[0], commandLine: given.slice(before.length) };
}

async function runCreate(command: Command, request: CreateRequest): Promise<void> {
  if (request.commandLine.length > 0) leaveInitToShell();
  const { path, text, flags } = request;
  const problem = pathProblem(path, flags.sequential === true);
  if (problem !== undefined)
    throw new UsageError(`invalid path: ${problem}`, 'see `rollcall tree create --help`');
  const data = await readPayload(text);
  await withClient(command, async (client) => {
    if (flags.ephemeral) return createEphemeral(client, request, data);
    const created = await client.create(path, data, createOptions(flags));
    printText(created.path);
  });
}

async function createEphemeral(
  client: api.Client,
  { path, flags, commandLine }: CreateRequest,
  data: Uint8Array,
): Promise<void> {
  await using session = await client.session();
  const created = await session.create(path, data, createOptions(flags));
  // Print to stderr, because stdout belongs to the wrapped command.
  if (commandLine.length > 0)
    note(`rollcall: created ${printable(created.path)}; it exists until this command exits`);
  const holding = holdNode(session, commandLine);
  // Print only now that the signal handlers are installed: a script that waits for this line may
  // send a signal immediately.
  if (commandLine.length === 0) printText(created.path);
  const { code, signal, lost } = await holding;
  if (lost !== undefined) throw new Failure(`the ephemeral node ${created.path} was lost: ${lost}`);
  if (code !== 0) throw new Exit(code, '', '', signal);
}

function createOptions(flags: CreateFlags): api.CreateOptions {
  const { ephemeral, sequential, container, ttl, acl, parents } = flags;
  const kind = ephemeral
    ? 'ephemeral'
    : container
      ? 'container'
      : ttl === undefined
        ? 'persistent'
        : 'ttl';
  return { kind, sequential, ttlMs: ttl, acl, parents };
}

/**
 * Keeps the session, and so its ephemeral nodes, alive until the command exits or a termination
 * signal arrives. Invariant: if the session is lost first, COMMAND is terminated, so that it does
 * not run as if its node still existed. `lostReason` is set in that case.
 */
async function holdNode(session: api.Session, commandLine: readonly string[]) {
  const { signal: held } = session;
  const end = await (commandLine.length === 0
    ? untilToldOrLost(held)
    : runProgram(commandLine, { over: held }));
  return { ...end, lost: held.aborted ? reasonOf(held) : undefined };
}

async function untilToldOrLost(held: AbortSignal): Promise<ProgramEnd> {
  const told = new AbortController();
  const release = onSignals(endingSignals(), () => told.abort());
  await stayUntil(AbortSignal.any([held, told.signal]));
  release();
  return { code: 0, signal: undefined };
}

function reasonOf({ reason }: AbortSignal): string {
  return reason instanceof Error ? reason.message : String(reason);
}

export function addRm(group: Command): void {
  group
    .child('rm', 'remove a node')
    .argument('<path>', 'path of the node', parsePath)
    .option('-r, --recursive', 'also remove all descendants')
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .dryRun()
    .quickAction(runRm)
    .ifVersion('only if the node has this version')
    .examples([
      ['/config/limits', 'remove a node that has no children'],
      ['-r /config --dry-run', 'preview what would be removed and which services are affected'],
      ['-r /config', 'remove the whole subtree'],
      ['/config/limits --if-version 4', 'only if the node is still at version 4'],
    ]);
}

async function runRm(client: api.Client, path: string, options: Flags): Promise<void> {
  const { recursive, version, dryRun } = options;
  if (recursive && version !== undefined) {
    throw new UsageError('--if-version cannot be combined with -r', 'omit one of them');
  }
  await onPath(client, path, () => {
    if (dryRun) return rehearse(client, path, options);
    const by = byline(options);
    return recursive ? removeAll(client, path, by) : removeOne(client, path, { ...by, version });
  });
}

async function removeOne(
  client: api.Client,
  path: string,
  options: api.DeleteOptions,
): Promise<void> {
  try {
    const { revision } = await client.delete(path, options);
    printText(`${path} removed, revision ${revision}`);
  } catch (error) {
    if (!isRollcallError(error, 'NOT_EMPTY')) throw error;
    throw new Failure(error.message, 'add -r to remove its descendants too');
  }
}

async function removeAll(client: api.Client, path: string, by: api.AuditInfo): Promise<void> {
  const { nodes, changes, revision } = await removeSubtree(client, path, by);
  const how = changes === 1 ? '' : ` in ${changes} writes`;
  printText(`${path} removed, ${count(nodes, 'node')}${how}, revision ${revision}`);
}

async function rehearse(client: api.Client, path: string, options: Flags): Promise<void> {
  const node = await client.get(path);
  if (node === undefined) throw await noSuchPath(client, path);
  checkAllowed(node, options);
  const sum = await sumOf(client, path);
  const ephemeral = sum.ephemeral === 0 ? '' : `, ${sum.ephemeral} ephemeral`;
  const what = `${count(sum.nodes, 'node')}, ${describeSize(sum.bytes)}${ephemeral}`;
  printText(`${path} would be removed: ${what}`);
  for (const impact of await impactOf(client, instancesAmong(sum.instances))) {
    printText(describeImpact(impact));
  }
}

function checkAllowed({ path, stat }: api.TreeNode, { recursive, version }: Flags): void {
  if (version !== undefined && version !== stat.version) {
    const message = `the removal would be rejected: ${path} has version ${stat.version}`;
    throw new Failure(message, 'another client changed it: read it again before you retry');
  }
  if (recursive || stat.childCount === 0) return;
  const message = `the removal would be rejected: ${path} has ${count(stat.childCount, 'child', 'children')}`;
  throw new Failure(message, 'add -r to remove its descendants too');
}

async function sumOf(client: api.Client, path: string) {
  const sum = { nodes: 0, bytes: 0, ephemeral: 0, instances: [] as string[] };
  for await (const node of nodesBelow(client, path, true)) {
    sum.nodes++;
    sum.bytes += node.stat.dataLength;
    if (node.stat.owner !== 0) sum.ephemeral++;
    if (instancesAmong([node.path]).length > 0) sum.instances.push(node.path);
  }
  return sum;
}

interface Removed {
  /** The actor and reason to record with each deletion. */
  readonly by: api.AuditInfo;
  nodes: number;
  /** Number of writes so far, each with its own revision. */
  changes: number;
  revision: number;
}

const PROGRESS_MS = 1_000;
/**
 * Maximum passes over one node's children before giving up, because other clients may add nodes as
 * fast as they are removed.
 */
const ROUNDS_MAX = 100;

/**
 * Removes a subtree: atomically if it fits in one write, otherwise in batches from the leaves up,
 * so that the remainder is always a connected tree. Nodes that other clients remove concurrently
 * are not an error.
 */
async function removeSubtree(
  client: api.Client,
  path: string,
  by: api.AuditInfo,
): Promise<Removed> {
  const removed: Removed = { by, nodes: 0, changes: 0, revision: 0 };
  if (await removeAtOnce(client, path, removed)) return removed;
  note('too large to remove atomically: removing it in batches');
  const timer = setInterval(() => note(`${removed.nodes} nodes removed`), PROGRESS_MS);
  try {
    await removeInPieces(client, path, removed);
  } finally {
    clearInterval(timer);
  }
  return removed;
}

/** Removes a subtree in one write. Returns false if it is too large for that. */
async function removeAtOnce(client: api.Client, path: string, removed: Removed): Promise<boolean> {
  try {
    const { nodes, revision } = await client.delete(path, { ...removed.by, recursive: true });
    add(removed, nodes, revision);
    return true;
  } catch (error) {
    if (isRollcallError(error, 'TOO_LARGE')) return false;
    throw error;
  }
}

async function removeInPieces(client: api.Client, path: string, removed: Removed): Promise<void> {
  for (let round = 1; ; round++) {
    await removeChildren(client, path, removed);
    try {
      if (await removeAtOnce(client, path, removed)) return;
    } catch (error) {
      if (isRollcallError(error, 'NO_NODE')) return;
      throw error;
    }
    if (round < ROUNDS_MAX) continue;
    const message = `other clients add nodes below ${path} as fast as they are removed`;
    throw new Failure(message, 'stop those clients, then run this again');
  }
}

async function removeChildren(client: api.Client, path: string, removed: Removed): Promise<void> {
  let after: string | undefined;
  do {
    const { nodes, next } = await client.list(path, { after, limit: PAGE_NODES_MAX });
    await removeLeaves(
      client,
      nodes.filter(({ stat }) => stat.childCount === 0),
      removed,
    );
    for (const { path: child, stat } of nodes) {
      if (stat.childCount > 0) await removeChild(client, child, removed);
    }
    after = next;
  } while (after !== undefined);
}

async function removeChild(client: api.Client, path: string, removed: Removed): Promise<void> {
  try {
    if (await removeAtOnce(client, path, removed)) return;
    await removeInPieces(client, path, removed);
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE')) throw error;
  }
}

/**
 * Removes a page of leaf nodes in one transaction. Falls back to removing them individually if
 * another client changed any of them.
 */
async function removeLeaves(
  client: api.Client,
  leaves: readonly api.TreeNode[],
  removed: Removed,
): Promise<void> {
  if (leaves.length === 0) return;
  try {
    const { revision } = await client.transact((t) => {
      for (const { path } of leaves) t.delete(path);
    }, removed.by);
    add(removed, leaves.length, revision);
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE') && !isRollcallError(error, 'NOT_EMPTY')) throw error;
    for (const { path } of leaves) await removeChild(client, path, removed);
  }
}

function add(removed: Removed, nodes: number, revision: number): void {
  removed.nodes += nodes;
  removed.changes++;
  removed.revision = revision;
}
