/**
 * `rollcall holders`: shows who holds and who waits for each lock, semaphore and election, who is in
 * each group or owns one of its keys, and the last run of each periodic job.
 */
import type { Client, Contender, KeyStatus, LastRun, Queue } from '../../client/index.js';
import { describeSession } from '../../common/format/addresses-and-ids.js';
import { describeKeyProblems, describeQueueKind } from '../../common/format/queues.js';
import { describeAge, describeDuration } from '../../common/format/units.js';
import { encodeKey, KEYS_NAME } from '../../common/model/group-nodes.js';
import { comparePaths, lastPathSegment, ROOT } from '../../common/model/path.js';
import { getLastRunPath } from '../../common/model/periodic-run.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { createUnknownKeyError, parseKey } from '../explain-queue.js';
import { toIsoTime } from '../json-output.js';
import { parseLockPath } from '../option-parsers.js';
import { type Column, note, paint, printable, printRows } from '../output.js';

/** The table names this many stuck or failing keys of a participant. JSON has all recorded ones. */
const NAMED_KEYS_MAX = 3;

const HELP = `
AGE is the time since the client asked for the lock or joined, so a holder's includes its wait.
With --group-key, it is the time since the key got its owner, or since it has had no running one.
HOST comes from the client's label, which ends in "on HOST" unless the program has set its own.
Without the permission "operate /", a client that has set a value has no HOST or CLIENT.
A client that has died keeps its place until its session expires.
A key is STUCK if its function has not returned 10 s after it had to stop, and FAILING while it throws.
A last run is interrupted by a crash, a shutdown or a lost lock.
The locks of Consul's clients, Curator and kazoo are listed too, but not who waits for a Consul lock.`;

/** A contender, a last run or a key. */
interface Row extends Omit<Contender, 'state'> {
  readonly path: string;
  readonly kind: Queue['kind'] | 'run' | 'key';
  readonly state: Contender['state'] | LastRun['state'] | KeyStatus['state'];
  readonly run?: LastRun;
  readonly key?: KeyStatus;
}

const EMPTY_ROW = {
  isShared: false,
  limit: 0,
  session: 0,
  host: '',
  client: '',
  value: '',
  keyCount: 0,
  stuckKeys: [],
  failingKeys: [],
};

export function addHolders(program: Command): void {
  program
    .child('holders', 'show who holds and waits for locks and elections, and who is in groups')
    .argument(
      '[path...]',
      'only these subtrees, or locks such as web/report (default: all that you may read)',
      (text: string, paths: readonly string[] = []) => [...paths, parseLockPath(text)],
    )
    .option('--group-key <key>', 'show only the owner of this key of a group', parseKey)
    .output('wide')
    .inspectAction(showHolders)
    .examples([
      ['', 'all locks, semaphores, elections and groups'],
      ['web/report', 'the holder of /locks/web/report, and its waiters in order'],
      ['/groups/orders -o wide', 'with sessions, for `rollcall sessions remove`'],
      ['/groups/orders --group-key shard-7', 'the owner of one key'],
    ])
    .addHelpText('after', HELP);
}

async function showHolders(
  client: Client,
  paths: readonly string[],
  { output, groupKey: key }: Flags & { readonly groupKey?: string },
): Promise<void> {
  const lists = await Promise.all(
    (paths.length > 0 ? paths : [ROOT]).map((path) =>
      client.admin.queues({ path, key, keyLimit: key === undefined ? 0 : 1 }),
    ),
  );
  // The subtrees may overlap.
  const byPath = new Map(lists.flatMap((list) => list.queues).map((it) => [it.path, it]));
  const queues = [...byPath.values()].sort((a, b) => comparePaths(a.path, b.path));
  if (key !== undefined && queues.length === 0) throw createUnknownKeyError(key, paths);
  const rows = queues.flatMap(key === undefined ? toRows : toKeyRows);
  await printRows(rows, output, {
    row: toJsonRow,
    columns: listColumns(rows, wallMs()),
    wide: [
      { title: 'SESSION', value: ({ session }) => (session ? describeSession(session) : '') },
      { title: 'NODE', value: ({ node }) => node },
    ],
  });
  for (const { path, keyCounts } of key === undefined ? queues.filter(hasUnnamedProblems) : [])
    note(printable(`the keys of ${path}: ${describeKeyProblems(keyCounts!)}`));
  if (lists.some(({ isPartial }) => isPartial)) note('only the paths that you may read are listed');
}

