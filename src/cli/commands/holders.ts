/**
 * `rollcall holders`: shows who holds and who waits for each lock, semaphore and election, and who is
 * in each group, and the last run of each periodic job.
 */
import type { Client, TreeNode } from '../../client/index.js';
import { describeSession } from '../../common/format/addresses-and-ids.js';
import { describeAge, describeDuration } from '../../common/format/units.js';
import { isRollcallError } from '../../common/model/errors.js';
import { comparePaths, lastPathSegment } from '../../common/model/path.js';
import { LAST_RUN_NAME } from '../../common/model/periodic-run.js';
import { isQueueNode } from '../../common/model/wait-queue.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure } from '../errors.js';
import { toIsoTime } from '../json-output.js';
import { type LastRun, listLastRuns } from '../last-runs.js';
import { parseLockPath } from '../option-parsers.js';
import { type Column, note, paint, printRows } from '../output.js';
import { listNodes } from '../paginated-listing.js';
import { listQueueEntries, type QueueEntry, readText } from '../queue-entries.js';

const DEFAULT_PATHS = ['/locks', '/elections', '/groups'];

/** The table names this many stuck or failing keys of a participant. JSON has all recorded ones. */
const NAMED_KEYS_MAX = 3;

const HELP = `
AGE is the time since the client asked for the lock or joined, so a holder's includes its wait.
HOST comes from the client's label, which ends in "on HOST" unless the program has set its own.
Without the permission "operate /", a client that has set a value has no HOST or CLIENT.
A client that has died keeps its place until its session expires.
A key is STUCK if its function has not returned 10 s after it had to stop, and FAILING while it throws.
A last run is interrupted by a crash, a shutdown or a lost lock.
Locks that Consul's, Curator's or kazoo's clients hold are not listed.`;

interface Row extends Omit<QueueEntry, 'kind' | 'state'> {
  readonly kind: QueueEntry['kind'] | 'run';
  readonly state: QueueEntry['state'] | LastRun['state'];
  readonly run?: LastRun;
  /** The label of the session, or undefined if it is unknown. */
  readonly client: string | undefined;
  readonly host: string | undefined;
  /** The value of a candidate or a participant. */
  readonly value: string | undefined;
}

export function addHolders(program: Command): void {
  program
    .child('holders', 'show who holds and waits for locks and elections, and who is in groups')
    .argument(
      '[path...]',
      `only these subtrees, or locks such as web/report (default: ${DEFAULT_PATHS.join(' ')})`,
      (text: string, paths: readonly string[] = []) => [...paths, parseLockPath(text)],
    )
    .output('wide')
    .inspectAction(showHolders)
    .examples([
      ['', 'all locks, semaphores, elections and groups'],
      ['web/report', 'the holder of /locks/web/report, and its waiters in order'],
      ['/groups/orders -o wide', 'with sessions, for `rollcall sessions remove`'],
      ['/', 'search the whole tree'],
    ])
    .addHelpText('after', HELP);
}

async function showHolders(
  client: Client,
  paths: readonly string[],
  { output }: Flags,
): Promise<void> {
  const nodes = await readNodes(client, paths.length > 0 ? paths : DEFAULT_PATHS);
  const entries = listQueueEntries(nodes.filter(isQueueNode));
  const labels = await readSessionLabels(client, entries);
  const rows = [
    ...entries.map((entry) => toRow(entry, labels.get(entry.node.stat.owner))),
    ...listLastRuns(nodes).map(toRunRow),
  ].sort((a, b) => comparePaths(a.path, b.path));
  await printRows(rows, output, {
    row: toJsonRow,
    columns: listColumns(rows, wallMs()),
    wide: [
      { title: 'SESSION', value: ({ node, run }) => (run ? '' : describeSession(node.stat.owner)) },
      { title: 'NODE', value: ({ node }) => node.path },
    ],
  });
  if (rows.length === 0 && paths.length === 0)
    note(
      `nothing below ${DEFAULT_PATHS.join(', ')}; \`rollcall holders /\` searches the whole tree`,
    );
}

/** Returns the ephemeral nodes and the records of runs. */
async function readNodes(client: Client, paths: readonly string[]): Promise<TreeNode[]> {
  // The subtrees may overlap.
  const nodesByPath = new Map<string, TreeNode>();
  for (const path of paths) {
    try {
      for await (const node of listNodes(client, path, true, true))
        if (isQueueNode(node) || lastPathSegment(node.path) === LAST_RUN_NAME)
          nodesByPath.set(node.path, node);
    } catch (error) {
      if (isRollcallError(error, 'DENIED') && paths === DEFAULT_PATHS)
        throw new Failure(
          error.message,
          'name the paths that you may read, as in `rollcall holders /locks/web /groups/web`',
        );
      if (!isRollcallError(error, 'NO_NODE')) throw error;
    }
  }
  return [...nodesByPath.values()];
}

