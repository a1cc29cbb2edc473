/**
 * Command handlers and output for `rollcall recover` and `rollcall backup restore`. They report
 * which data directory was chosen and why, which writes may be lost, and what to start next. The
 * recovery itself is implemented in the server.
 */

import { resolve } from 'node:path';
import { describeTime } from '../../common/format/units.js';
import { shellQuote } from '../../common/lib/shell-quote.js';
import { isRollcallError } from '../../common/model/errors.js';
import { quorumSize } from '../../common/model/membership.js';
import { extractNamespaceRoot, toNamespaceName } from '../../common/model/namespace.js';
import { lastPathSegment } from '../../common/model/path.js';
import { STDIO_PATH } from '../../server/backup/backup-file.js';
import {
  type DataDirSummary,
  type Recovery,
  recoverCluster,
} from '../../server/member/disaster-recovery/recover.js';
import {
  type RestoreResult,
  restoreBackup,
} from '../../server/member/disaster-recovery/restore.js';
import { toBackupFailure } from '../commands/backup/show.js';
import { Failure, UsageError } from '../errors.js';
import { isDataFormat, type Output } from '../option-parsers.js';
import { type Column, printObject, printTable, printText } from '../output.js';
import { validateMemberName } from './config/initial-members.js';
import { type PeerAuthFlags, readPeerAuthFromFlags } from './config/peer-auth.js';
import { toStartFailure } from './start-failure.js';

export interface RecoverFlags extends PeerAuthFlags {
  readonly to: string;
  readonly acceptDataLoss?: true;
  readonly output: Output;
  /** The actor to record in the audit log. */
  readonly actor: string;
}

interface DataDirRow {
  readonly directory: string;
  readonly holding?: DataDirSummary;
  readonly comment: string;
}

export async function runRecover(dataDirs: readonly string[], flags: RecoverFlags): Promise<void> {
  const [targetDir, isDryRun] = [resolve(flags.to), flags.acceptDataLoss !== true];
  const { actor } = flags;
  const clock = { wallMs: () => Date.now() };
  const trust = await readPeerAuthFromFlags(flags).catch((error) => {
    throw toRecoverFailure(error, targetDir);
  });
  const options = { dataDirs, out: targetDir, isDryRun, actor, clock, trust };
  const recovery = await recoverCluster(options).catch((error) => {
    throw toRecoverFailure(error, targetDir);
  });
  const now = Date.now();
  const rows = toRows(recovery);
  const notes = describeRecovery(recovery, { targetDir, isDryRun, now });
  if (isDataFormat(flags.output)) {
    const directories = rows.map(({ directory, holding, comment }) => ({
      directory,
      member: holding?.name,
      term: holding?.last.term,
      lastEntry: holding?.last.index,
      comment,
    }));
    const selected = recovery.selected.directory;
    return printObject({ dryRun: isDryRun, selected, directories, notes }, flags.output);
  }
  printTable(getColumns(now), rows);
  for (const line of notes) printText(line);
}

/**
 * Converts a recovery error to a CLI failure. Most of these errors already include a hint in their
 * message.
 */
function toRecoverFailure(error: unknown, targetDir: string): unknown {
  if (isRollcallError(error) && error.code !== 'NEWER_VERSION') return new Failure(error.message);
  return toDataDirFailure(error, targetDir);
}

/** Converts an error from a command that writes a new data directory to a CLI failure. */
function toDataDirFailure(error: unknown, targetDir: string): unknown {
  const isBusy = (error as NodeJS.ErrnoException).code === 'EBUSY';
  if (isBusy) return new Failure((error as Error).message, 'stop that member first');
  return toStartFailure(error, { dataDir: targetDir, protocols: {} });
}

function getColumns(now: number): readonly Column<DataDirRow>[] {
  return [
    { title: 'DIRECTORY', value: ({ directory }) => directory },
    { title: 'MEMBER', value: ({ holding }) => holding?.name ?? '' },
    { title: 'TERM', value: ({ holding }) => `${holding?.last.term ?? ''}`, align: 'right' },
    { title: 'LAST ENTRY', value: ({ holding }) => `${holding?.last.index ?? ''}`, align: 'right' },
    {
      title: 'TIME',
      value: ({ holding }) => (holding?.time ? describeTime(holding.time, now) : ''),
    },
    { title: '', value: ({ comment }) => comment, isText: true },
  ];
}

function toRows({ summaries, unreadable, selected }: Recovery): DataDirRow[] {
  const inspectedRows = summaries.map((dirSummary): DataDirRow => {
    const readError = unreadable.find(({ directory }) => directory === dirSummary.directory)?.error;
    const comment =
      readError ?? dirSummary.damage ?? (dirSummary === selected ? 'most up to date' : '');
    return { directory: dirSummary.directory, holding: dirSummary, comment };
  });
  const otherUnreadable = unreadable.filter(({ directory }) =>
    inspectedRows.every((row) => row.directory !== directory),
  );
  return [
    ...inspectedRows,
    ...otherUnreadable.map(({ directory, error: readError }) => ({
      directory,
      comment: readError,
    })),
  ];
}

interface DescribeOptions {
  readonly targetDir: string;
  readonly isDryRun: boolean;
  readonly now: number;
}

