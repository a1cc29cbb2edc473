/**
 * `rollcall tree set|create|remove`: commands that change nodes. An ephemeral node exists for as long
 * as this command, or the COMMAND that it wraps, is running.
 */

import { Option } from 'commander';
import { auditInfo } from '../../../client/admin/audit-actor.js';
import type * as api from '../../../client/index.js';
import { isCopyPath, isInServicesTree } from '../../../common/codec/instance.js';
import { count, describeSize } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { ignoreErrorCodes, isRollcallError, toErrorMessage } from '../../../common/model/errors.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import type { AclEntry } from '../../../common/model/node.js';
import { parentPath, ROOT, validatePath } from '../../../common/model/path.js';
import { type Command, type Flags, withClient } from '../../command-helpers.js';
import { Exit, Failure, UsageError } from '../../errors.js';
import { type ProgramExit, runProgram } from '../../exec/run-program.js';
import {
  execInitShellIfPid1,
  keepAliveUntilAbort,
  onSignals,
  terminationSignals,
} from '../../exec/signals.js';
import { nodeNotFoundError, withPathHint } from '../../hints/not-found.js';
import { computeImpact, describeImpact, toInstanceNames } from '../../instance-actions.js';
import {
  isDataFormat,
  type Output,
  parseAclEntry,
  parseDurationOption,
  parseNewPath,
  parsePath,
} from '../../option-parsers.js';
import { waitThroughOutages } from '../../outages.js';
import { note, printable, printResult, printText } from '../../output.js';
import { listNodes } from '../../paginated-listing.js';
import { readPayload } from '../../values/node-data.js';
import { refuseOnWindows } from '../../windows.js';
import {
  listLossWarnings,
  listRemovalWarnings,
  listReplaceWarnings,
  printWarnings,
} from './warnings.js';

/** The version and revision of a node after a write. */
interface WriteResult {
  readonly version: number;
  readonly revision: number;
}

/**
 * Extracts the node's version and revision from the result of a transaction that writes one node.
 */
function toWriteResult({ results: [step], revision }: api.TransactionResult): WriteResult {
  const version = step === undefined || step.type === 'delete' ? 0 : step.stat.version;
  return { version, revision };
}

/** Creates any missing ancestors of `path`. */
export async function createParents(client: api.Client, path: string): Promise<void> {
  const parent = parentPath(path) ?? ROOT;
  if (parent === ROOT) return;
  await client.create(parent, '', { parents: true }).catch(ignoreErrorCodes('NODE_EXISTS'));
}

/**
 * Maximum attempts of `set --create`, which races with other clients that create and delete the
 * node.
 */
const ATTEMPTS_MAX = 5;

type SetOptions = Flags & { readonly create?: true };

const SET_HELP = `
The old value can be restored, unless it exceeds 252 KiB, or belongs to an ephemeral, sequential or ttl node or to a service.`;

export function addSet(group: Command): void {
  group
    .child('set', 'replace the data of a node')
    .argument('<path>', 'path of the node', parsePath)
    .argument('<data>', 'text, - for standard input, or @FILE')
    .addOption(
      new Option('--create', 'create the node, and its parents, if it does not exist').conflicts(
        'ifVersion',
      ),
    )
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .quickAction(async (client, path: string, data: string, options: SetOptions) => {
      const bytes = await readPayload(data);
      const audit = auditInfo(options);
      const warnings = await listReplaceWarnings(client, path);
      const { version, revision } = options.create
        ? await setOrCreate(client, path, { bytes, auditInfo: audit })
        : await withPathHint(client, path, () =>
            setData(client, path, { bytes, auditInfo: audit, version: options.ifVersion }),
          );
      printText(`${path} version ${version}, revision ${revision}`);
      printWarnings(warnings);
    })
    .ifVersion('only if the node has this version')
    .examples([
      ['/config/limits \'{"rps":100}\'', 'prints version and revision'],
      ['/config/logo @logo.png --create', 'a file, byte for byte'],
      ['date | rollcall tree set /config/stamp -', 'from standard input'],
      ['/config/limits 9 --if-version 4', 'only if the node is still at version 4'],
    ])
    .addHelpText('after', SET_HELP);
}

interface DataChange {
  readonly bytes: Uint8Array;
  /** The actor and reason to record in the node's history. */
  readonly auditInfo: api.AuditInfo;
  readonly version?: number | undefined;
}