/** Returns whether a group has keys without a running owner that no participant's row names. */
function hasUnnamedProblems({ keyCounts, contenders }: Queue): boolean {
  const { unowned = 0, failing = 0, isLowerBound = false } = keyCounts ?? {};
  const namedFailures = contenders.flatMap(({ failingKeys }) => failingKeys);
  return unowned > 0 || isLowerBound || failing > namedFailures.length;
}

function toRows({ path, kind, contenders, lastRun: run }: Queue): Row[] {
  const rows = contenders.map((contender): Row => ({ ...contender, path, kind }));
  if (run === undefined) return rows;
  const { state, host, client, startedAt: since } = run;
  const node = getLastRunPath(path);
  return [...rows, { ...EMPTY_ROW, path, kind: 'run', state, node, host, client, since, run }];
}

function toKeyRows({ path, contenders, keys }: Queue): Row[] {
  return keys.map((key) => {
    const { state, since } = key;
    const owner = contenders.find(({ node }) => lastPathSegment(node) === key.owner);
    const { session, host, client, value } = owner ?? EMPTY_ROW;
    const node = state === 'unowned' ? '' : `${path}/${KEYS_NAME}/${encodeKey(key.key)}`;
    const row = { ...EMPTY_ROW, session, host, client, value };
    return { ...row, path, kind: 'key', state, node, since, key };
  });
}

function describeKind({ kind, limit, isShared }: Row): string {
  if (kind === 'run') return 'last run';
  if (kind === 'key') return kind;
  return isShared ? 'read lock' : describeQueueKind({ kind, limit });
}

function describeResult({ run }: Row): string {
  if (!run?.endedAt) return '';
  const duration = `after ${describeDuration(Math.max(0, run.endedAt - run.startedAt))}`;
  return run.error === '' ? duration : `${run.error} ${duration}`;
}

function describeKeys(keys: readonly string[]): string {
  const more = keys.length > NAMED_KEYS_MAX ? ` and ${keys.length - NAMED_KEYS_MAX} more` : '';
  return keys.slice(0, NAMED_KEYS_MAX).join(', ') + more;
}

/** Keys that fail together mostly have one cause, so the table has only the first error. */
function describeFailures({ failingKeys }: Row): string {
  if (failingKeys.length === 0) return '';
  return `${describeKeys(failingKeys.map(({ key }) => key))}: ${failingKeys[0]!.error}`;
}

function getStateColor({ state }: Row): 'red' | 'yellow' | 'green' {
  if (['failed', 'interrupted', 'stuck', 'failing', 'unowned'].includes(state)) return 'red';
  return state === 'waiting' || state === 'delayed' ? 'yellow' : 'green';
}

function listColumns(rows: readonly Row[], now: number): Column<Row>[] {
  const optionalColumns: Column<Row>[] = [
    { title: 'KEY', value: ({ key }) => key?.key ?? '', isText: true },
    { title: 'KEYS', value: (it) => (it.kind === 'group' ? `${it.keyCount}` : ''), align: 'right' },
    { title: 'STUCK', value: ({ stuckKeys }) => describeKeys(stuckKeys), isText: true },
    { title: 'FAILING', value: describeFailures, isText: true },
    { title: 'ERROR', value: ({ key }) => key?.error ?? '', isText: true },
    { title: 'VALUE', value: ({ value, client }) => (value === client ? '' : value), isText: true },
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
    { title: 'HOST', value: ({ host }) => host },
    { title: 'AGE', value: ({ since }) => (since ? describeAge(since, now) : ''), align: 'right' },
    ...optionalColumns.filter(({ value }) => rows.some((row) => value(row) !== '')),
    { title: 'CLIENT', value: ({ client }) => client, isText: true },
  ];
}

function toJsonRow(row: Row) {
  const { path, kind, state, stuckKeys, failingKeys, run, key } = row;
  return {
    path,
    kind,
    state,
    host: row.host || null,
    client: row.client || null,
    since: row.since ? toIsoTime(row.since) : null,
    session: row.session || null,
    node: row.node || null,
    value: row.value || null,
    limit: row.limit || null,
    shared: row.isShared,
    key: key?.key ?? null,
    fencingToken: key?.fencingToken || null,
    keys: kind === 'group' ? row.keyCount : null,
    stuckKeys,
    failingKeys,
    ended: run?.endedAt ? toIsoTime(run.endedAt) : null,
    error: (run ?? key)?.error || null,
  };
}
