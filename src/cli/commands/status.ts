/**
 * `rollcall status`: reports whether the cluster has a quorum and whether every member is healthy.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type { Client, MemberStatusView, ServiceSummary } from '../../client/index.js';
import {
  behindOf,
  certificateTrouble,
  describeFailures,
  describeFollowing,
  describeVersion,
  follows,
  isAbsent,
  isSound,
  isWithoutQuorum,
  type MemberView,
  openPortTrouble,
  type Picture,
  PROOF_REMEDY,
  troubleOf,
  whyNotNow,
} from '../../format/member-health.js';
import { tokenWarning } from '../../format/tokens.js';
import { describeDuration } from '../../format/units.js';
import { isRollcallError } from '../../model/errors.js';
import { readPicture, readUnhealthy } from '../cluster-status.js';
import type { Command } from '../context.js';
import { EXIT, Exit, Failure } from '../errors.js';
import { memberRow, summaryRow } from '../json-output.js';
import {
  note,
  paint,
  printable,
  printFields,
  printLine,
  printObject,
  printTable,
} from '../output.js';
import { isDataFormat, type Output, parseSpanOption } from '../parse.js';
import { columnsOf, describeUnhealthy, FROM_HERE, USE_COLUMNS } from '../status/columns.js';
import { watchStatus } from '../status/live.js';

interface StatusFlags {
  readonly output: Output;
  readonly wait?: true;
  /** Refresh interval in milliseconds, or true for the default interval. */
  readonly watch?: number | true;
  readonly timeout?: number;
}

export function addStatus(program: Command): void {
  program
    .child('status', 'show whether the cluster has a quorum and every member is healthy')
    .output('wide')
    .option(
      '--wait',
      'first wait until all members have caught up and one can safely be stopped',
    )
    .addOption(
      new Option(
        '--watch [interval]',
        'refresh continuously, with load, callers and recent events (default: every 2s)',
      )
        .argParser(parseSpanOption)
        .conflicts(['output', 'wait', 'timeout']),
    )
    .timeout('5s; with --wait: never')
    .clientAction((client, options: StatusFlags) =>
      options.watch === undefined
        ? runStatus(client, options)
        : watchStatus(client, options.watch === true ? WATCH_MS : options.watch),
    )
    .examples([
      ['', 'quorum, failure tolerance and the health of each member'],
      ['-o wide', 'also show node, session and watch counts'],
      ['--watch', 'live view with load, callers and events; q quits'],
      ['--watch | cat', 'print that view once, as plain text'],
      ['>/dev/null || alert', 'exit code 3: no quorum; 1: a member does not follow the leader'],
      ['--wait && ssh r2 …', 'in a rolling upgrade, wait for r1 before r2'],
      ['-o json', 'one JSON object'],
    ]);
}

const WATCH_MS = 2_000;

/** Adds `rollcall top`, a hidden alias that keeps the old name of `status --watch` working. */
export function addTop(program: Command): void {
  program
    .child('top', 'the same as `rollcall status --watch`', { hidden: true })
    .duration('--interval <duration>', 'refresh interval', WATCH_MS)
    .clientAction((client, { interval }: { readonly interval: number }) =>
      watchStatus(client, interval),
    )
    .examples([['rollcall status --watch', 'the current name of this command']]);
}

export async function runStatus(client: Client, flags: StatusFlags): Promise<void> {
  const { output, wait, timeout } = flags;
  const picture = wait ? await untilWhole(client, timeout) : await readPicture(client);
  const { standing, members } = picture;
  const unhealthy = await readUnhealthy(client, standing.hasQuorum);
  if (isDataFormat(output)) await printObject(statusJson(picture, unhealthy), output);
  else printStatus(picture, unhealthy ?? [], output === 'wide');
  for (const row of members) {
    const { name, disk } = row.view ?? row.member;
    const lag = 'so it cannot become leader and falls behind: check the disk of that machine';
    if (!isSound(row)) note(`${name}: its disk is ${disk}, ${lag}`);
  }
  for (const { view } of members) {
    const trouble = view && certificateTrouble(view, Date.now());
    if (trouble) note(`${view.name}: ${trouble.what}: ${trouble.hint}`);
  }
  const tokens = tokenWarning(standing);
  if (tokens !== undefined) note(printable(`${tokens.what}: ${tokens.hint}`));
  const open = members.filter(({ member }) => openPortTrouble(member, standing) !== undefined);
  if (open.length > 0) note(openPortsNote(open));
  if (!standing.hasQuorum) throw noQuorum(picture);
  if (members.some(({ view }) => view?.corrupt === true))
    throw new Failure(
      "corrupt: the members' states have diverged and no majority agrees, so no requests are served",
      'search the logs of all members for CORRUPT, and restore a backup',
    );
  const troubles = members.flatMap((row) => troubleOf(row, standing) ?? []);
  if (troubles.length > 0) throw new Failure(troubles.join('\n'));
}

/**
 * Returns the JSON output of `status`. `unhealthy` is undefined if no member could report service
 * health.
 */
