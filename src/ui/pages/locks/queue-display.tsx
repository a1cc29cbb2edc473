/** The parts that the pages of locks and groups share with the tree and the search. */
import { useRef } from 'preact/hooks';
import { describeKeyProblems } from '../../../common/format/queues.js';
import { describeDuration } from '../../../common/format/units.js';
import { lastPathSegment, splitPath } from '../../../common/model/path.js';
import {
  type Contender,
  isHolder,
  type KeyCounts,
  type KeyStatus,
  type LastRun,
} from '../../../common/model/queues.js';
import type { QueueRow } from '../../../common/model/ui-queue-views.js';
import { useStableList } from '../../components/stable-list.js';
import { Icon, type IconName } from '../../components/status-icons.js';
import { Age, Moment } from '../../components/time-display.js';
import { formatCount, formatInteger } from '../../format/number-format.js';
import { buildHref, type Query } from '../../router.js';
import './locks.css';

export type QueueSummary = Omit<QueueRow, 'contenders'>;

export const KIND_NAMES = {
  lock: 'Lock',
  semaphore: 'Semaphore',
  election: 'Election',
  group: 'Group',
} as const;

export function toQueueHref(path: string, query: Query = {}): string {
  return buildHref('locks', splitPath(path), query);
}

export function getQueueIcon({ keyCounts, holderCount, lastRun }: QueueSummary): IconName {
  if (keyCounts?.unserved) return 'broken';
  if (keyCounts && describeKeyProblems(keyCounts) !== '') return 'risk';
  if (lastRun?.state === 'failed' || lastRun?.state === 'interrupted') return 'risk';
  return holderCount > 0 ? 'up' : 'idle';
}

/** Returns a text such as "1 holder, 2 waiting" or "3 participants, 64 keys". */
export function formatQueueState(queue: QueueSummary): string {
  const { kind, limit, holderCount, waiterCount, keyCounts } = queue;
  if (kind === 'group') {
    const keys = keyCounts?.total ? formatCount(keyCounts.total, 'key') : '';
    const parts = [formatCount(holderCount, 'participant'), keys];
    return [...parts, keyCounts && describeKeyProblems(keyCounts)].filter(Boolean).join(', ');
  }
  const holders =
    limit > 0
      ? `${formatInteger(holderCount)} of ${formatCount(limit, 'permit')} in use`
      : holderCount === 0
        ? 'not held'
        : formatCount(holderCount, kind === 'election' ? 'leader' : 'holder');
  return waiterCount > 0 ? `${holders}, ${formatInteger(waiterCount)} waiting` : holders;
}

/** Shows a path that wraps before its slashes. */
export function Path({ path }: { readonly path: string }) {
  return <bdi>{splitPath(path).flatMap((name, i) => [i > 0 && <wbr key={i} />, `/${name}`])}</bdi>;
}

/** The link lists all that the host holds or awaits. */
export function HostLink({ host }: { readonly host: string }) {
  if (host === '') return <span class="faint">unknown host</span>;
  return (
    <a href={buildHref('locks', [], { find: host })} title={`Locks and groups of ${host}`}>
      <bdi>{host}</bdi>
    </a>
  );
}

/** Shows a client's label, without the host that stands beside it, and its value. */
export function ClientName({ contender }: { readonly contender: Contender }) {
  const { host, client, value, node } = contender;
  const suffix = ` on ${host}`;
  const label = client.endsWith(suffix) ? client.slice(0, -suffix.length) : client;
  return (
    <>
      <bdi>{label || lastPathSegment(node)}</bdi>
      {value !== '' && value !== client && (
        <p class="health-note contender-value">
          <bdi>{value}</bdi>
        </p>
      )}
    </>
  );
}

interface ContenderTableProps {
  readonly queue: QueueSummary;
  readonly rows: readonly Contender[];
  /** The number of contenders before the rows. */
  readonly from: number;
}

