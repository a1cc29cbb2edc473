/**
 * The search page. It also finds departed instances, so that a user looking for a missing server
 * sees when it left and why.
 */
import { formatHostPort } from '../../common/lib/net/address.js';
import { splitPath } from '../../common/model/path.js';
import type { SearchView } from '../../common/model/ui-views.js';
import { Command, formatCommand } from '../components/cli-command.js';
import { EventList } from '../components/event-list.js';
import { formatHealth, getHealthLevel } from '../components/health-display.js';
import { Icon, type IconName } from '../components/status-icons.js';
import { Age, Moment } from '../components/time-display.js';
import { useView } from '../data/view-feed.js';
import { buildHref, currentRoute } from '../router.js';
import { Loading } from './overview-page.js';

export function SearchPage() {
  const { text = '' } = currentRoute.value.query;
  const { view, isPrevious } = useView('find', { text });
  if (text.trim() === '') {
    return (
      <>
        <h1>Search</h1>
        <p class="faint">
          Type part of a name, host or port. To search node contents, open their parent in the Tree
          tab.
        </p>
      </>
    );
  }
  if (view === undefined) return <Loading />;
  const { services, instances, departures, values, events } = view;
  const { cluster, namespace } = view.frame;
  const isEmpty = [services, instances, departures, values, events].every((list) => !list.length);
  return (
    <div class={isPrevious ? 'results outdated' : 'results'}>
      <h1>
        <bdi>{text}</bdi>
      </h1>
      {isEmpty && !isPrevious && (
        <div class="empty">
          <b>Nothing is named “{text}”</b>, and no instance with that name, host or port has left
          recently.
          <p>
            If it is a running server, it has not registered in {cluster}, namespace {namespace}.
            This command registers it and reports any errors:
          </p>
          <Command
            text={formatCommand(['register', 'SERVICE', '--port', 'PORT', '--', 'ITS-COMMAND'])}
          />
        </div>
      )}
      <Links
        title="Services"
        links={services.map((row) => ({
          text: row.name,
          href: buildHref('services', [row.name]),
          icon: getHealthLevel(row),
          detail: formatHealth(row),
        }))}
      />
      <DepartedInstances view={view} />
      <Links
        title="Instances"
        links={instances.map(({ service, id }) => {
          const href = buildHref('services', [service], { find: id, open: id });
          return { text: `${service}/${id}`, href, icon: 'up' };
        })}
      />
      <Links
        title="Nodes"
        links={values.map((path) => {
          return { text: path, href: buildHref('tree', splitPath(path)), icon: 'tree' };
        })}
      />
      {events.length > 0 && (
        <section>
          <h2>Events</h2>
          <EventList list={events} subject={text} />
        </section>
      )}
    </div>
  );
}

function DepartedInstances({ view }: { readonly view: SearchView }) {
  if (view.departures.length === 0) return null;
  return (
    <section>
      <h2>Departed instances</h2>
      <ul class="departures">
        {view.departures.map(({ service, id, address, port, time, text }) => (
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
    </section>
  );
}

interface Link {
  readonly text: string;
  readonly href: string;
  readonly icon: IconName;
  readonly detail?: string;
}

function Links({ title, links }: { readonly title: string; readonly links: readonly Link[] }) {
  if (links.length === 0) return null;
  return (
    <section>
      <h2>{title}</h2>
      <ul class="matches">
        {links.map(({ text, href, icon, detail }) => (
          <li key={text}>
            <Icon name={icon} />
            <a href={href}>
              <bdi>{text}</bdi>
            </a>
            {detail && <span class="faint">{detail}</span>}
          </li>
        ))}
      </ul>
    </section>
  );
}
