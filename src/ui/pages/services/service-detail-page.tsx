/** The page of one service: its instances, recent departures, subscribers and settings. */
import { useSignal } from '@preact/signals';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../../common/model/limits.js';
import type {
  DepartedInstanceRow,
  ListPage,
  ServicePageView,
} from '../../../common/model/ui-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { CopyButton } from '../../components/copy-button.js';
import { CallStatsPanel, formatHealth, getHealthLevel } from '../../components/health-display.js';
import { lazy } from '../../components/lazy.js';
import { Filter, Pager, QuerySelect } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { Age, Moment, Since } from '../../components/time-display.js';
import { formatActor } from '../../data/actor-name.js';
import { request } from '../../data/api-client.js';
import { useView, viewError } from '../../data/view-feed.js';
import { formatCount, formatInteger } from '../../format/number-format.js';
import { buildHref, currentRoute, withQuery } from '../../router.js';
import { Loading } from '../overview-page.js';
import { BlockList } from './block-list.js';
import { confirmDrain, confirmUndrain } from './drain-actions.js';
import {
  InstanceTable,
  type InstanceTableProps,
  NoInstancesNotice,
  TrafficText,
} from './instance-table.js';
import { PrimaryCard } from './primary.js';
import { SubscribersTab } from './subscribers-tab.js';

const GraphsTab = lazy(async () => (await import('./service-graphs.js')).GraphsTab);
const RegionsCard = lazy(
  async () => (await import('../../components/regions-card.js')).RegionsCard,
);
const SplitPanel = lazy(async () => (await import('./split-panel.js')).SplitPanel);
const SettingsForm = lazy(async () => (await import('./settings-form.js')).SettingsForm);

export function ServicePage({ name }: { readonly name: string }) {
  const { find, state, tag, zone, group, from, othersFrom, open } = currentRoute.value.query;
  const { tab = '' } = currentRoute.value.query;
  const links = tab === 'subscribers' ? 'true' : '';
  const graphs = tab === 'graphs' ? 'true' : '';
  const query = { name, find, state, tag, zone, group, from, othersFrom, open, links, graphs };
  const { view, isPrevious } = useView('service', query, name);
  const selection = useSignal<ReadonlySet<string>>(new Set());
  if (view === undefined || viewError.value?.code === 'NO_NODE') return <Loading />;
  const { service } = view;
  const level = getHealthLevel(service);
  return (
    <>
      <p class="crumbs">
        <a href={buildHref('services')}>Services</a>
      </p>
      <div class={`head service ${level}`}>
        <h1>
          <Icon name={level} />
          <bdi>{name}</bdi>
        </h1>
        <p>
          {formatHealth(service)} {service.since > 0 && <Since at={service.since} />}
        </p>
      </div>
      {view.primary && <PrimaryCard service={name} primary={view.primary} />}
      {view.regions && <RegionsCard regions={view.regions} />}
      {(service.calls || view.callsUnreachableMembers.length > 0) && (
        <section class="card">
          <h2 class="visually-hidden">Calls</h2>
          <CallStatsPanel calls={service.calls} unreachableMembers={view.callsUnreachableMembers} />
        </section>
      )}
      {view.split && <SplitPanel key={name} view={view} splitView={view.split} />}
      <ServiceTabs view={view} tab={tab} />
      {(tab === '' || tab === 'departures') && <BlockList view={view} />}
      {tab === '' && <InstancesTab view={view} isPrevious={isPrevious} selection={selection} />}
      {tab === 'graphs' &&
        (view.graphs ? <GraphsTab name={name} graphs={view.graphs} /> : <Loading />)}
      {tab === 'departures' && <DeparturesTab view={view} />}
      {tab === 'subscribers' && <SubscribersTab view={view} />}
      {tab === 'settings' && <SettingsForm key={name} view={view} />}
    </>
  );
}

