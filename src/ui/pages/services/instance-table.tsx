/** The table of a service's instances, with expandable rows and per-instance actions. */

import type { Signal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { describePrimaryStatus } from '../../../common/format/primary-status.js';
import { describeLatency } from '../../../common/format/units.js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import type {
  DepartedInstanceRow,
  InstanceGroup,
  InstanceRow,
  ServicePageView,
  ServiceRow,
} from '../../../common/model/ui-views.js';
import { confirmDeregister, getOwnOverride } from '../../components/actions.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { CopyButton } from '../../components/copy-button.js';
import { ERROR_RATE_THRESHOLD } from '../../components/health-display.js';
import { InstanceState, OverrideNote } from '../../components/instance-state.js';
import { buildPageHref } from '../../components/list-filter.js';
import { liftOverrides } from '../../components/override-writes.js';
import { useStableList } from '../../components/stable-list.js';
import { Icon } from '../../components/status-icons.js';
import { Age, Moment } from '../../components/time-display.js';
import type { Listing } from '../../data/view-feed.js';
import { formatInteger, formatPercent } from '../../format/number-format.js';
import { renderInlineCode } from '../../layout/error-banners.js';
import { buildHref, currentRoute, updateQuery } from '../../router.js';
import { Loading } from '../overview-page.js';
import { confirmDrain, confirmUndrain } from './drain-actions.js';
import { confirmPromote } from './primary.js';
import './instance-table.css';

/** The IDs of the instances that are selected to be drained together. */
export type Selection = Signal<ReadonlySet<string>>;

export type InstanceTableProps = Listing<ServicePageView> & { readonly selection: Selection };

export function InstanceTable({ view, isPrevious, selection }: InstanceTableProps) {
  const { find, state, tag, zone, group, from } = currentRoute.value.query;
  // Opening a row loads another view of the same list, in which the rows must not move.
  const subject = JSON.stringify([find, state, tag, zone, group, from]);
  const loadedSubject = useRef<string | undefined>(undefined);
  if (!isPrevious) loadedSubject.current = subject;
  // The rows of an earlier visit would look like the target of the link that the user has followed.
  if (loadedSubject.current === undefined) return <Loading />;
  const isOutdated = subject !== loadedSubject.current;
  return (
    <div class={isOutdated ? 'outdated' : ''} inert={isOutdated}>
      <LoadedTable view={view} selection={selection} subject={loadedSubject.current} />
    </div>
  );
}

type LoadedTableProps = Omit<InstanceTableProps, 'isPrevious'> & { readonly subject: string };

function LoadedTable({ view, selection, subject }: LoadedTableProps) {
  const tableRef = useRef<HTMLTableElement>(null);
  const list = view.opened === undefined ? view.instances : [view.opened, ...view.instances];
  const { rows, updateNotice } = useStableList(tableRef, list, ({ id }) => id, subject);
  // An instance that has just left may still hold its position among the rows.
  const departures = view.departures.filter(
    ({ id, presence }) => presence === 'absent' && !rows.some(({ row }) => row.id === id),
  );
  const isFiltered = view.matching < view.service.instances;
  if (rows.length === 0 && isFiltered)
    return view.otherTraffic?.matching ? null : <NoMatchNotice service={view.service} />;
  if (rows.length === 0 && departures.length === 0) return null;
  const rowsByGroup = Map.groupBy(rows, ({ row }) => row.group);
  const groups = new Map(view.groups?.map((it) => [it.name, it]));
  const groupNames = [...new Set([...groups.keys(), ...rowsByGroup.keys()])].sort();
  const context = { view, selection, hasCalls: list.some(({ calls }) => calls !== undefined) };
  const shown = isFiltered || view.groups !== undefined || view.from > 0 ? [] : departures;
  return (
    <>
      {updateNotice}
      <table ref={tableRef}>
        <TableHead hasCalls={context.hasCalls} />
        <DepartedRows rows={shown.filter(({ isLoss }) => isLoss)} {...context} />
        {groupNames.map((name) => (
          <tbody key={name}>
            {groups.has(name) && <GroupHeader view={view} group={groups.get(name)!} />}
            {rowsByGroup
              .get(name)
              ?.map(({ row, isRemoved }) =>
                isRemoved ? (
                  <UnlistedRow key={row.id} id={row.id} view={view} />
                ) : (
                  <InstanceTableRow key={row.id} row={row} {...context} />
                ),
              )}
          </tbody>
        ))}
        <DepartedRows rows={shown.filter(({ isLoss }) => !isLoss)} {...context} />
      </table>
    </>
  );
}

