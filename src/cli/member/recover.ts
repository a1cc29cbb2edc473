/**
 * Command handlers and output for `rollcall recover` and `rollcall backup restore`. They report
 * which data directory was chosen and why, which writes may be lost, and what to start next. The
 * recovery itself is implemented in the server.
 */
import { resolve } from 'node:path';
import { STANDARD } from '../../backup/backup-file.js';
import { describeTime } from '../../format/units.js';
import { isRollcallError } from '../../model/errors.js';
import { quorumSize } from '../../model/membership.js';
import {
  type Holding,
  type Recovery,
  recoverCluster,
} from '../../server/disaster-recovery/recover.js';
import { type Restored, restoreBackup } from '../../server/disaster-recovery/restore.js';
import { backupFailure } from '../backup/inspect.js';
import { Failure, UsageError } from '../errors.js';
import { type Column, printTable, printText } from '../output.js';
import { memberNameProblem } from './config/initial-members.js';
import { readTrust, type TrustFlags } from './config/peer-auth.js';
import { startFailure } from './start-failure.js';

export interface RecoverFlags extends TrustFlags {
  readonly to: string;
  readonly acceptDataLoss?: true;
  /** The actor to record in the audit log. */
  readonly actor: string;
}

interface Row {
  readonly folder: string;
  readonly holding?: Holding;
  readonly remark: string;
}

export async function runRecover(folders: readonly string[], flags: RecoverFlags): Promise<void> {
  const [out, isDryRun] = [resolve(flags.to), flags.acceptDataLoss !== true];
  const { actor } = flags;
  const clock = { wallMs: () => Date.now() };
  const trust = await readTrust(flags).catch((error) => {
    throw failure(error, out);
  });
  const options = { folders, out, isDryRun, who: actor, clock, trust };
  const recovery = await recoverCluster(options).catch((error) => {
    throw failure(error, out);
  });
  const now = Date.now();
  printTable(columns(now), rowsOf(recovery));
  for (const line of describeRecovery(recovery, { out, isDryRun, now })) printText(line);
}

/**
 * Converts a recovery error to a CLI failure. Most of these errors already include a hint in their
 * message.
 */
function failure(error: unknown, out: string): unknown {
  if (isRollcallError(error) && error.code !== 'NEWER_VERSION') return new Failure(error.message);
  return folderFailure(error, out);
}

/** Converts an error from a command that writes a new data directory to a CLI failure. */
function folderFailure(error: unknown, out: string): unknown {
  const isBusy = (error as NodeJS.ErrnoException).code === 'EBUSY';
  if (isBusy) return new Failure((error as Error).message, 'stop that member first');
  return startFailure(error, { dataDir: out, doors: {} });
}

function columns(now: number): readonly Column<Row>[] {
  return [
    { title: 'DIRECTORY', value: ({ folder }) => folder },
    { title: 'MEMBER', value: ({ holding }) => holding?.name ?? '' },
    { title: 'TERM', value: ({ holding }) => `${holding?.last.term ?? ''}`, align: 'right' },
    { title: 'LAST ENTRY', value: ({ holding }) => `${holding?.last.index ?? ''}`, align: 'right' },
    { title: 'TIME', value: ({ holding }) => (holding?.time ? describeTime(holding.time, now) : '') },
    { title: '', value: ({ remark }) => remark, isText: true },
  ];
}

function rowsOf({ holdings, unreadable, taken }: Recovery): Row[] {
  const known = holdings.map((holding): Row => {
    const problem = unreadable.find(({ folder }) => folder === holding.folder)?.problem;
    const remark = problem ?? holding.damage ?? (holding === taken ? 'most up to date' : '');
    return { folder: holding.folder, holding, remark };
  });
  const others = unreadable.filter(({ folder }) => known.every((row) => row.folder !== folder));
  return [...known, ...others.map(({ folder, problem }) => ({ folder, remark: problem }))];
}

interface Telling {
  readonly out: string;
  readonly isDryRun: boolean;
  readonly now: number;
}

