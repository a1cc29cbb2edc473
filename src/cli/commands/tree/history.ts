/**
 * `rollcall tree history|diff|restore`: shows a node's previous values with time, actor and reason,
 * compares and restores them, and purges them (for leaked secrets).
 */

import { auditInfo } from '../../../client/admin/audit-actor.js';
import type { Client, NodeVersion, Transaction } from '../../../client/index.js';
import { count, describeSize, describeTime } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { isRollcallError } from '../../../common/model/errors.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure } from '../../errors.js';
import { nodeNotFoundError } from '../../hints/not-found.js';
import { REASON_HELP } from '../../instance-actions.js';
import { pick, toIsoTime } from '../../json-output.js';
import { isDataFormat, parsePath, parseRevision } from '../../option-parsers.js';
import {
  type Column,
  paint,
  printable,
  printLine,
  printObject,
  printResult,
  printRows,
  printText,
} from '../../output.js';
import { decodeText, describePayload, toPayloadJson } from '../../values/node-data.js';
import { createParents, toWriteResult } from './write.js';

interface HistoryOptions extends Flags {
  /** The revision whose value to purge, or true to purge all previous values. */
  readonly purge?: number | true;
}

const HELP = `
A value is retained if it was replaced through the CLI or the web UI, by another actor, or after ten seconds:
the last 20 values of a node, up to 256 KiB.
Values of ephemeral, sequential and ttl nodes, and of services, are not retained. --purge does not erase the current value:
change a secret first. Purged values remain in backups, and for a while in the members' logs, so always rotate a leaked secret.`;

export function addHistory(group: Command): void {
  group
    .child(
      'history',
      "list a node's values with time, actor and reason; also works for deleted nodes",
    )
    .argument('<path>', 'path of the node, which may have been deleted', parsePath)
    .option(
      '--purge [revision]',
      'erase the previous value of this revision, or all previous values',
      parseRevision,
    )
    .option('--reason <text>', `for --purge; ${REASON_HELP}`)
    .output('wide')
    .quickAction(runHistory)
    .examples([
      ['/config/limits', 'newest first'],
      ['/config/limits -o wide', 'also show who replaced each value, and why'],
      ['rollcall tree diff /config/limits 5312', 'show the changes since that revision'],
      ['rollcall tree restore /config/limits 5312', 'restore the value of that revision'],
      ['/config/key --purge --reason leaked', 'erase old values, keep the current one'],
    ])
    .addHelpText('after', HELP);
}

function historyColumns(now: number): readonly Column<NodeVersion>[] {
  return [
    { title: 'REVISION', value: ({ revision }) => String(revision), align: 'right' },
    { title: 'SINCE', value: ({ time }) => describeTime(time, now) },
    { title: 'UNTIL', value: ({ end }) => formatValidUntil(end, now) },
    { title: 'ACTOR', value: ({ actor }) => actor },
    { title: 'REASON', value: ({ reason }) => reason, isText: true },
    { title: 'VALUE', value: describePayload, isText: true },
  ];
}

const WIDE_COLUMNS: readonly Column<NodeVersion>[] = [
  { title: 'REPLACED BY', value: ({ end }) => end?.actor ?? '' },
  { title: 'REPLACE REASON', value: ({ end }) => end?.reason ?? '' },
];

function formatValidUntil(replacement: NodeVersion['end'], now: number): string {
  if (replacement === undefined) return 'now';
  return `${describeTime(replacement.time, now)}${replacement.deleted ? ', deleted' : ''}`;
}

async function runHistory(client: Client, path: string, options: HistoryOptions): Promise<void> {
  const { purge, output } = options;
  if (purge !== undefined) return purgeHistory(client, path, options);
  const values = await fetchHistory(client, path);
  await printRows(values, output, {
    row: toVersionJson,
    columns: historyColumns(Date.now()),
    wide: WIDE_COLUMNS,
  });
}

/** Returns the node's values, newest first. Throws if there are none. */
async function fetchHistory(client: Client, path: string): Promise<readonly NodeVersion[]> {
  const values = await client.history(path);
  if (values.length === 0) throw await nodeNotFoundError(client, path);
  return values;
}

function toVersionJson(value: NodeVersion): object {
  const { time, end } = value;
  return {
    ...pick(value, 'revision', 'version'),
    time: time === 0 ? null : toIsoTime(time),
    ...pick(value, 'actor', 'reason'),
    ...toPayloadJson(value),
    end: end === undefined ? null : { ...end, time: toIsoTime(end.time) },
  };
}

async function purgeHistory(
  client: Client,
  path: string,
  { purge, reason, output }: HistoryOptions,
): Promise<void> {
  const revisionToPurge = purge === true ? undefined : purge;
  try {
    const { values, revision } = await client.admin.purgeHistory(path, {
      value: revisionToPurge,
      reason,
    });
    await printResult({ path, values, revision }, output, [
      `${path}: ${count(values, 'previous value')} erased, revision ${revision}`,
    ]);
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE')) throw error;
    const hint = `list the retained values with ${inlineCommand`rollcall tree history ${path}`}`;
    throw new Failure(`nothing to erase: ${error.message}`, hint);
  }
}

