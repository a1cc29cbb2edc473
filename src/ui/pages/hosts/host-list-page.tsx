/** The Hosts page, which lists unhealthy hosts first. The member filters, sorts and pages it. */
import { useRef } from 'preact/hooks';
import type { HostRow, HostsView } from '../../../common/model/ui-views.js';
import { Filter, Pager } from '../../components/list-filter.js';
import { type StableRow, useStableList } from '../../components/stable-list.js';
import { type Listing, useView } from '../../data/view-feed.js';
import { formatInteger } from '../../format/number-format.js';
import { buildHref, currentRoute } from '../../router.js';
import { Loading } from '../overview-page.js';
import { AgentStatus, formatHostState, HostIcon } from './host-display.js';

export function HostsPage() {
  const { find = '', from = '' } = currentRoute.value.query;
  const { view, isPrevious } = useView('hosts', { find, from });
  if (view === undefined) return <Loading />;
  const { rows, matching, all } = view;
  return (
    <>
      <div class="head">
        <h1>Hosts</h1>
        <p class="faint" role="status">
          {matching < all && `${formatInteger(matching)} of `}
          {formatInteger(all)}
        </p>
      </div>
      <div class="filters">
        <Filter label="Filter by host or service" />
      </div>
      {rows.length > 0 && <HostTable view={view} isPrevious={isPrevious} />}
      {all === 0 && (
        <p class="empty">
          <b>There are no hosts.</b> A host is listed when it runs <code>rollcall agent</code> or
          has a registered instance.
        </p>
      )}
      {all > 0 && rows.length === 0 && (
        <p class="empty">
          <b>No host matches “{find}”.</b>{' '}
          <a href={buildHref('hosts')}>Show all {formatInteger(all)}</a>
        </p>
      )}
    </>
  );
}

function toHostHref({ name }: HostRow): string {
  return buildHref('hosts', [name]);
}

function HostTable({ view, isPrevious }: Listing<HostsView>) {
  const tableRef = useRef<HTMLTableElement>(null);
  const { find, from } = currentRoute.value.query;
  const subject = `${find} ${from} ${isPrevious}`;
  const { rows, updateNotice } = useStableList(tableRef, view.rows, toHostHref, subject);
  return (
    <>
      {updateNotice}
      <table ref={tableRef} class={`host-table ${isPrevious ? 'outdated' : ''}`}>
        <thead>
          <tr>
            <th>Host</th>
            <th>Instances</th>
            <th class="wide">Services</th>
            <th class="wide">Agent</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <HostTableRow key={toHostHref(row.row)} {...row} />
          ))}
        </tbody>
      </table>
      <Pager position={view} />
    </>
  );
}

function HostTableRow({ row, isRemoved }: StableRow<HostRow>) {
  const { name, services, totalServices, failure } = row;
  const hiddenCount = totalServices - services.length;
  return (
    <tr class={isRemoved ? 'gone' : ''}>
      <th scope="row">
        <HostIcon host={row} />
        <a href={toHostHref(row)}>
          <bdi>{name}</bdi>
        </a>
      </th>
      <td>
        {isRemoved ? 'no longer listed' : formatHostState(row)}
        <p class="health-note">
          <bdi>{failure}</bdi>
        </p>
      </td>
      <td class="wide">
        <bdi>{services.join(', ')}</bdi>
        {hiddenCount > 0 && <span class="faint"> and {formatInteger(hiddenCount)} more</span>}
      </td>
      <td class="wide faint">
        <AgentStatus host={row} />
      </td>
    </tr>
  );
}
