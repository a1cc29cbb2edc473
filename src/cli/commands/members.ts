/**
 * `rollcall members` and `rollcall upgrade`: list the members with their replication lag, change
 * the cluster membership, and raise the cluster version.
 */

import {
  behindOf,
  describeBehind,
  describeRole,
  type MemberView,
} from '../../format/member-health.js';
import { type ErrorCode, isRollcallError } from '../../model/errors.js';
import type { MemberAction } from '../../model/membership.js';
import { readPicture } from '../cluster-status.js';
import type { Command, Flags } from '../context.js';
import { EXIT, Exit } from '../errors.js';
import { REASON } from '../instance-actions.js';
import { memberRow, pick } from '../json-output.js';
import { type Column, paintRole, printRows, printText } from '../output.js';
import { parseCount } from '../parse.js';
import { FROM_HERE } from '../status/columns.js';

const columnsOf = (all: readonly MemberView[]): readonly Column<MemberView>[] => [
  { title: 'NAME', value: ({ member }) => member.name },
  { title: 'ADDRESS', value: ({ member }) => member.address },
  { title: 'ROLE', value: describeRole, paint: (text, { member }) => paintRole(text, member.role) },
  { title: 'VOTES', value: ({ member }) => (member.voter ? 'yes' : 'no') },
  { title: 'TERM', value: ({ member, view }) => `${(view ?? member).term}`, align: 'right' },
  { title: 'BEHIND', value: (row) => describeBehind(row, all), align: 'right' },
  { title: 'PID', value: ({ member }) => `${member.pid || ''}`, align: 'right' },
  FROM_HERE,
];

const WIDE_COLUMNS: readonly Column<MemberView>[] = [
  { title: 'COMMIT', value: ({ member, view }) => `${(view ?? member).commitIndex}` },
  { title: 'APPLIED', value: ({ member, view }) => `${(view ?? member).appliedIndex}` },
  { title: 'ID', value: ({ member }) => member.id },
  { title: 'PEER', value: ({ member }) => member.peerAddress },
  { title: 'HTTP', value: ({ member }) => member.httpAddress },
  { title: 'VERSION', value: ({ member }) => member.version },
  { title: 'DISK', value: ({ member }) => member.disk },
];

export function addMembers(program: Command): void {
  const group = program.child(
    'members',
    'list the members and their roles; add, promote or remove one',
  );
  group
    .list('list the members of the cluster and their roles')
    .output('wide')
    .quickAction(async (client, { output }: Flags) => {
      const { members: all } = await readPicture(client);
      await printRows(all, output, {
        row: rowOf(all),
        columns: columnsOf(all),
        wide: WIDE_COLUMNS,
      });
    })
    .examples([
      ['', 'the same as `rollcall members`'],
      ['rollcall members -o wide', 'with ids, versions and the other addresses'],
      [
        'rollcall members -o json | jq -r \'.[] | select(.role == "leader") | .pid\'',
        'for scripts',
      ],
    ]);
  for (const act of ACTS) addAct(group, act);
  group
    .child('voters', 'set how many members vote; the others stand by as learners')
    .argument('<count>', '3, 5 or 7', parseCount)
    .dryRun()
    .option('--reason <text>', REASON)
    .quickAction((client, count: number, flags: Flags) =>
      tell(flags, client.admin.setVoters(count, pick(flags, 'dryRun', 'reason'))),
    )
    .examples([
      ['5 --dry-run', 'who would vote then'],
      ['5', 'survive the loss of two: start two more members with --join'],
    ]);
  group.examples([
    ['', 'who leads, who votes, and how far each is behind'],
    ['remove r2 --dry-run', 'what it would do to the quorum'],
    ['transfer-leader r3', 'before work on the machine of the leader'],
  ]);
}

function rowOf(all: readonly MemberView[]): (row: MemberView) => object {
  return (row) => ({
    ...memberRow(row.member),
    leader: row.view?.leader ?? null,
    behind: behindOf(row, all) ?? null,
    fromHere: row.fromHere,
  });
}

const ACTS: readonly (readonly [MemberAction, string, string])[] = [
  ['add', 'let a new member use the name of a removed one', 'r2 is waiting with --join'],
  ['promote', 'let a learner vote', 'a fourth voter is no safer than three: add a fifth too'],
  [
    'remove',
    'remove a member for good: no new member can use its name',
    'its machine is gone for good',
  ],
  ['transfer-leader', 'make a member the leader', 'before work on the machine of the leader'],
];

function addAct(group: Command, [action, description, example]: (typeof ACTS)[number]): void {
  const command = group
    .child(action, description)
    .argument('<name>', 'as `rollcall members` lists it')
    .dryRun()
    .option('--reason <text>', REASON);
  command.quickAction((client, name: string, flags: Flags) =>
    tell(flags, client.admin.changeMember(action, name, pick(flags, 'dryRun', 'reason'))),
  );
  command.examples([
    ['r2 --dry-run', 'what it would do to the quorum'],
    ['r2', example],
  ]);
}

export function addUpgrade(program: Command): void {
  program
    .child(
      'upgrade',
      'enable what a newer build adds, once every member runs it; no member can go back then',
    )
    .dryRun()
    .option(
      '--auto',
      'from now on do this automatically, as soon as every member runs the newer build',
    )
    .option('--reason <text>', REASON)
    .quickAction((client, flags: Flags & { readonly auto?: true }) =>
      tell(flags, client.admin.upgrade(pick(flags, 'dryRun', 'reason', 'auto'))),
    )
    .examples([
      ['--dry-run', 'what it brings, or which members are not upgraded yet'],
      ['', 'after the last member, when all is well; no member can go back then'],
    ]);
}

/** Error codes whose messages already say what to do, so the CLI adds no hint. */
const SELF_EXPLAINING: readonly ErrorCode[] = [
  'ID_IN_USE',
  'INVALID_ARGUMENT',
  'BEHIND',
  'NEWER_VERSION',
  'QUORUM_AT_RISK',
  'NO_QUORUM',
];

/**
 * Prints the leader's description of a membership change or its dry run. If the leader rejects the
 * change, exits with the leader's reason.
 */
async function tell({ dryRun }: Flags, asked: Promise<string>): Promise<void> {
  const text = await asked.catch((error: unknown) => {
    if (!isRollcallError(error) || !SELF_EXPLAINING.includes(error.code)) throw error;
    throw new Exit(error.code === 'NO_QUORUM' ? EXIT.noQuorum : EXIT.failure, error.message);
  });
  printText(dryRun ? `nothing is changed yet; done, it would say: ${text}` : text);
}
