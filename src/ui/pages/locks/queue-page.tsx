/** The page of one lock, semaphore, election or group. */
import { splitPath } from '../../../common/model/path.js';
import type { QueueDetails } from '../../../common/model/ui-queue-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { Pager } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { useView } from '../../data/view-feed.js';
import { buildHref, currentRoute } from '../../router.js';
import { Loading } from '../overview-page.js';
import { GroupSections } from './group-sections.js';
import {
  ContenderTable,
  formatQueueState,
  getQueueIcon,
  KIND_NAMES,
  LastRunProperties,
  Path,
  type QueueSummary,
} from './queue-display.js';

export function QueuePage({ path }: { readonly path: string }) {
  const { from, find, owner, keysFrom } = currentRoute.value.query;
  const { view, isPrevious } = useView('lock', { path, from, find, owner, keysFrom }, path);
  if (view === undefined) return <Loading />;
  const { queue } = view;
  return (
    <>
      <p class="crumbs">
        <a href={buildHref('locks')}>Locks and groups</a>
      </p>
      <div class="head service">
        <h1>
          <Icon name={queue ? getQueueIcon(queue) : 'idle'} />
          <Path path={path} />
        </h1>
        {queue && <p role="status">{`${KIND_NAMES[queue.kind]}, ${formatQueueState(queue)}`}</p>}
        {queue && <a href={buildHref('tree', splitPath(path))}>Open in the tree</a>}
      </div>
      {queue === undefined ? (
        <p class="empty">
          <b>No client holds or awaits anything here</b>, or you do not have permission to see it. A
          client appears on this page when it joins.
        </p>
      ) : queue.keyCounts?.total ? (
        <GroupSections view={view} queue={queue} isPrevious={isPrevious} />
      ) : (
        <LockSections view={view} queue={queue} />
      )}
      {queue && <Command text={formatCommand(['holders', path])} />}
    </>
  );
}

function LockSections({ view, queue }: { readonly view: QueueDetails; queue: QueueSummary }) {
  const { rows, from } = view.contenders;
  return (
    <>
      {queue.lastRun && (
        <section class="card" aria-label="Last run">
          <LastRunProperties run={queue.lastRun} />
        </section>
      )}
      {rows.length > 0 && <ContenderTable queue={queue} rows={rows} from={from} />}
      <Pager position={view.contenders} />
      {rows[0]?.node === queue.path && (
        <p class="faint">This is a Consul lock, whose clients do not record that they wait.</p>
      )}
    </>
  );
}