function NoMatchNotice({ service }: { readonly service: ServiceRow }) {
  return (
    <p class="empty">
      <b>No instance matches.</b>{' '}
      <a href={buildHref('services', [service.name])}>
        Show all {formatInteger(service.instances)}
      </a>
    </p>
  );
}

export function NoInstancesNotice({ name }: { readonly name: string }) {
  return (
    <div class="empty">
      <p>
        <b>{name} has no instances.</b> If the service is no longer needed, delete it:
      </p>
      <Command text={formatCommand(['tree', 'remove', `/services/${name}`])} />
    </div>
  );
}

/** Summarizes a group, such as a host or zone that is due for maintenance, and offers to drain it. */
function GroupHeader({
  view,
  group,
}: {
  readonly view: ServicePageView;
  readonly group: InstanceGroup;
}) {
  const { name, up, instances, matching, from, drainableIds, drainedIds } = group;
  const listedCount = view.instances.filter((row) => row.group === name).length;
  return (
    <tr class="group">
      <th colSpan={10} scope="rowgroup">
        {currentRoute.value.query.group} <bdi>{name || 'not set'}</bdi>{' '}
        <span class="faint">
          {formatInteger(up)} of {formatInteger(instances)} UP
          {matching < instances && `, ${formatInteger(matching)} matching`}
          {listedCount < matching && `, ${listedCount} on this page`}
        </span>{' '}
        {listedCount < matching && from !== view.from && (
          <a href={buildPageHref(from)}>
            Show<span class="visually-hidden"> {name}</span>
          </a>
        )}
        {view.frame.may.operate && drainableIds.length > 1 && (
          <ActionButton onClick={() => confirmDrain(view, drainableIds)}>
            Drain these {formatInteger(drainableIds.length)}
          </ActionButton>
        )}{' '}
        {view.frame.may.operate && drainedIds.length > 1 && (
          <ActionButton onClick={() => void confirmUndrain(view.service.name, drainedIds)}>
            Undrain these {formatInteger(drainedIds.length)}
          </ActionButton>
        )}
      </th>
    </tr>
  );
}

/**
 * Holds the position of an instance that has left the list while the user points at it. It may have
 * recovered or moved to another page, so nothing that was known about it is displayed.
 */
function UnlistedRow({ id, view }: { readonly id: string; readonly view: ServicePageView }) {
  const departure = view.departures.find((it) => it.id === id && it.presence === 'absent');
  return (
    <tr class="gone">
      <td />
      <th scope="row" colSpan={9}>
        <span class="open">
          <bdi>{id}</bdi>
        </span>
        <p class="health-note">
          It is no longer in this list{departure && ` (${departure.reason})`}.
        </p>
      </th>
    </tr>
  );
}

/** The props shared by all rows of the table. */
interface RowContext {
  readonly view: ServicePageView;
  readonly selection: Selection;
  readonly hasCalls: boolean;
}

function TableHead({ hasCalls }: Pick<RowContext, 'hasCalls'>) {
  return (
    <thead>
      <tr>
        <th>State</th>
        <th>Instance</th>
        <th class="wide">Address</th>
        <th class="wide">Zone</th>
        <th class="wide">Tags</th>
        <th class="wide">Registered</th>
        {hasCalls && (
          <th class="wide number" title="In the last one to two minutes">
            Requests
          </th>
        )}
        {hasCalls && <th class="wide number">Failed</th>}
        {hasCalls && <th class="wide number">p99</th>}
        <th>
          <span class="visually-hidden">Actions</span>
        </th>
      </tr>
    </thead>
  );
}

