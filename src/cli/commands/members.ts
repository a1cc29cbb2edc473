/**
 * `rollcall members` and `rollcall upgrade`: list the members with their replication lag, change
 * the cluster membership, and raise the cluster version.
 */

import {
  describeLag,
  describeRole,
  getApplyLag,
  type MemberView,
} from '../../common/format/member-health.js';
import { type ErrorCode, isRollcallError } from '../../common/model/errors.js';
import type { MemberAction } from '../../common/model/membership.js';
import { readClusterStatus } from '../cluster-status.js';
import type { Command, Flags } from '../command-helpers.js';
import { EXIT, Exit } from '../errors.js';
import { REASON_HELP } from '../instance-actions.js';
import { pick, toMemberJson } from '../json-output.js';
import { parseCount } from '../option-parsers.js';
import { type Column, paintRole, printRows, printText } from '../output.js';
import { REACHABLE_COLUMN } from './status/member-columns.js';

const memberColumns = (members: readonly MemberView[]): readonly Column<MemberView>[] => [
  { title: 'NAME', value: ({ member }) => member.name },
  { title: 'ADDRESS', value: ({ member }) => member.address },
  { title: 'ROLE', value: describeRole, paint: (text, { member }) => paintRole(text, member.role) },
  { title: 'VOTES', value: ({ member }) => (member.voter ? 'yes' : 'no') },
  { title: 'TERM', value: ({ member, view }) => `${(view ?? member).term}`, align: 'right' },
  { title: 'BEHIND', value: (row) => describeLag(row, members), align: 'right' },
  { title: 'PID', value: ({ member }) => `${member.pid || ''}`, align: 'right' },
  REACHABLE_COLUMN,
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
      const { members } = await readClusterStatus(client);
      await printRows(members, output, {
        row: createJsonRowMapper(members),
        columns: memberColumns(members),
        wide: WIDE_COLUMNS,
      });
    })
    .examples([
      ['', 'the same as `rollcall members`'],
      ['rollcall members -o wide', 'with IDs, versions and the other addresses'],
      [
        'rollcall members -o json | jq -r \'.[] | select(.role == "leader") | .pid\'',
        'for scripts',
      ],
    ]);
  for (const subcommand of MEMBER_SUBCOMMANDS) addMemberSubcommand(group, subcommand);
  group
    .child('voters', 'set the number of voters; the other members remain learners')
    .argument('<count>', '3, 5 or 7', parseCount)
    .dryRun()
    .option('--reason <text>', REASON_HELP)
    .quickAction((client, count: number, flags: Flags) =>
      printChangeResult(flags, client.admin.setVoters(count, pick(flags, 'dryRun', 'reason'))),
    )
    .examples([
      ['5 --dry-run', 'preview which members would be voters'],
      ['5', 'tolerate two failures; start two more members with --join'],
    ]);
  group.examples([
    ['', 'show the leader, the voters and their replication lag'],
    ['remove r2 --dry-run', 'preview the effect on the quorum'],
    ['transfer-leader r3', 'before maintenance on the current leader'],
  ]);
}

function createJsonRowMapper(members: readonly MemberView[]): (row: MemberView) => object {
  return (row) => ({
    ...toMemberJson(row.member),
    leader: row.view?.leader ?? null,
    behind: getApplyLag(row, members) ?? null,
    reachability: row.reachability,
  });
}

const MEMBER_SUBCOMMANDS: readonly (readonly [MemberAction, string, string])[] = [
  [
    'add',
    'allow a new member to reuse the name of a removed one',
    'admit r2, which is waiting with --join',
  ],
  ['promote', 'promote a learner to voter', 'four voters are no safer than three: add a fifth too'],
  [
    'remove',
    'remove a member permanently; new members cannot reuse its name',
    'after its machine is permanently lost',
  ],
  [
    'transfer-leader',
    'transfer leadership to a member',
    'before maintenance on the current leader',
  ],
];

function addMemberSubcommand(
  group: Command,
  [action, description, example]: (typeof MEMBER_SUBCOMMANDS)[number],
): void {
  const command = group
    .child(action, description)
    .argument('<name>', 'member name, as listed by `rollcall members`')
    .dryRun()
    .option('--reason <text>', REASON_HELP);
  command.quickAction((client, name: string, flags: Flags) =>
    printChangeResult(
      flags,
      client.admin.changeMember(action, name, pick(flags, 'dryRun', 'reason')),
    ),
  );
  command.examples([
    ['r2 --dry-run', 'preview the effect on the quorum'],
    ['r2', example],
  ]);
}

export function addUpgrade(program: Command): void {
  program
    .child(
      'upgrade',
      'enable the features of a newer build once all members run it; this prevents downgrades',
    )
    .dryRun()
    .option('--auto', 'from now on, upgrade automatically once all members run a newer build')
    .option('--reason <text>', REASON_HELP)
    .quickAction((client, flags: Flags & { readonly auto?: true }) =>
      printChangeResult(flags, client.admin.upgrade(pick(flags, 'dryRun', 'reason', 'auto'))),
    )
    .examples([
      ['--dry-run', 'show what it enables, or which members are not upgraded yet'],
      ['', 'after the last member is upgraded and healthy; cannot be undone'],
    ]);
}

/** Error codes whose messages already say what to do, so the CLI adds no hint. */
const ERROR_CODES_WITH_HINTS: readonly ErrorCode[] = [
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
async function printChangeResult({ dryRun }: Flags, response: Promise<string>): Promise<void> {
  const text = await response.catch((error: unknown) => {
    if (!isRollcallError(error) || !ERROR_CODES_WITH_HINTS.includes(error.code)) throw error;
    throw new Exit(error.code === 'NO_QUORUM' ? EXIT.noQuorum : EXIT.failure, error.message);
  });
  printText(dryRun ? `dry run, nothing was changed; the result would be: ${text}` : text);
}
