/**
 * `rollcall sessions`: lists client sessions, shows the ephemeral nodes that one owns, and revokes
 * sessions.
 */

import type { Client, SessionDetails, SessionSummary } from '../../client/index.js';
import { servicePath } from '../../common/codec/instance.js';
import { describeSession } from '../../common/format/addresses-and-ids.js';
import { count, describeAge, describeAgo, describeDuration } from '../../common/format/units.js';
import { isRollcallError } from '../../common/model/errors.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure } from '../errors.js';
import { warnIfUnknownService } from '../hints/not-found.js';
import {
  checkReason,
  computeImpact,
  describeImpact,
  toInstanceNames,
} from '../instance-actions.js';
import { toSessionJson } from '../json-output.js';
import { isDataFormat, parseName, parseSessionId } from '../option-parsers.js';
import {
  type Column,
  paint,
  printable,
  printFields,
  printLine,
  printObject,
  printRows,
  printText,
} from '../output.js';
import { listNodes } from '../paginated-listing.js';

type SessionsOptions = Flags & {
  readonly service?: string;
  readonly label?: string;
  readonly detached?: true;
};

const DETACHED = 'detached';

function sessionColumns(now: number): readonly Column<SessionSummary>[] {
  return [
    { title: 'ID', value: (row) => describeSession(row.id) },
    {
      title: 'STATE',
      value: formatSessionState,
      paint: (text, row) => (row.detached ? paint('yellow', text) : text),
    },
    { title: 'MEMBER', value: (row) => row.member },
    { title: 'TIMEOUT', value: (row) => describeTimeout(row.timeoutMs), align: 'right' },
    { title: 'GRACE', value: formatGrace, align: 'right' },
    { title: 'NODES', value: (row) => String(row.nodes), align: 'right' },
    { title: 'AGE', value: (row) => describeAge(row.openedAt, now), align: 'right' },
    { title: 'LABEL', value: (row) => row.label, isText: true },
  ];
}

const WIDE_COLUMNS: readonly Column<SessionSummary>[] = [
  { title: 'EPOCH', value: (row) => String(row.epoch), align: 'right' },
  { title: 'SEQ', value: (row) => String(row.lastSeq), align: 'right' },
  { title: 'REVISION', value: (row) => String(row.lastRevision), align: 'right' },
];

export function addSessions(program: Command): void {
  const group = program.child('sessions', 'list client sessions; show or remove one');
  group
    .list('list client sessions, oldest first')
    .option('--service <name>', 'only sessions that own an instance of this service', parseName)
    .option('--label <text>', 'only sessions whose label contains this text')
    .option('--detached', 'only sessions whose client has disconnected')
    .output('wide', 'name')
    .quickAction(async (client, options: SessionsOptions) => {
      await printRows(await readSessions(client, options), options.output, {
        row: toSessionJson,
        columns: sessionColumns(Date.now()),
        wide: WIDE_COLUMNS,
        name: ({ id }) => describeSession(id),
      });
    })
    .examples([
      ['', 'all sessions, with their member and age'],
      ['rollcall sessions --service web', 'sessions that own instances of web'],
      ['rollcall sessions --label worker --detached', 'disconnected sessions that may expire soon'],
      ['rollcall sessions -o name', 'only IDs, for `rollcall sessions show`'],
    ]);
  group
    .child('show', 'show a session and its ephemeral nodes')
    .argument('<id>', 'session ID, as listed by `rollcall sessions`: 0x14c, or 332', parseSessionId)
    .output()
    .quickAction(async (client, id: number, { output }: Flags) => {
      const session = await findSession(client, id);
      if (isDataFormat(output))
        await printObject({ ...toSessionJson(session), paths: session.paths }, output);
      else printDetails(session, Date.now());
    })
    .examples([
      ['0x14c', 'its client and its ephemeral nodes'],
      ["332 -o json | jq -r '.paths[]'", 'for scripts'],
    ]);
  group
    .child('remove', 'revoke a session and delete its ephemeral nodes')
    .argument('<id>', 'session ID, as listed by `rollcall sessions`: 0x14c, or 332', parseSessionId)
    .option('--reason <text>', 'required; shown by `rollcall events audit` and `rollcall why`')
    .dryRun()
    .quickAction(runRevoke)
    .examples([
      ['0x14c --dry-run', 'show what would be removed'],
      ['0x14c --reason "runaway"', 'its client may open a new session'],
    ]);
  group.examples([
    ['--service web', 'sessions that own instances of web'],
    ['show 0x14c', 'its client and its ephemeral nodes'],
    ['remove 0x14c --dry-run', 'show what would be removed'],
  ]);
}