export function describeRecovery(recovery: Recovery, { out, isDryRun, now }: Telling): string[] {
  const { taken, history, answering, before } = recovery;
  const { name, configuration, memberId } = taken;
  const lines = answering.map(
    (member) =>
      `${member.name} is still running at ${member.peerAddress}: stop it and pass its data directory too, because it may have newer data`,
  );
  lines.push(...describeLosses(recovery, now));
  if (isDryRun)
    return [
      ...lines,
      `nothing has been changed: with --accept-data-loss, ${name} becomes the only member of generation ` + `${history.generation} of the cluster, in ${out}`,
    ];
  const address = configuration.voters.find(({ id }) => id === memberId)?.peerAddress;
  return [
    ...lines,
    `done: generation ${history.generation} of the cluster is in ${out}, with ${name} as its only member`,
    ...describeBefore(before),
    `start ${name} as before, with --data-dir ${out}; then the others, each on an empty folder, with ` +
      `--join ${address ?? 'its peer address'}`,
  ];
}

/** Describes where the previous contents of the target directory were moved, if it had any. */
function describeBefore(before: string | undefined): string[] {
  return before === undefined
    ? []
    : [`the previous data was moved to ${before}: delete it once the cluster is healthy`];
}

/**
 * Describes which acknowledged writes may be lost. Every acknowledged write is on a majority of
 * voters, so none is lost unless the voters without an intact data directory form a majority.
 */
function describeLosses({ holdings, taken }: Recovery, now: number): string[] {
  const { voters } = taken.configuration;
  const sound = holdings.filter(({ damage }) => damage === undefined);
  const missing = voters.filter(({ id }) => !sound.some(({ memberId }) => memberId === id));
  const lines: string[] = [];
  if (missing.length < quorumSize(voters.length)) {
    lines.push('no acknowledged write is lost: every majority includes one of these directories');
    lines.push(
      'recovery is not needed if you can start these members as they are',
    );
  } else {
    const names = missing.map(({ name }) => name).join(' and ');
    lines.push(
      `possibly lost: writes after ${describeTime(taken.time, now)} that ${names} acknowledged without ${taken.name}`,
    );
  }
  const open = taken.last.index - taken.commitIndex;
  if (open > 0) {
    const [entries, they] = open === 1 ? ['entry', 'it is'] : [`${open} entries`, 'they are'];
    lines.push(`the last ${entries} may never have been acknowledged: ${they} kept`);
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
  const wrong = name === undefined ? undefined : memberNameProblem(name);
  if (wrong !== undefined) throw new UsageError(wrong, 'use the name that the member gets in `serve --name`');
  const [source, out] = [file === STANDARD ? file : resolve(file), resolve(to)];
  const clock = { wallMs: () => Date.now() };
  const terms = {
    file: source,
    out,
    name,
    replaces,
    who: actor,
    clock,
    setsAside: flags.keepOldData,
  };
  const restored = await restoreBackup(terms).catch((error) => {
    throw isRollcallError(error) ? backupFailure(error) : folderFailure(error, out);
  });
  for (const line of describeRestored(restored, out, replaces !== undefined)) printText(line);
}

function describeRestored(restored: Restored, out: string, isReplacing: boolean): string[] {
  const { head, self, before } = restored;
  const { cluster, takenMs } = head;
  const taken = `${cluster} as of ${describeTime(takenMs, Date.now())}`;
  return [
    `done: ${taken} is in ${out}, with ${self.name} as its only member`,
    ...describeBefore(before),
    isReplacing
      ? `it replaces ${cluster}: members of the old cluster stop permanently when they learn about it`
      : 'it is a separate cluster: members of the original cluster are not affected',
    'instances from the backup stay registered for one minute after startup, and reclaim their registrations when they reconnect',
    `start ${self.name} as before, with --data-dir ${out}; then the others, each on an empty folder, with ` +
      `--join ${self.peerAddress}`,
  ];
}