function ServiceTabs({ view, tab }: { readonly view: ServicePageView; readonly tab: string }) {
  const { service, departures, subscribers } = view;
  const { name } = service;
  const subscriberCount = `${formatInteger(subscribers.length)}${view.hasMoreSubscribers ? '+' : ''}`;
  const tabs: readonly (readonly [string, string])[] = [
    ['', `Instances ${formatInteger(service.instances)}`],
    ['graphs', 'Graphs'],
    [
      'departures',
      `Departures ${departures.length}${departures.length === DEPARTURES_PER_SERVICE_MAX ? '+' : ''}`,
    ],
    ['subscribers', view.accessNotice === '' ? `Subscribers ${subscriberCount}` : 'Subscribers'],
    ['settings', 'Settings'],
  ];
  return (
    <nav class="parts" aria-label={`Sections of ${name}`}>
      {tabs.map(([value, text]) => (
        <a
          key={value}
          href={buildHref('services', [name], { tab: value })}
          aria-current={tab === value ? 'page' : undefined}
        >
          {text}
        </a>
      ))}
    </nav>
  );
}

const STATE_OPTIONS = [
  ['', 'any'],
  ...(['UP', 'STARTING', 'DRAINING', 'DOWN', 'SUSPECT'] as const).map(
    (stateName) => [stateName, stateName] as const,
  ),
] as const;

const GROUP_OPTIONS = [
  ['', 'none'],
  ['zone', 'zone'],
  ['version', 'version'],
  ['host', 'host'],
] as const;

const COPY_FORMATS = [
  ['names', 'id'],
  ['URLs', 'url'],
] as const;

/** Returns one line for each instance that matches the filters, on whichever page it is. */
async function fetchLines(name: string, property: 'id' | 'url'): Promise<string> {
  const { find, state, tag, zone } = currentRoute.peek().query;
  const query = { name, find, state, tag, zone, names: 'true' };
  const { names }: ServicePageView = await (
    await request(withQuery('views/service', query))
  ).json();
  return names!.map((instance) => instance[property]).join('\n');
}

function InstancesTab(props: InstanceTableProps) {
  const { view, isPrevious } = props;
  const { service, frame } = view;
  return (
    <>
      <div class="filters">
        <Filter label="Filter by name, host, zone or tag" />
        <QuerySelect label="State" name="state" options={STATE_OPTIONS} />
        <QuerySelect label="Group by" name="group" options={GROUP_OPTIONS} />
        {frame.may.operate && !isPrevious && <UndrainAll view={view} />}
        <span class="right">
          {COPY_FORMATS.map(([formatName, property]) => (
            <CopyButton
              key={formatName}
              text={() => fetchLines(service.name, property)}
              description="of all matching instances"
              label={`Copy ${formatName}`}
            />
          ))}
        </span>
      </div>
      {service.instances === 0 && !view.regions && <NoInstancesNotice name={service.name} />}
      {frame.may.operate && <SelectionBar {...props} />}
      {frame.may.operate && view.isFilterInexact && view.groups && view.matching > 1 && (
        <p class="faint">
          To drain or undrain a group, filter by whole values, or end a word with <code>*</code>.
        </p>
      )}
      <InstanceTable {...props} />
      <Pager position={view} />
      {view.otherTraffic && <UnlistedInstances page={view.otherTraffic} />}
    </>
  );
}

/** Offers to lift the drains that match the filters, whichever action has set them. */
function UndrainAll({ view }: { readonly view: ServicePageView }) {
  const { service, drainedIds = [], matching, instances } = view;
  // A single drain has a button in its row, unless its instance has left.
  if (drainedIds.length <= 1 && drainedIds.every((id) => instances.some((row) => row.id === id)))
    return null;
  return (
    <ActionButton onClick={() => void confirmUndrain(service.name, drainedIds)}>
      Undrain all {formatInteger(drainedIds.length)}
      {matching < service.instances && ' matching'}
    </ActionButton>
  );
}