/** Returns no labels if the client may not list sessions. */
async function readSessionLabels(
  client: Client,
  entries: readonly QueueEntry[],
): Promise<ReadonlyMap<number, string>> {
  const labels = new Map<number, string>();
  const missing = new Set<number>(entries.map(({ node }) => node.stat.owner));
  if (missing.size === 0) return labels;
  try {
    for await (const { id, label } of client.admin.sessions()) {
      if (missing.delete(id)) labels.set(id, label);
      if (missing.size === 0) break;
    }
  } catch (error) {
    if (!isRollcallError(error, 'DENIED')) throw error;
  }
  return labels;
}

const findHost = (label: string) => / pid \d+ on (\S+)$/.exec(label)?.[1];

/** A node's data is its client's label, unless a candidate or a participant has set a value. */
function toRow(entry: QueueEntry, sessionLabel: string | undefined): Row {
  const text = readText(entry.node);
  const hasValue = entry.kind === 'election' || entry.kind === 'group';
  const client = sessionLabel ?? (hasValue && findHost(text) === undefined ? undefined : text);
  return { ...entry, client, host: client && findHost(client), value: hasValue ? text : undefined };
}

function toRunRow(run: LastRun): Row {
  const { path, state, node, client } = run;
  const unused = { limit: undefined, keyCount: undefined, value: undefined };
  return { path, kind: 'run', state, node, client, host: findHost(client), run, ...unused };
}

const getSince = ({ run, node }: Row): number => run?.startedAt ?? node.stat.createTime;

function describeKind({ kind, limit }: Row): string {
  if (kind === 'run') return 'last run';
  return limit ? `${kind} of ${limit}` : kind;
}

function describeResult({ run }: Row): string {
  if (run?.endedAt === undefined) return '';
  const duration = `after ${describeDuration(Math.max(0, run.endedAt - run.startedAt))}`;
  return run.error === undefined ? duration : `${run.error} ${duration}`;
}

function describeKeys(keys: readonly string[]): string {
  const more = keys.length > NAMED_KEYS_MAX ? ` and ${keys.length - NAMED_KEYS_MAX} more` : '';
  return keys.slice(0, NAMED_KEYS_MAX).join(', ') + more;
}

/** Keys that fail together mostly have one cause, so the table has only the first error. */
function describeFailures({ problems }: Row): string {
  const failing = problems?.failing ?? [];
  if (failing.length === 0) return '';
  return `${describeKeys(failing.map(({ key }) => key))}: ${failing[0]!.error}`;
}

function getStateColor({ state }: Row): 'red' | 'yellow' | 'green' {
  if (state === 'failed' || state === 'interrupted') return 'red';
  return state === 'waiting' ? 'yellow' : 'green';
}

function listColumns(rows: readonly Row[], now: number): Column<Row>[] {
  const formatValue = ({ value, client }: Row) => (value === client ? '' : (value ?? ''));
  const optionalColumns: Column<Row>[] = [
    { title: 'KEYS', value: ({ keyCount }) => `${keyCount ?? ''}`, align: 'right' },
    { title: 'STUCK', value: ({ problems }) => describeKeys(problems?.stuck ?? []), isText: true },
    { title: 'FAILING', value: describeFailures, isText: true },
    { title: 'VALUE', value: formatValue, isText: true },
    { title: 'ENDED', value: describeResult, isText: true },
  ];
  return [
    { title: 'PATH', value: ({ path }) => path },
    { title: 'KIND', value: describeKind },
    {
      title: 'STATE',
      value: ({ state }) => state,
      paint: (text, row) => paint(getStateColor(row), text),
    },
    { title: 'HOST', value: ({ host }) => host ?? '' },
    { title: 'AGE', value: (row) => describeAge(getSince(row), now), align: 'right' },
    ...optionalColumns.filter(({ value }) => rows.some((row) => value(row) !== '')),
    { title: 'CLIENT', value: ({ client }) => client ?? '', isText: true },
  ];
}

function toJsonRow(row: Row) {
  const { path, kind, state, host, client, value, limit, keyCount, node, run } = row;
  return {
    path,
    kind,
    state,
    host: host ?? null,
    client: client ?? null,
    since: toIsoTime(getSince(row)),
    session: run ? null : node.stat.owner,
    node: node.path,
    value: value ?? null,
    limit: limit ?? null,
    keys: keyCount ?? null,
    stuckKeys: row.problems?.stuck ?? [],
    failingKeys: row.problems?.failing ?? [],
    ended: run?.endedAt === undefined ? null : toIsoTime(run.endedAt),
    error: run?.error ?? null,
  };
}
