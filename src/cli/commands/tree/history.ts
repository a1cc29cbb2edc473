/**
 * `rollcall tree history|diff`: shows a node's previous values with time, actor and reason,
 * compares them, and purges them (for leaked secrets).
 */

import type { Client, DeletedNode, NodeVersion } from '../../../client/index.js';
import { count, describeSize, describeTime } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { isRollcallError } from '../../../common/model/errors.js';
import type { Command, Flags } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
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
    .option('-r, --recursive', 'instead list the deleted nodes of the subtree that can be restored')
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
      ['-r /config', 'the deleted nodes, each with the revision of its deletion'],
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
  const { purge, recursive, output } = options;
  if (recursive && purge !== undefined)
    throw new UsageError('--purge cannot be combined with -r', 'purge each path separately');
  if (recursive) return printDeletedNodes(client, path, options);
  if (purge !== undefined) return purgeHistory(client, path, options);
  const values = await fetchHistory(client, path);
  await printRows(values, output, {
    row: toVersionJson,
    columns: historyColumns(Date.now()),
    wide: WIDE_COLUMNS,
  });
}

/** Returns the node's values, newest first. Throws if there are none. */
export async function fetchHistory(client: Client, path: string): Promise<readonly NodeVersion[]> {
  const values = await client.history(path);
  if (values.length > 0) return values;
  const deletedNodes = await client.admin.deletedNodes(path).catch(() => []);
  if (deletedNodes.length === 0) throw await nodeNotFoundError(client, path);
  throw new Failure(
    `${path} has no history, but ${count(deletedNodes.length, 'deleted node')} below it can be restored`,
    `list them with ${inlineCommand`rollcall tree history -r ${path}`}`,
  );
}

async function printDeletedNodes(client: Client, path: string, { output }: Flags): Promise<void> {
  const now = Date.now();
  await printRows<DeletedNode>(await client.admin.deletedNodes(path), output, {
    row: ({ end, ...node }) => ({ ...node, end: { ...end, time: toIsoTime(end!.time) } }),
    columns: [
      { title: 'PATH', value: (node) => node.path },
      { title: 'SIZE', value: ({ dataLength }) => describeSize(dataLength), align: 'right' },
      { title: 'DELETION', value: ({ end }) => String(end!.revision), align: 'right' },
      { title: 'DELETED', value: ({ end }) => describeTime(end!.time, now) },
      { title: 'ACTOR', value: ({ end }) => end!.actor },
      { title: 'REASON', value: ({ end }) => end!.reason, isText: true },
    ],
  });
}

function toVersionJson(value: NodeVersion): object {
  const { time, end } = value;
  return {
    ...pick(value, 'revision', 'version'),
    time: time === 0 ? null : toIsoTime(time),
    ...pick(value, 'actor', 'reason'),
    ...toPayloadJson(value),
    ...(value.flags !== undefined && { flags: value.flags }),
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
    .argument(
      '[revision]',
      'revision of a value in the history; default: the newest earlier one',
      parseRevision,
    )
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
export function findVersion(values: readonly NodeVersion[], revision: number): NodeVersion {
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