async function readSessions(client: Client, options: SessionsOptions): Promise<SessionSummary[]> {
  const { service, label, detached } = options;
  const owners = service === undefined ? undefined : await findOwnerSessions(client, service);
  const sessions: SessionSummary[] = [];
  for await (const session of client.admin.sessions()) {
    const matches =
      (owners?.has(session.id) ?? true) &&
      session.label.includes(label ?? '') &&
      (detached !== true || session.detached);
    if (matches) sessions.push(session);
  }
  if (service !== undefined && owners?.size === 0) await warnIfUnknownService(client, service);
  return sessions;
}

/** Returns the IDs of the sessions that own an instance of the service. */
async function findOwnerSessions(client: Client, service: string): Promise<Set<number>> {
  const owners = new Set<number>();
  try {
    for await (const { stat } of listNodes(client, servicePath(service))) {
      if (stat.owner !== 0) owners.add(stat.owner);
    }
  } catch (error) {
    if (!isRollcallError(error, 'NO_NODE')) throw error;
  }
  return owners;
}

function formatSessionState({ detached }: SessionSummary): string {
  return detached ? DETACHED : 'attached';
}

function formatGrace({ graceMs }: SessionSummary): string {
  return graceMs === 0 ? 'none' : describeDuration(graceMs);
}

async function findSession(client: Client, id: number): Promise<SessionDetails> {
  const session = await client.admin.session(id);
  if (session !== undefined) return session;
  const message = `session ${describeSession(id)} not found: it has expired, was closed or never existed`;
  throw new Failure(message, 'list sessions with `rollcall sessions`');
}

function printDetails(session: SessionDetails, now: number): void {
  const { id, label, member, timeoutMs, openedAt, epoch, lastRevision, lastSeq, paths } = session;
  printFields([
    ['session', describeSession(id)],
    ['label', label || '-'],
    [
      'state',
      `${formatSessionState(session)}, last connected to ${member}, ${count(epoch, 'connection')} so far`,
    ],
    ['opened', describeAgo(openedAt, now)],
    ['timeout', describeTimeout(timeoutMs)],
    ['grace', formatGrace(session)],
    ['last change', `seq ${lastSeq}, revision ${lastRevision}`],
    ['nodes', String(session.nodes)],
  ]);
  for (const path of paths) printLine(`  ${printable(path)}`);
}

async function runRevoke(client: Client, id: number, options: Flags): Promise<void> {
  checkReason(options);
  const session = await findSession(client, id);
  const instances = toInstanceNames(session.paths);
  const impacts = await computeImpact(client, instances);
  const { reason, dryRun } = options;
  // Escape the label: it is chosen by the client and could contain terminal control sequences.
  const label = session.label && ` (${printable(session.label)})`;
  const sessionName = `session ${describeSession(id)}${label}`;
  if (dryRun)
    printLine(
      `${sessionName} would be revoked: ${describeRemovedNodes(session.nodes, instances.length)}`,
    );
  else {
    const { revision, nodes } = await client.admin.revokeSession(id, { reason });
    printLine(
      `${sessionName} revoked, revision ${revision}: ${describeRemovedNodes(nodes, instances.length)}`,
    );
  }
  for (const impact of impacts) printText(describeImpact(impact));
}

/**
 * Describes what revoking a session deletes, for example "3 nodes deleted, including 2 instances".
 */
export function describeRemovedNodes(nodes: number, instances: number): string {
  if (nodes === 0) return 'it has no nodes';
  const instanceSuffix = instances === 0 ? '' : `, including ${count(instances, 'instance')}`;
  return `${count(nodes, 'node')} deleted${instanceSuffix}`;
}

/** A Consul session without a TTL has no timeout. */
function describeTimeout(timeoutMs: number): string {
  return timeoutMs === 0 ? 'none' : describeDuration(timeoutMs);
}