export function addDiff(group: Command): void {
  group
    .child('diff', 'show the changes since a previous value of a node')
    .argument('<path>', 'path of the node, which may have been deleted', parsePath)
    .argument('[revision]', 'revision to compare with; default: the previous value', parseRevision)
    .output()
    .quickAction(async (client, path: string, revision: number | undefined, { output }: Flags) => {
      const values = await fetchHistory(client, path);
      const currentVersion = values[0]!.end === undefined ? values[0] : undefined;
      const oldVersion =
        revision === undefined
          ? values.find(({ end }) => end !== undefined)
          : findVersion(values, revision);
      if (oldVersion === undefined)
        throw new Failure(
          `no previous value of ${path} is retained`,
          'see `rollcall tree history --help`',
        );
      if (isDataFormat(output)) {
        const row = {
          path,
          from: toVersionJson(oldVersion),
          to: currentVersion === undefined ? null : toVersionJson(currentVersion),
        };
        return printObject(row, output);
      }
      await printDifference(path, oldVersion, currentVersion);
    })
    .examples([
      ['/config/limits', 'the last change'],
      ['/config/limits 5312', 'all changes since that revision'],
      ['/config/limits -o json', 'both values'],
    ]);
}

/**
 * Returns the value written at `revision`. Otherwise throws an error that lists the available
 * revisions.
 */
function findVersion(values: readonly NodeVersion[], revision: number): NodeVersion {
  const matchingVersion = values.find((value) => value.revision === revision);
  if (matchingVersion !== undefined) return matchingVersion;
  const availableRevisions = values.map((value) => value.revision).join(', ');
  throw new Failure(
    `the value of revision ${revision} is not in the history`,
    `available revisions: ${availableRevisions}`,
  );
}

async function printDifference(
  path: string,
  oldVersion: NodeVersion,
  newVersion: NodeVersion | undefined,
): Promise<void> {
  const [oldContent, newContent] = [
    decodeText(oldVersion.data),
    newVersion === undefined ? '' : decodeText(newVersion.data),
  ];
  if (oldContent === undefined || newContent === undefined) {
    const sizes = [oldVersion, newVersion]
      .map((value) => describeSize(value?.data.length ?? 0))
      .join(' and ');
    return printText(`${path}: binary values of ${sizes}`);
  }
  if (oldContent === newContent && newVersion !== undefined)
    return printText(
      `${path}: identical at revisions ${oldVersion.revision} and ${newVersion.revision}`,
    );
  const { createTwoFilesPatch, FILE_HEADERS_ONLY } = await import('diff');
  const names = [
    formatDiffLabel(path, oldVersion),
    newVersion === undefined ? 'deleted' : formatDiffLabel(path, newVersion),
  ] as const;
  const options = { headerOptions: FILE_HEADERS_ONLY };
  // If neither value ends with a newline, add one to both, so that the diff omits "No newline at
  // end of file".
  const trailingNewline = [oldContent, newContent].some((text) => text.endsWith('\n')) ? '' : '\n';
  const [oldText, newText] = [oldContent, newContent].map((text) =>
    text === '' ? '' : text + trailingNewline,
  );
  const patch = createTwoFilesPatch(...names, oldText!, newText!, undefined, undefined, options);
  for (const line of patch.trimEnd().split('\n')) printLine(colorDiffLine(printable(line)));
}

function formatDiffLabel(path: string, { revision }: NodeVersion): string {
  return `${path} ${revision}`;
}

function colorDiffLine(line: string): string {
  if (line.startsWith('+')) return paint('green', line);
  return line.startsWith('-') ? paint('red', line) : line;
}

export function addRestore(group: Command): void {
  group
    .child('restore', 'restore a previous value of a node; recreates the node if it was deleted')
    .argument('<path>', 'path of the node, which may have been deleted', parsePath)
    .argument(
      '<revision>',
      'revision of the value, as shown by `rollcall tree history`',
      parseRevision,
    )
    .option('--reason <text>', 'shown by `rollcall tree history`')
    .dryRun()
    .quickAction(async (client, path: string, revision: number, { reason, dryRun }: Flags) => {
      const values = await fetchHistory(client, path);
      const value = findVersion(values, revision);
      const currentVersion = values[0]!.end === undefined ? values[0] : undefined;
      if (currentVersion !== undefined && Buffer.compare(value.data, currentVersion.data) === 0)
        return printText(
          `${path} already has that value, since revision ${currentVersion.revision}`,
        );
      if (dryRun) {
        const effect =
          currentVersion === undefined
            ? 'as a new node'
            : `replacing ${describePayload(currentVersion)}`;
        return printText(`${path} would be set to ${describePayload(value)}, ${effect}`);
      }
      if (currentVersion === undefined) await createParents(client, path);
      const write =
        currentVersion === undefined
          ? buildCreateTransaction(path, value)
          : buildReplaceTransaction(path, value, currentVersion);
      const writeResult = toWriteResult(await client.transact(write, auditInfo({ reason })));
      const { version, revision: newRevision } = writeResult;
      printText(
        `${path} version ${version}, revision ${newRevision}: restored the value of revision ${revision}`,
      );
    })
    .examples([
      ['/config/limits 5312', 'prints version and revision'],
      ['/config/limits 5312 --dry-run', 'show the value and what it would replace'],
      ['/config/limits 5312 --reason "too slow"', 'record a reason in the history'],
    ]);
}

function buildReplaceTransaction(path: string, { data }: NodeVersion, { revision }: NodeVersion) {
  return (transaction: Transaction) =>
    transaction.check(path, { modifyRevision: revision }).set(path, data);
}

/** Builds a transaction that recreates a deleted node with its previous data and ACL. */
function buildCreateTransaction(path: string, { data, acl }: NodeVersion) {
  const isRedacted = acl.some(({ scheme, id }) => scheme === 'digest' && id.endsWith(':x'));
  if (isRedacted) {
    const hint = `create it with ${inlineCommand`rollcall tree create ${path} --acl …`}, then restore the value`;
    throw new Failure(`${path} had an ACL that you are not permitted to read in full`, hint);
  }
  return (transaction: Transaction) => transaction.create(path, data, { acl });
}