export function describeRecovery(
  recovery: Recovery,
  { targetDir, isDryRun, now }: DescribeOptions,
): string[] {
  const { selected, clusterEpoch, responding, before } = recovery;
  const { name, configuration, memberId } = selected;
  const lines = responding.map(
    (member) =>
      `${member.name} is still running at ${member.peerAddress}: stop it and pass its data directory too, because it may have newer data`,
  );
  lines.push(...describeLosses(recovery, now));
  if (isDryRun)
    return [
      ...lines,
      `nothing has been changed: with --accept-data-loss, ${name} becomes the only member of generation ` +
        `${clusterEpoch.generation} of the cluster, in ${targetDir}`,
    ];
  const address = configuration.voters.find(({ id }) => id === memberId)?.peerAddress;
  return [
    ...lines,
    `done: generation ${clusterEpoch.generation} of the cluster is in ${targetDir}, with ${name} as its only member`,
    ...describePreviousData(before),
    ...describePromoted(recovery.promotedServices),
    `start ${name} as before, with --data-dir ${shellQuote(targetDir)}; then the others, each on an empty directory, with ` +
      `--join ${address === undefined ? 'its peer address' : shellQuote(address)}`,
  ];
}

/** Describes where the previous contents of the target directory were moved, if it had any. */
function describePreviousData(previousDataDir: string | undefined): string[] {
  return previousDataDir === undefined
    ? []
    : [`the previous data was moved to ${previousDataDir}: delete it once the cluster is healthy`];
}

/**
 * Describes which acknowledged writes may be lost. Every acknowledged write is on a majority of
 * voters, so none is lost unless the voters without an intact data directory form a majority.
 */
function describeLosses({ summaries, selected }: Recovery, now: number): string[] {
  const { voters } = selected.configuration;
  const intactDirs = summaries.filter(({ damage }) => damage === undefined);
  const missingVoters = voters.filter(
    ({ id }) => !intactDirs.some(({ memberId }) => memberId === id),
  );
  const lines: string[] = [];
  if (missingVoters.length < quorumSize(voters.length)) {
    lines.push('no acknowledged write is lost: every majority includes one of these directories');
    lines.push('recovery is not needed if you can start these members as they are');
  } else {
    const others = missingVoters.filter(({ id }) => id !== selected.memberId);
    const names = others.map(({ name }) => name).join(' and ');
    const source =
      others.length < missingVoters.length
        ? ''
        : ` that ${names} acknowledged without ${selected.name}`;
    lines.push(`possibly lost: writes after ${describeTime(selected.time, now)}${source}`);
  }
  for (const { name, directory, damage, commitIndex } of summaries) {
    const lostCount = commitIndex - selected.last.index;
    if (damage === undefined || lostCount <= 0) continue;
    lines.push(
      `lost: at least ${lostCount} of the entries that ${name} had committed, because no part of a damaged log is used: keep ${directory}`,
    );
  }
  const uncommittedCount = selected.last.index - selected.commitIndex;
  if (uncommittedCount > 0) {
    const [entries, pronoun] =
      uncommittedCount === 1 ? ['entry', 'it is'] : [`${uncommittedCount} entries`, 'they are'];
    lines.push(`the last ${entries} may never have been acknowledged: ${pronoun} kept`);
  }
  return lines;
}

export interface RestoreFlags {
  readonly to: string;
  readonly name?: string;
  readonly replace?: string;
  readonly keepOldData?: true;
  /** The actor to record in the audit log. */
  readonly actor: string;
}

export async function runRestore(file: string, flags: RestoreFlags): Promise<void> {
  const { to, name, replace: replaces, actor } = flags;
  const nameError = name === undefined ? undefined : validateMemberName(name);
  if (nameError !== undefined)
    throw new UsageError(nameError, 'use the name that the member gets in `serve --name`');
  const [source, targetDir] = [file === STDIO_PATH ? file : resolve(file), resolve(to)];
  const clock = { wallMs: () => Date.now() };
  const restoreOptions = {
    file: source,
    out: targetDir,
    name,
    replaces,
    actor,
    clock,
    keepOldData: flags.keepOldData,
  };
  const restoreResult = await restoreBackup(restoreOptions).catch((error) => {
    throw isRollcallError(error) ? toBackupFailure(error) : toDataDirFailure(error, targetDir);
  });
  for (const line of describeRestored(restoreResult, targetDir, replaces !== undefined))
    printText(line);
}

function listServiceNames(paths: readonly string[]): string {
  const names = paths.map((path) => {
    const namespace = toNamespaceName(extractNamespaceRoot(path));
    return `${lastPathSegment(path)}${namespace === '' ? '' : ` (namespace ${namespace})`}`;
  });
  return names.join(', ');
}

function describePromoted(paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  return [
    `these services have no primary until you run \`rollcall promote SERVICE/ID\`: ${listServiceNames(paths)}`,
  ];
}

function describeSessionless(paths: readonly string[]): string[] {
  if (paths.length === 0) return [];
  return [
    `these services have Consul or static registrations, which do not reconnect: ${listServiceNames(paths)}`,
    'register again their instances that started after the backup, and those of any newer such service; ' +
      'an instance from the backup is a suspect until a check gets a response, and one that has ended stays until you or its DeregisterCriticalServiceAfter remove it',
  ];
}

export function describeRestored(
  restoreResult: RestoreResult,
  targetDir: string,
  isReplacing: boolean,
): string[] {
  const { head, self, before } = restoreResult;
  const { cluster, takenMs } = head;
  const backupDescription = `${cluster} as of ${describeTime(takenMs, Date.now())}`;
  return [
    `done: ${backupDescription} is in ${targetDir}, with ${self.name} as its only member`,
    ...describePreviousData(before),
    isReplacing
      ? `it replaces ${cluster}: members of the old cluster stop permanently when they learn about it`
      : 'it is a separate cluster: members of the original cluster are not affected',
    'instances that had a session stay registered until they time out, and reclaim their registrations when they reconnect',
    ...describeSessionless(restoreResult.sessionlessServices),
    ...describePromoted(restoreResult.promotedServices),
    `start ${self.name} as before, with --data-dir ${shellQuote(targetDir)}; then the others, each on an empty directory, with ` +
      `--join ${shellQuote(self.peerAddress)}`,
  ];
}