async function setData(
  client: api.Client,
  path: string,
  { bytes, auditInfo, version }: DataChange,
): Promise<WriteResult> {
  return toWriteResult(
    await client.transact((transaction) => transaction.set(path, bytes, { version }), auditInfo),
  );
}

async function setOrCreate(
  client: api.Client,
  path: string,
  change: DataChange,
): Promise<WriteResult> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await setData(client, path, change);
    } catch (error) {
      if (!isRollcallError(error, 'NO_NODE')) throw error;
    }
    try {
      await createParents(client, path);
      return toWriteResult(
        await client.transact(
          (transaction) => transaction.create(path, change.bytes),
          change.auditInfo,
        ),
      );
    } catch (error) {
      if (!isRollcallError(error, 'NODE_EXISTS') || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

interface CreateFlags {
  readonly output?: Output;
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
  const otherKinds = (kind: string) => kinds.filter((otherKind) => otherKind !== kind);
  const command: Command = group
    .child('create', 'create a node and print its path')
    .argument('<path>', 'path of the new node', parseNewPath)
    .argument('[data]', 'default: none')
    .argument(
      '[command...]',
      'with --ephemeral, after --: the command to run while the node exists',
    )
    .addOption(
      new Option('--ephemeral', 'delete the node when this command exits').conflicts(
        otherKinds('ephemeral'),
      ),
    )
    .option('--sequential', 'append an increasing ten-digit number to the name')
    .addOption(
      new Option('--container', 'delete the node after its last child is deleted').conflicts(
        otherKinds('container'),
      ),
    )
    .addOption(
      new Option(
        '--ttl <duration>',
        'delete the node once it is unchanged and childless for this long',
      )
        .argParser(parseDurationOption)
        .conflicts(otherKinds('ttl')),
    )
    .option('--parents', 'create missing parents')
    .option('--acl <scheme:id:cdrwa>', 'ACL entry, repeatable', parseAclEntry)
    .output()
    .timeout()
    .action((path: string, ...[data, words, flags]: [string?, string[]?, CreateFlags?]) => {
      const positionals = data === undefined ? [] : [data, ...(words ?? [])];
      const dataAndCommand = splitCommand(positionals, flags?.ephemeral ? process.argv : []);
      return runCreate(command, { path, ...dataAndCommand, flags: flags ?? {} });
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
export function splitCommand(positionals: readonly string[], argv: readonly string[]) {
  const dashIndex = argv.indexOf('--');
  const commandLength = dashIndex < 0 ? 0 : argv.length - dashIndex - 1;
  const dataArgs = positionals.slice(0, Math.max(0, positionals.length - commandLength));
  if (dataArgs.length > 1) {
    throw new UsageError(
      `DATA must be one argument, got ${dataArgs.length}`,
      'put it in quotes; to run a command, use --ephemeral and put it after --',
    );
  }
  return { text: dataArgs[0], commandLine: positionals.slice(dataArgs.length) };
}

async function runCreate(command: Command, request: CreateRequest): Promise<void> {
  if (request.commandLine.length > 0) {
    refuseOnWindows('ephemeralCommand');
    execInitShellIfPid1();
  }
  const { path, text, flags } = request;
  if (request.commandLine.length > 0 && isDataFormat(flags.output ?? 'table'))
    throw new UsageError('-o cannot be used with a command, which owns standard output', 'omit -o');
  const validationError = validatePath(path, flags.sequential === true);
  if (validationError !== undefined)
    throw new UsageError(`invalid path: ${validationError}`, 'see `rollcall tree create --help`');
  const data = await readPayload(text);
  await withClient(command, async (client) => {
    if (flags.ephemeral) return createEphemeral(client, request, data);
    const createdNode = await client.create(path, data, createOptions(flags));
    await printPath(createdNode.path, flags);
  });
}

async function createEphemeral(
  client: api.Client,
  { path, flags, commandLine }: CreateRequest,
  data: Uint8Array,
): Promise<void> {
  await using session = await client.session();
  const createdNode = await session.create(path, data, createOptions(flags));
  // Print to stderr, because stdout belongs to the wrapped command.
  if (commandLine.length > 0)
    note(`rollcall: created ${printable(createdNode.path)}; it exists until this command exits`);
  const holdResult = keepSessionOpen(session, commandLine);
  // Print only now that the signal handlers are installed: a script that waits for this line may
  // send a signal immediately.
  if (commandLine.length === 0) await printPath(createdNode.path, flags);
  const { code, signal, lostReason } = await holdResult;
  if (lostReason !== undefined)
    throw new Failure(`the ephemeral node ${createdNode.path} was lost: ${lostReason}`);
  if (code !== 0) throw new Exit(code, '', '', signal);
}

function printPath(path: string, { output = 'table' }: CreateFlags): Promise<void> {
  return printResult({ path }, output, [path]);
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
async function keepSessionOpen(session: api.Session, commandLine: readonly string[]) {
  const { signal: sessionSignal } = session;
  const programExit = await (commandLine.length === 0
    ? waitForSignalOrSessionLoss(sessionSignal)
    : runProgram(commandLine, { terminateSignal: sessionSignal, terminatesChildren: true }));
  return {
    ...programExit,
    lostReason: sessionSignal.aborted ? toErrorMessage(sessionSignal.reason) : undefined,
  };
}

async function waitForSignalOrSessionLoss(sessionSignal: AbortSignal): Promise<ProgramExit> {
  const interruptController = new AbortController();
  const removeSignalHandlers = onSignals(terminationSignals(), () => interruptController.abort());
  await keepAliveUntilAbort(AbortSignal.any([sessionSignal, interruptController.signal]));
  removeSignalHandlers();
  return { code: 0, signal: undefined };
}

export function addRemove(group: Command): void {
  group
    .child('remove', 'remove a node')
    .argument('<path>', 'path of the node', parsePath)
    .option('-r, --recursive', 'also remove all descendants')
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .dryRun()
    .procedureAction(runRemove)
    .ifVersion('only if the node has this version')
    .examples([
      ['/config/limits', 'remove a node that has no children'],
      ['-r /config --dry-run', 'preview what would be removed and which services are affected'],
      ['-r /config', 'remove the whole subtree'],
      ['/config/limits --if-version 4', 'only if the node is still at version 4'],
    ]);
}

async function runRemove(client: api.Client, path: string, options: Flags): Promise<void> {
  const { recursive, ifVersion: version, dryRun } = options;
  if (recursive && version !== undefined) {
    throw new UsageError('--if-version cannot be combined with -r', 'omit one of them');
  }
  const warnings = await listRemovalWarnings(client, path);
  await withPathHint(client, path, () => {
    if (dryRun) return previewRemoval(client, path, options);
    const audit = auditInfo(options);
    return recursive
      ? removeAll(client, path, audit)
      : removeOne(client, path, { ...audit, version });
  });
  printWarnings(warnings);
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

async function removeAll(
  client: api.Client,
  path: string,
  auditInfo: api.AuditInfo,
): Promise<void> {
  const { nodes, changes, firstRevision, revision } = await removeSubtree(client, path, auditInfo);
  const changesSuffix = changes === 1 ? '' : ` in ${changes} writes`;
  printText(`${path} removed, ${count(nodes, 'node')}${changesSuffix}, revision ${revision}`);
  if (changes > 1)
    note(
      `to restore the values that the history has kept, run ${inlineCommand`rollcall tree restore -r ${path} ${firstRevision!} --until ${revision}`}`,
    );
}

async function previewRemoval(client: api.Client, path: string, options: Flags): Promise<void> {
  const node = await client.get(path);
  if (node === undefined) throw await nodeNotFoundError(client, path);
  checkRemovable(node, options);
  await checkNoCopies(client, path);
  const totals = await summarizeSubtree(client, path);
  const ephemeralSuffix = totals.ephemeral === 0 ? '' : `, ${totals.ephemeral} ephemeral`;
  const summary = `${count(totals.nodes, 'node')}, ${describeSize(totals.bytes)}${ephemeralSuffix}`;
  printText(`${path} would be removed: ${summary}`);
  for (const impact of await computeImpact(client, toInstanceNames(totals.instances))) {
    printText(describeImpact(impact));
  }
  printWarnings(listLossWarnings(totals.withValues));
}

function checkRemovable(
  { path, stat }: api.TreeNode,
  { recursive, ifVersion: version }: Flags,
): void {
  if (version !== undefined && version !== stat.version) {
    const message = `the removal would be rejected: ${path} has version ${stat.version}`;
    throw new Failure(message, 'another client changed it: read it again before you retry');
  }
  if (recursive || stat.childCount === 0) return;
  const message = `the removal would be rejected: ${path} has ${count(stat.childCount, 'child', 'children')}`;
  throw new Failure(message, 'add -r to remove its descendants too');
}

/** A removal in batches would otherwise delete local instances before it fails at a copy. */
async function checkNoCopies(client: api.Client, path: string): Promise<void> {
  if (!isInServicesTree(path)) return;
  for await (const node of listNodes(client, path, true))
    if (isCopyPath(node.path))
      throw new Failure(
        `the removal would be rejected: ${node.path} is a read-only copy from another region`,
        'stop importing its service first; `rollcall regions` lists the links',
      );
}

async function summarizeSubtree(client: api.Client, path: string) {
  const totals = {
    nodes: 0,
    bytes: 0,
    ephemeral: 0,
    instances: [] as string[],
    withValues: [] as api.TreeNode[],
  };
  for await (const node of listNodes(client, path, true)) {
    totals.nodes++;
    totals.bytes += node.stat.dataLength;
    if (node.stat.owner !== 0) totals.ephemeral++;
    if (node.stat.dataLength > 0) totals.withValues.push(node);
    if (toInstanceNames([node.path]).length > 0) totals.instances.push(node.path);
  }
  return totals;
}

interface RemovalProgress {
  /** The actor and reason to record with each deletion. */
  readonly auditInfo: api.AuditInfo;
  nodes: number;
  /** Number of writes so far, each with its own revision. */
  changes: number;
  firstRevision?: number;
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
  auditInfo: api.AuditInfo,
): Promise<RemovalProgress> {
  const progress: RemovalProgress = { auditInfo, nodes: 0, changes: 0, revision: 0 };
  if (await tryRemoveAtomically(client, path, progress)) return progress;
  waitThroughOutages(client);
  await checkNoCopies(client, path);
  note('too large to remove atomically: removing it in batches');
  const timer = setInterval(() => note(`${progress.nodes} nodes removed`), PROGRESS_MS);
  try {
    await removeInBatches(client, path, progress);
  } catch (error) {
    note(
      `before the failure: ${count(progress.nodes, 'node')} removed; repeat this command to continue`,
    );
    throw error;
  } finally {
    clearInterval(timer);
  }
  return progress;
}

/** Removes a subtree in one write. Returns false if it is too large for that. */
async function tryRemoveAtomically(
  client: api.Client,
  path: string,
  progress: RemovalProgress,
): Promise<boolean> {
  try {
    const { nodes, revision } = await client.delete(path, {
      ...progress.auditInfo,
      recursive: true,
    });
    recordRemoval(progress, nodes, revision);
    return true;
  } catch (error) {
    if (isRollcallError(error, 'TOO_LARGE')) return false;
    throw error;
  }
}

async function removeInBatches(
  client: api.Client,
  path: string,
  progress: RemovalProgress,
): Promise<void> {
  for (let round = 1; ; round++) {
    await removeChildren(client, path, progress);
    try {
      if (await tryRemoveAtomically(client, path, progress)) return;
    } catch (error) {
      if (isRollcallError(error, 'NO_NODE')) return;
      throw error;
    }
    if (round < ROUNDS_MAX) continue;
    const message = `other clients add nodes below ${path} as fast as they are removed`;
    throw new Failure(message, 'stop those clients, then run this again');
  }
}

async function removeChildren(
  client: api.Client,
  path: string,
  progress: RemovalProgress,
): Promise<void> {
  let pageCursor: string | undefined;
  do {
    const { nodes, next } = await client.list(path, { after: pageCursor, limit: PAGE_NODES_MAX });
    await removeLeaves(
      client,
      nodes.filter(({ stat }) => stat.childCount === 0),
      progress,
    );
    for (const { path: childNodePath, stat } of nodes) {
      if (stat.childCount > 0) await removeChild(client, childNodePath, progress);
    }
    pageCursor = next;
  } while (pageCursor !== undefined);
}

async function removeChild(
  client: api.Client,
  path: string,
  progress: RemovalProgress,
): Promise<void> {
  try {
    if (await tryRemoveAtomically(client, path, progress)) return;
    await removeInBatches(client, path, progress);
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
  progress: RemovalProgress,
): Promise<void> {
  if (leaves.length === 0) return;
  try {
    const { revision } = await client.transact((transaction) => {
      for (const { path } of leaves) transaction.delete(path);
    }, progress.auditInfo);
    recordRemoval(progress, leaves.length, revision);
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE') && !isRollcallError(error, 'NOT_EMPTY')) throw error;
    for (const { path } of leaves) await removeChild(client, path, progress);
  }
}

function recordRemoval(progress: RemovalProgress, nodes: number, revision: number): void {
  progress.nodes += nodes;
  progress.changes++;
  progress.firstRevision ??= revision;
  progress.revision = revision;
}