function DepartedRows({
  rows,
  ...context
}: RowContext & { readonly rows: readonly DepartedInstanceRow[] }) {
  if (rows.length === 0) return null;
  return (
    <tbody>
      {rows.map((row) => (
        <DepartedRow key={`${row.id} ${row.time}`} departures={row} {...context} />
      ))}
    </tbody>
  );
}

function DepartedRow({
  departures,
  view,
  hasCalls,
}: RowContext & { readonly departures: DepartedInstanceRow }) {
  const { id, address, port, time, reason, isLoss } = departures;
  const isBlocked = view.blocks.some((block) => block.id === id);
  return (
    <tr class="gone">
      <td>
        <Icon name={isLoss ? 'gone' : 'stopped'} />
        {isBlocked ? 'blocked' : isLoss ? 'lost' : 'left'}
      </td>
      <th scope="row">
        <bdi>{id}</bdi>
      </th>
      <td class="wide code">{formatHostPort(address, port)}</td>
      <td colSpan={hasCalls ? 6 : 3} class="wide">
        {reason} <Moment at={time} />
      </td>
      <td class="actions">
        <a href={buildHref('services', [view.service.name], { tab: 'departures' })}>
          Why<span class="visually-hidden"> did {id} leave</span>
          <Icon name="next" />
        </a>
      </td>
    </tr>
  );
}

function InstanceTableRow({ row, ...context }: RowContext & { readonly row: InstanceRow }) {
  const { view, hasCalls } = context;
  const { id, state, isSuspect, address, port, zone, tags, joined, calls } = row;
  const isOpen = currentRoute.value.query.open === id;
  return (
    <>
      <tr class={`is-${state}`}>
        <td>
          <InstanceState state={isSuspect ? 'SUSPECT' : state} />
        </td>
        <th scope="row">
          <button
            type="button"
            class="open"
            aria-expanded={isOpen}
            onClick={() => updateQuery({ open: isOpen ? '' : id })}
          >
            <bdi>{id}</bdi>
            <Icon name="next" />
          </button>
          {row.override && <OverrideNote override={row.override} />}
          <StatusNotes row={row} />
          {row === view.opened && (
            <p class="health-note">
              It is outside this page or filter, and listed because it is open.
            </p>
          )}
        </th>
        <td class="wide code">{formatHostPort(address, port)}</td>
        <td class="wide">{zone}</td>
        <td class="wide">
          <Tags tags={tags} />
        </td>
        <td class="wide faint">
          <Age of={joined} key={joined} /> ago
        </td>
        {hasCalls && <CallCells calls={calls} />}
        <td class="actions">
          <RowActions row={row} view={view} />
        </td>
      </tr>
      {isOpen && (
        <tr class="opened">
          <td colSpan={10}>
            <InstanceDetails row={row} {...context} />
          </td>
        </tr>
      )}
    </>
  );
}

const LISTED_TAGS_MAX = 3;

/** Shows the version and the first few other tags. The row's details show all of them. */
function Tags({ tags }: Pick<InstanceRow, 'tags'>) {
  const entries = Object.entries(tags).sort(
    ([a], [b]) => Number(b === 'version') - Number(a === 'version'),
  );
  const hiddenCount = entries.length - LISTED_TAGS_MAX;
  return (
    <ul class="tags">
      {entries.slice(0, LISTED_TAGS_MAX).map(([name, value]) => (
        <li key={name}>
          <bdi>{value === '' ? name : `${name}=${value}`}</bdi>
        </li>
      ))}
      {hiddenCount > 0 && <li>+{hiddenCount}</li>}
    </ul>
  );
}

function CallCells({ calls }: { readonly calls: InstanceRow['calls'] }) {
  const isFailing = calls !== undefined && calls.failedShare >= ERROR_RATE_THRESHOLD;
  return (
    <>
      <td class="wide number">{calls && formatInteger(calls.requests)}</td>
      <td class={`wide number ${isFailing ? 'bad' : ''}`}>
        {calls && formatPercent(calls.failedShare)}
      </td>
      <td class="wide number">{calls && describeLatency(calls.p99Ms)}</td>
    </>
  );
}