/** Lists the holders, and then the waiters with their positions. */
export function ContenderTable({ queue, rows: contenders, from }: ContenderTableProps) {
  const tableRef = useRef<HTMLTableElement>(null);
  const numbered = contenders.map((it, i) => ({ ...it, place: from + i + 1 - queue.holderCount }));
  const subject = `${queue.path} ${from}`;
  const { rows, updateNotice } = useStableList(tableRef, numbered, ({ node }) => node, subject);
  return (
    <>
      {updateNotice}
      <table ref={tableRef} class="contenders">
        <thead>
          <tr>
            <th>State</th>
            <th>Host</th>
            <th>Client</th>
            {queue.kind === 'group' && <th class="number">Keys</th>}
            <th class="number" title="The time since it joined, which includes a holder's wait">
              Age
            </th>
            <th class="wide">Node</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ row, isRemoved }) => (
            <tr key={row.node} class={isRemoved ? 'gone' : isHolder(row) ? 'holder' : ''}>
              <td>{isRemoved ? 'has left' : <ContenderState {...row} />}</td>
              <th scope="row">
                <HostLink host={row.host} />
              </th>
              <td>
                <ClientName contender={row} />
              </td>
              {queue.kind === 'group' && <td class="number">{formatInteger(row.keyCount)}</td>}
              <td class="number">{row.since > 0 && <Age of={row.since} key={row.since} />}</td>
              <td class="wide code">
                <a class="faint" href={buildHref('tree', splitPath(row.node))}>
                  <bdi>{lastPathSegment(row.node)}</bdi>
                </a>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}

function ContenderState({ state, isShared, place }: Contender & { readonly place: number }) {
  return (
    <>
      {state === 'waiting' ? (
        <span class="place">{formatInteger(place)}</span>
      ) : (
        <Icon name={state === 'delayed' ? 'risk' : 'up'} />
      )}
      {state === 'delayed' ? 'lock-delay' : state}
      {isShared && <span class="faint"> to read</span>}
    </>
  );
}

const RUN_ICONS = {
  running: 'starting',
  succeeded: 'healthy',
  failed: 'broken',
  interrupted: 'risk',
} as const;

export function RunResult({ run }: { readonly run: LastRun }) {
  const { state, error, startedAt, endedAt } = run;
  return (
    <>
      <Icon name={RUN_ICONS[state]} />
      {state}
      {error !== '' && (
        <>
          {' with '}
          <bdi>{error}</bdi>
        </>
      )}
      {endedAt > 0 && (
        <span class="faint"> after {describeDuration(Math.max(0, endedAt - startedAt))}</span>
      )}
    </>
  );
}

export function LastRunProperties({ run }: { readonly run: LastRun }) {
  const { startedAt, client } = run;
  return (
    <dl class="properties last-run">
      <div>
        <dt>Last run</dt>
        <dd>
          <RunResult run={run} />
        </dd>
      </div>
      <div>
        <dt>Started</dt>
        <dd key={startedAt}>
          <Moment at={startedAt} /> (<Age of={startedAt} /> ago)
        </dd>
      </div>
      <div>
        <dt>Client</dt>
        <dd>
          <bdi>{client}</bdi>
        </dd>
      </div>
    </dl>
  );
}

export const KEY_STATE_NAMES = {
  owned: 'running',
  stuck: 'stuck',
  failing: 'failing',
  unowned: 'no owner',
} as const;

export function getKeyIcon({ state, isUnserved }: KeyStatus): IconName {
  return state === 'owned' ? 'up' : isUnserved ? 'broken' : 'risk';
}

/** Returns a text such as "running on host-a". */
export function formatKeyState({ state, host, owner }: KeyStatus): string {
  const name = KEY_STATE_NAMES[state];
  if (state === 'unowned') return name;
  return host === '' ? `${name} in ${owner}` : `${name} on ${host}`;
}

/** Shows the proportions of a group's keys that run, that have a problem, and that have no owner. */
export function KeyBar({
  counts,
}: {
  readonly counts: Pick<KeyCounts, 'total' | 'stuck' | 'failing' | 'unowned'>;
}) {
  const { total, stuck, failing, unowned } = counts;
  const parts = { up: total - stuck - failing - unowned, suspect: stuck, down: failing };
  return (
    <div class="proportions" aria-hidden="true">
      {Object.entries({ ...parts, missing: unowned }).map(
        ([name, count]) => count > 0 && <i key={name} class={name} style={{ flexGrow: count }} />,
      )}
    </div>
  );
}
