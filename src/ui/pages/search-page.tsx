/**
 * The search page. It also finds departed instances, so that a user looking for a missing server
 * sees when it left and why.
 */
import type { ComponentChildren } from 'preact';
import { formatHostPort } from '../../common/lib/net/address.js';
import { splitPath } from '../../common/model/path.js';
import type { ListPage, SearchList, SearchView } from '../../common/model/ui-views.js';
import { Command, formatCommand } from '../components/cli-command.js';
import { EventList } from '../components/event-list.js';
import { formatHealth, getHealthLevel } from '../components/health-display.js';
import { ICON_BY_STATE } from '../components/instance-state.js';
import { Pager } from '../components/list-filter.js';
import { Icon, type IconName } from '../components/status-icons.js';
import { Age, Moment } from '../components/time-display.js';
import { useView } from '../data/view-feed.js';
import { formatInteger } from '../format/number-format.js';
import { buildHref, currentRoute } from '../router.js';
import { DOCUMENTS } from './documents.js';
import { formatHostState, getHostIcon } from './hosts/host-display.js';
import { QueueResults } from './locks/queue-panels.js';
import { Loading } from './overview-page.js';

export function SearchPage() {
  const { text = '', list, from } = currentRoute.value.query;
  const { view, isPrevious } = useView('find', { text, list, from });
  if (text.trim() === '') {
    return (
      <>
        <h1>Search</h1>
        <p class="faint">
          Type part of a name, host, address, zone or tag. To search node contents, open their
          parent in the Tree tab.
        </p>
      </>
    );
  }
  if (view === undefined) return <Loading />;
  const { services, hosts, instances, departures, locks, values, events } = view;
  const pages = [services, hosts, instances, departures];
  const isEmpty = [...pages.map(({ rows }) => rows), locks.queues, values, events].every(
    ({ length }) => !length,
  );
  return (
    <div class={isPrevious ? 'results outdated' : 'results'}>
      <h1>
        <bdi>{text}</bdi>
      </h1>
      {list && (
        <p>
          <a href={buildHref('find', [], { text })}>All results</a>
        </p>
      )}
      {isEmpty && !isPrevious && <NoMatchNotice view={view} text={text} />}
      <CatalogResults view={view} />
      {!list && <QueueResults found={locks} text={text} />}
      {!list && values.length > 0 && (
        <section>
          <h2>Nodes</h2>
          <Links
            links={values.map((path) => ({
              text: path,
              href: buildHref('tree', splitPath(path)),
              icon: 'tree',
            }))}
          />
          {view.hasMoreValues && (
            <MoreLink href={buildHref('tree', [], { find: text })} text="More nodes" />
          )}
        </section>
      )}
      {!list && events.length > 0 && (
        <section>
          <h2>Events</h2>
          <EventList list={events} subject={`${text} ${isPrevious}`} />
          {view.hasMoreEvents && (
            <MoreLink href={buildHref('events', [], { find: text })} text="More events" />
          )}
        </section>
      )}
      {!list && <DocumentResults text={text} />}
    </div>
  );
}

function DocumentResults({ text }: { readonly text: string }) {
  const term = text.trim().toLowerCase();
  const links = DOCUMENTS.filter(({ name, title }) =>
    `${name} ${title}`.toLowerCase().includes(term),
  ).map(
    ({ name, title, group }): Link => ({
      text: title,
      href: buildHref('docs', name.split('/')),
      icon: 'note',
      detail: group,
    }),
  );
  if (links.length === 0) return null;
  return (
    <section>
      <h2>Documentation</h2>
      <Links links={links} />
    </section>
  );
}

function NoMatchNotice({ view, text }: { readonly view: SearchView; readonly text: string }) {
  const { cluster, namespace } = view.frame;
  return (
    <div class="empty">
      <b>Nothing in the cluster that you may read matches “{text}”</b>, including the instances that
      have left recently.
      <p>
        If it is a running server, it may not have registered in {cluster}, namespace {namespace}.
        This command registers it and reports any errors:
      </p>
      <Command
        text={`${formatCommand(['register', 'SERVICE'], { port: 'PORT' })} -- ITS-COMMAND`}
      />
    </div>
  );
}

function CatalogResults({ view }: { readonly view: SearchView }) {
  const { services, hosts, instances, departures } = view;
  return (
    <>
      <Results title="Services" list="services" page={services}>
        <Links
          links={services.rows.map((row) => ({
            text: row.name,
            href: buildHref('services', [row.name]),
            icon: getHealthLevel(row),
            detail: formatHealth(row),
          }))}
        />
      </Results>
      <Results title="Hosts" list="hosts" page={hosts}>
        <Links
          links={hosts.rows.map((row) => ({
            text: row.name,
            href: buildHref('hosts', [row.name]),
            icon: getHostIcon(row),
            detail: formatHostState(row),
          }))}
        />
      </Results>
      <Results title="Departed instances" list="departures" page={departures}>
        <DepartedInstances rows={departures.rows} />
      </Results>
      <Results title="Instances" list="instances" page={instances}>
        <Links
          links={instances.rows.map(({ service, id, state, address, port, host }) => ({
            text: `${service}/${id}`,
            href: buildHref('services', [service], { find: id, open: id }),
            icon: ICON_BY_STATE[state],
            detail: `${state}, ${formatHostPort(address, port)}${host === address ? '' : ` on ${host}`}`,
          }))}
        />
      </Results>
    </>
  );
}

interface ResultsProps {
  readonly title: string;
  readonly list: SearchList;
  readonly page: ListPage<unknown>;
  readonly children: ComponentChildren;
}

/** Frames one list of results: its beginning with a link to the rest, or one of its pages. */
function Results({ title, list, page, children }: ResultsProps) {
  const { text, list: selectedList } = currentRoute.value.query;
  const { rows, matching } = page;
  if (selectedList ? selectedList !== list : matching === 0) return null;
  return (
    <section>
      <h2>{title}</h2>
      {matching === 0 ? <p class="faint">None matches.</p> : children}
      {selectedList && <Pager position={page} />}
      {!selectedList && matching > rows.length && (
        <MoreLink
          href={buildHref('find', [], { text, list })}
          text={`Show all ${formatInteger(matching)} ${list}`}
        />
      )}
    </section>
  );
}

function MoreLink({ href, text }: Pick<Link, 'href' | 'text'>) {
  return (
    <p class="pages">
      <a href={href}>{text}</a>
    </p>
  );
}

function DepartedInstances({ rows }: Pick<SearchView['departures'], 'rows'>) {
  return (
    <ul class="departures">
      {rows.map(({ service, id, address, port, time, text }) => (
        <li key={`${service}/${id}`}>
          <Icon name="gone" />
          <div>
            <h3>
              <bdi>{`${service}/${id}`}</bdi>{' '}
              <span class="faint">{formatHostPort(address, port)}</span>
            </h3>
            <p>{text}</p>
            <p class="faint">
              <Moment at={time} /> (<Age of={time} /> ago)
            </p>
          </div>
        </li>
      ))}
    </ul>
  );
}

interface Link {
  readonly text: string;
  readonly href: string;
  readonly icon: IconName;
  readonly detail?: string;
}

function Links({ links }: { readonly links: readonly Link[] }) {
  return (
    <ul class="matches">
      {links.map(({ text, href, icon, detail }) => (
        <li key={href}>
          <Icon name={icon} />
          <a href={href}>
            <bdi>{text}</bdi>
          </a>
          {detail && <span class="faint">{detail}</span>}
        </li>
      ))}
    </ul>
  );
}