function UnlistedInstances({ page }: { readonly page: ListPage<string> }) {
  if (page.matching === 0) return null;
  return (
    <section>
      <h2>Other regions and unserved suspects</h2>
      {page.rows.map((text) => (
        <TrafficText key={text} text={text} />
      ))}
      <Pager position={page} param="othersFrom" />
    </section>
  );
}

function SelectionBar({ view, selection }: InstanceTableProps) {
  const ids = [...selection.value];
  if (ids.length === 0) return null;
  const clear = () => {
    selection.value = new Set();
  };
  return (
    <p class="chosen">
      {formatCount(ids.length, 'instance')} selected
      <ActionButton onClick={() => confirmDrain(view, ids, clear)}>Drain {ids.length}</ActionButton>
      <button type="button" class="quiet" onClick={clear}>
        Clear selection
      </button>
    </p>
  );
}

function DeparturesTab({ view }: { readonly view: ServicePageView }) {
  const { departures, service } = view;
  const { name, instances, expected } = service;
  if (departures.length === 0) {
    return (
      <div class="empty">
        <p>
          <b>No instance has left {name} in the last 15 minutes.</b>
        </p>
        {expected > instances && (
          <>
            <p>
              {formatCount(instances, 'instance')} {instances === 1 ? 'is' : 'are'} registered, but{' '}
              {formatInteger(expected)} are expected to be UP. If {formatInteger(instances)} is
              enough, change the expected count:
            </p>
            <Command
              text={formatCommand(['services', 'set', name], { expect: String(instances) })}
            />
          </>
        )}
        <p>To see earlier departures and their reasons:</p>
        <Command text={formatCommand(['why', name])} />
      </div>
    );
  }
  return (
    <>
      <ul class="departures">
        {groupDepartures(departures).map((rows) => (
          <DepartureGroup key={`${rows[0]!.id} ${rows[0]!.time}`} rows={rows} />
        ))}
      </ul>
      <p class="pages">
        The cluster retains the last {DEPARTURES_PER_SERVICE_MAX} departures of a service.
        <a href={buildHref('events', [], { kind: 'instances', find: name })}>Show all as events</a>
      </p>
    </>
  );
}

/**
 * Groups the instances that left at the same time for the same reason, so that they are shown as
 * one event.
 */
function groupDepartures(
  departures: readonly DepartedInstanceRow[],
): readonly (readonly DepartedInstanceRow[])[] {
  const groups = Map.groupBy(departures, ({ time, reason, actor, presence }) =>
    [time, reason, actor, presence].join(' '),
  );
  return [...groups.values()];
}

/** How a departure is shown if its ID is in the instance list again. */
const LISTINGS = {
  registered: { icon: 'up', one: 'It has registered again.', many: 'They have registered again.' },
  suspect: {
    icon: 'suspect',
    one: 'It is served as a suspect.',
    many: 'They are served as suspects.',
  },
} as const;

function DepartureGroup({ rows }: { readonly rows: readonly DepartedInstanceRow[] }) {
  const [{ time, reason, text, actor, isLoss, presence }] = rows as readonly [DepartedInstanceRow];
  const listing = presence === 'absent' ? undefined : LISTINGS[presence];
  return (
    <li>
      <Icon name={listing?.icon ?? (isLoss ? 'gone' : 'stopped')} />
      <div>
        {rows.map(({ id, address, port }) => (
          <h3 key={id}>
            <bdi>{id}</bdi> <span class="faint">{formatHostPort(address, port)}</span>
          </h3>
        ))}
        <p>
          {listing && <b>{rows.length === 1 ? listing.one : listing.many}</b>} {text}
        </p>
        <p class="faint">
          {reason}, <Moment at={time} /> (<Age of={time} /> ago)
          {actor && <> by {formatActor(actor)}</>}
        </p>
      </div>
    </li>
  );
}
