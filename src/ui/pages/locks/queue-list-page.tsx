/** The Locks page, which lists groups, locks, semaphores and elections. */
import { useRef } from 'preact/hooks';
import { describeKeyProblems, describeQueueKind } from '../../../common/format/queues.js';
import { isHolder, type KeyCounts } from '../../../common/model/queues.js';
import type { QueueRow } from '../../../common/model/ui-queue-views.js';
import { Filter, Pager } from '../../components/list-filter.js';
import { type StableRow, useStableList } from '../../components/stable-list.js';
import { Icon } from '../../components/status-icons.js';
import { Age } from '../../components/time-display.js';
import { useView } from '../../data/view-feed.js';
import { formatInteger } from '../../format/number-format.js';
import { buildHref, currentRoute } from '../../router.js';
import { Loading } from '../overview-page.js';
import { getQueueIcon, KeyBar, Path, RunResult, toQueueHref } from './queue-display.js';

export function QueuesPage() {
  const { find = '', from = '', groupsFrom = '' } = currentRoute.value.query;
  const { view, isPrevious } = useView('locks', { find, from, groupsFrom });
  if (view === undefined) return <Loading />;
  const { groups, locks, isPartial, isTruncated } = view;
  const count = groups.matching + locks.matching;
  const subject = `${find} ${from} ${groupsFrom} ${isPrevious}`;
  return (
    <>
      <div class="head">
        <h1>Locks and groups</h1>
        <p class="faint" role="status">
          {isTruncated && 'the first '}
          {formatInteger(count)}
          {isPartial && ' in the paths that you may read'}
        </p>
      </div>
      <div class="filters">
        <Filter label="Filter by path, host or key" />
      </div>
      {groups.matching > 0 && (
        <section class={isPrevious ? 'outdated' : ''} aria-label="Groups">
          <QueueTable list={groups.rows} subject={subject} isGroups />
          <Pager position={groups} param="groupsFrom" />
        </section>
      )}
      {locks.matching > 0 && (
        <section class={isPrevious ? 'outdated' : ''} aria-label="Locks">
          <QueueTable list={locks.rows} subject={subject} isGroups={false} />
          <Pager position={locks} />
        </section>
      )}
      {count === 0 && !isPrevious && <EmptyList find={find} />}
      {isTruncated && (
        <p class="faint">
          There are too many to read at once. <code>rollcall holders</code> lists them all.
        </p>
      )}
    </>
  );
}

function EmptyList({ find }: { readonly find: string }) {
  if (find !== '')
    return (
      <p class="empty">
        <b>Nothing matches “{find}”.</b> <a href={buildHref('locks')}>Show all</a>
      </p>
    );
  return (
    <p class="empty">
      <b>No lock is in use, and no group has a participant.</b> See the guides to{' '}
      <a href={buildHref('docs', ['guides', 'locks'])}>locks</a> and{' '}
      <a href={buildHref('docs', ['guides', 'groups'])}>groups</a>.
    </p>
  );
}

interface QueueTableProps {
  readonly list: readonly QueueRow[];
  readonly subject: string;
  readonly isGroups: boolean;
}

function QueueTable({ list, subject, isGroups }: QueueTableProps) {
  const tableRef = useRef<HTMLTableElement>(null);
  const { rows, updateNotice } = useStableList(tableRef, list, ({ path }) => path, subject);
  const Row = isGroups ? GroupRow : LockRow;
  return (
    <>
      {updateNotice}
      <table ref={tableRef} class="queue-table">
        <thead>
          {isGroups ? (
            <tr>
              <th>Group</th>
              <th class="wide">Participants</th>
              <th>Keys</th>
            </tr>
          ) : (
            <tr>
              <th>Lock, semaphore or election</th>
              <th>Held by</th>
              <th class="number wide">Age</th>
              <th class="number">Waiting</th>
              <th class="wide">Last run</th>
            </tr>
          )}
        </thead>
        <tbody>
          {rows.map((row) => (
            <Row key={row.row.path} {...row} />
          ))}
        </tbody>
      </table>
    </>
  );
}

function NameCell({ queue }: { readonly queue: QueueRow }) {
  const { path, kind } = queue;
  const { find } = currentRoute.value.query;
  // A group that the filter has found by one of its keys opens with that key.
  const isFoundByKey = queue.matchingKeys > 0;
  return (
    <th scope="row" class="queue-name">
      <Icon name={getQueueIcon(queue)} />
      <a href={toQueueHref(path, isFoundByKey ? { find } : {})}>
        <Path path={path} />
      </a>
      {kind !== 'lock' && kind !== 'group' && <p class="split-note">{describeQueueKind(queue)}</p>}
    </th>
  );
}

/** Names the first holders by their hosts. */
function Holders({ queue: { contenders, holderCount } }: { readonly queue: QueueRow }) {
  const named = contenders.filter(isHolder);
  const isDelayed = contenders[0]?.state === 'delayed';
  if (named.length === 0) return <span class="faint">{isDelayed ? 'lock-delay' : 'none'}</span>;
  const names = named.map(({ host, client, value }) => host || client || value || 'unknown');
  const hiddenCount = holderCount - named.length;
  return (
    <>
      <bdi>{names.join(', ')}</bdi>
      {hiddenCount > 0 && <span class="faint"> and {formatInteger(hiddenCount)} more</span>}
    </>
  );
}

function LockRow({ row, isRemoved }: StableRow<QueueRow>) {
  const { contenders, waiterCount, lastRun } = row;
  const since = contenders.find(isHolder)?.since;
  return (
    <tr class={isRemoved ? 'gone' : ''}>
      <NameCell queue={row} />
      <td>{isRemoved ? 'no longer listed' : <Holders queue={row} />}</td>
      <td class="number wide">{since !== undefined && <Age of={since} key={since} />}</td>
      <td class="number">{waiterCount > 0 && formatInteger(waiterCount)}</td>
      <td class="wide">
        {lastRun && (
          <>
            <RunResult run={lastRun} />
            <p class="split-note">
              <Age of={lastRun.startedAt} key={lastRun.startedAt} /> ago
              {lastRun.host !== '' && <bdi> on {lastRun.host}</bdi>}
            </p>
          </>
        )}
      </td>
    </tr>
  );
}

function GroupRow({ row, isRemoved }: StableRow<QueueRow>) {
  const { keyCounts } = row;
  return (
    <tr class={isRemoved ? 'gone' : ''}>
      <NameCell queue={row} />
      <td class="wide">
        <Holders queue={row} />
      </td>
      <td>{isRemoved ? 'no longer listed' : keyCounts && <KeySummary counts={keyCounts} />}</td>
    </tr>
  );
}

function KeySummary({ counts }: { readonly counts: KeyCounts }) {
  const { total, unserved } = counts;
  if (total === 0) return <span class="faint">none</span>;
  const problems = describeKeyProblems(counts);
  return (
    <>
      {formatInteger(total)}
      {problems !== '' && <span class={unserved > 0 ? 'unserved' : ''}> ({problems})</span>}
      <KeyBar counts={counts} />
    </>
  );
}