function RowActions({ row, view }: { readonly row: InstanceRow; readonly view: ServicePageView }) {
  const { id } = row;
  const { service, frame } = view;
  if (!frame.may.operate) return null;
  // The drain of a host is lifted on its page.
  const override = getOwnOverride(row);
  if (override !== undefined) {
    const revisions = new Map([[id, override.revision]]);
    return (
      <ActionButton onClick={() => void liftOverrides(service.name, revisions, override.action)}>
        Undrain<span class="visually-hidden"> {id}</span>
      </ActionButton>
    );
  }
  return (
    <ActionButton onClick={() => confirmDrain(view, [id])}>
      Drain<span class="visually-hidden"> {id}</span>
    </ActionButton>
  );
}

function InstanceDetails({ row, view, selection }: RowContext & { readonly row: InstanceRow }) {
  const { id, address, port, url, zone, version, weight, tags, joined, session } = row;
  const otherTags = Object.entries(tags).filter(([name]) => name !== 'version');
  const isSelected = selection.value.has(id);
  const toggle = () => {
    const updatedIds = new Set(selection.value);
    if (!updatedIds.delete(id)) updatedIds.add(id);
    selection.value = updatedIds;
  };
  return (
    <div class="details">
      <TrafficText text={row.traffic.join(' ')} />
      <dl class="properties">
        <DetailItem name="Address" text={formatHostPort(address, port)} canCopy />
        <DetailItem name="URL" text={url} canCopy />
        <div>
          <dt>Host</dt>
          <dd class="code">
            <a href={buildHref('hosts', [row.host])}>
              <bdi>{row.host}</bdi>
            </a>
          </dd>
        </div>
        <DetailItem name="Zone" text={zone} />
        <DetailItem name="Version" text={version} />
        <DetailItem name="Weight" text={String(weight)} />
        <div>
          <dt>Registered</dt>
          <dd>
            <Moment at={joined} key={joined} />
          </dd>
        </div>
        <DetailItem
          name="Session"
          text={
            session === 0 ? 'none (static or Consul registration)' : `0x${session.toString(16)}`
          }
        />
        {row.failures?.map((text) => (
          <DetailItem key={text} name="Health" text={text} />
        ))}
        {otherTags.map(([name, text]) => (
          <DetailItem key={name} name={name} text={text} />
        ))}
      </dl>
      {view.frame.may.operate && (
        <p class="buttons">
          <label>
            <input
              type="checkbox"
              checked={isSelected}
              disabled={!isSelected && getOwnOverride(row) !== undefined}
              onChange={toggle}
            />
            Select for bulk drain
          </label>
          {row.primary !== undefined && row.primary !== 'current' && (
            <ActionButton onClick={() => confirmPromote(view, id)}>Promote</ActionButton>
          )}
          <ActionButton onClick={() => confirmDeregister(view, row)}>Deregister</ActionButton>
        </p>
      )}
    </div>
  );
}

interface DetailItemProps {
  readonly name: string;
  readonly text: string;
  readonly canCopy?: boolean;
}

function DetailItem({ name, text, canCopy = false }: DetailItemProps) {
  if (text === '') return null;
  return (
    <div>
      <dt>
        <bdi>{name}</bdi>
      </dt>
      <dd class="code">
        <bdi>{text}</bdi>
        {canCopy && <CopyButton text={text} description={name} />}
      </dd>
    </div>
  );
}

/** Renders the parts in backticks as code. */
export function TrafficText({ text }: { readonly text: string }) {
  return <p class="traffic">{renderInlineCode(text)}</p>;
}

function StatusNotes({ row: { primary, traffic, health } }: { readonly row: InstanceRow }) {
  return (
    <>
      <p class="health-note">
        <bdi>{renderInlineCode(traffic[0] ?? '')}</bdi>
      </p>
      {primary && <p class="health-note">It {describePrimaryStatus(primary)}.</p>}
      {health && (
        <p class="health-note">
          <bdi>{health}</bdi>
        </p>
      )}
    </>
  );
}