export function statusJson(
  { standing, members: all }: Picture,
  unhealthy: readonly ServiceSummary[] | undefined,
): object {
  const { endpoint, leader, ...rest } = standing;
  const members = all.map((row) => ({
    ...memberRow(row.member),
    follows: follows(row, standing),
    behind: behindOf(row, all) ?? null,
    fromHere: row.fromHere,
  }));
  const rows = unhealthy?.map(summaryRow) ?? null;
  return { ...rest, leader: leader ?? null, endpoint, members, unhealthy: rows };
}

function printStatus(
  { standing, members }: Picture,
  unhealthy: readonly ServiceSummary[],
  isWide: boolean,
): void {
  printLine(`quorum      ${describeQuorum({ standing, members })}`);
  printLine(`failures    ${describeFailures(standing, members)}`);
  for (const [i, line] of describeUnhealthy(unhealthy).entries())
    printLine(`${i === 0 ? 'unhealthy' : '         '}   ${paint('red', line)}`);
  printLine(`version     ${describeVersion(standing, members)}`);
  if (isWide) printFields(detailsOf(standing));
  printLine('');
  const columns = [...columnsOf(members), FROM_HERE, ...(isWide ? USE_COLUMNS : [])];
  printTable(columns, members, isWide);
}

function describeQuorum({ standing, members }: Picture): string {
  if (standing.hasQuorum)
    return `${paint('green', 'yes')}, ${describeFollowing(standing, members)}`;
  const answering = members.filter((row) => !isAbsent(row)).length;
  const where = isWithoutQuorum(standing, members) ? '' : ` at ${standing.name}`;
  const verb = answering === 1 ? 'responds' : 'respond';
  return `${paint('red', 'NO')}${where}, ${answering} of ${members.length} members ${verb}`;
}

const detailsOf = (status: MemberStatusView): readonly (readonly [string, string])[] => [
  ['cluster', `${status.clusterId}, generation ${status.generation}`],
  ['term', String(status.term)],
  ['revision', String(status.appliedIndex)],
  ['services', String(status.services)],
  ['nodes', String(status.nodes)],
  ['sessions', String(status.sessions)],
  ['watches', `${status.watches}, on ${status.name}`],
  ['history', `from revision ${status.compactRevision}, on ${status.name}`],
  ['checkpoint', `at revision ${status.checkpointIndex}, on ${status.name}`],
];

/**
 * Creates the error for a missing quorum. The reporting member may itself be partitioned while the
 * others have a quorum, and the message reflects that.
 */
export function noQuorum({ standing, members }: Picture): Exit {
  const { name } = standing;
  const message = isWithoutQuorum(standing, members)
    ? 'no quorum: writes and consistent reads are unavailable'
    : `${name} has no quorum, so writes and consistent reads are unavailable through it`;
  const absent = members.filter(isAbsent);
  if (absent.length === 0) {
    const hint =
      'all members respond: if they do not elect a leader within a few seconds, check the network between them, then their logs';
    return new Exit(EXIT.noQuorum, message, hint);
  }
  const names = absent.map(({ member }) => member.name).join(', ');
  const hint =
    `check that these members are running, and start any that are not: ${names} (unreachable from ${name}); ` + 'only if most members have lost their disks, see `rollcall recover --help`';
  return new Exit(EXIT.noQuorum, message, hint);
}

function openPortsNote(open: readonly MemberView[]): string {
  const names = open.map(({ member }) => member.name).join(', ');
  return `access rules are enforced, but any peer that joins as a member gets full access, and unauthenticated peers can join through ${names}: ${PROOF_REMEDY}`;
}

const POLL_MS = 250;
/** Timeout of each status request, so that a hung member does not block querying the next one. */
const CALL_MS = 2_000;

/**
 * Waits until the cluster can tolerate the loss of any one member, so that the next member can be
 * restarted. By default it waits indefinitely, because continuing too early would cost the quorum.
 * `onBlocked` is called whenever the reason for waiting changes.
 */
export async function untilWhole(
  client: Client,
  timeoutMs = Number.POSITIVE_INFINITY,
  told: (hindrance: string) => void = note,
): Promise<Picture> {
  const deadlineMs = performance.now() + timeoutMs;
  const silentSince = new Map<string, number>();
  const silentMs = (name: string) => performance.now() - silentSince.get(name)!;
  let before = await look(client);
  for (let shown = ''; ; ) {
    await sleep(POLL_MS);
    const picture = await look(client);
    for (const { member, view } of picture?.members ?? []) {
      if (view !== undefined) silentSince.delete(member.name);
      else if (!silentSince.has(member.name)) silentSince.set(member.name, performance.now());
    }
    const committed = before?.standing.commitIndex ?? 0;
    const hindrance =
      picture === undefined ? 'no member responds' : whyNotNow(picture, committed, silentMs);
    if (hindrance === undefined) return picture!;
    if (performance.now() > deadlineMs)
      throw new Exit(EXIT.timeout, `timed out after ${describeDuration(timeoutMs)}: ${hindrance}`);
    if (hindrance !== shown) told(hindrance);
    shown = hindrance;
    before = picture;
  }
}

/** Reads the cluster status, or returns undefined if no member responds. */
async function look(client: Client): Promise<Picture | undefined> {
  try {
    return await readPicture(client, { timeoutMs: CALL_MS });
  } catch (error) {
    if (isRollcallError(error)) return undefined;
    throw error;
  }
}
