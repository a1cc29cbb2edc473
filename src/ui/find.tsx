/**
 * The search page. It also finds departed instances, so that a user looking for a missing server
 * sees when it left and why.
 */
import type { FindView } from '../model/ui-views.js';
import { Command, command } from './commands.js';
import { Happenings } from './event-list.js';
import { see } from './feed.js';
import { healthText, levelOf } from './health.js';
import { Loading } from './overview.js';
import { hrefOf, place } from './router.js';
import { Sign, type SignName } from './status-icons.js';
import { Age, Moment } from './times.js';
import { namesOf } from './value-actions.js';

export function FindPage() {
  const { text = '' } = place.value.query;
  const { view, isEarlier } = see('find', { text });
  if (text.trim() === '') {
    return (
      <>
        <h1>Search</h1>
        <p class="faint">
          Type part of a name, host or port. To search node contents, open their parent in the Tree tab.
        </p>
      </>
    );
  }
  if (view === undefined) return <Loading />;
  const { services, instances, gone, values, happenings } = view;
  const { cluster, namespace } = view.frame;
  const isNothing = [services, instances, gone, values, happenings].every((list) => !list.length);
  return (
    <div class={isEarlier ? 'results earlier' : 'results'}>
      <h1>
        <bdi>{text}</bdi>
      </h1>
      {isNothing && !isEarlier && (
        <div class="empty">
          <b>Nothing is named “{text}”</b>, and no instance with that name, host or port has left
          recently.
          <p>
            If it is a running server, it has not registered in {cluster}, namespace {namespace}.
            This command registers it and reports any errors:
          </p>
          <Command text={command(['register', 'SERVICE', '--port', 'PORT', '--', 'ITS-COMMAND'])} />
        </div>
      )}
      <Links
        title="Services"
        links={services.map((row) => ({
          text: row.name,
          href: hrefOf('services', [row.name]),
          sign: levelOf(row),
          more: healthText(row),
        }))}
      />
      <Gone view={view} />
      <Links
        title="Instances"
        links={instances.map(({ service, id }) => {
          const href = hrefOf('services', [service], { find: id, open: id });
          return { text: `${service}/${id}`, href, sign: 'up' };
        })}
      />
      <Links
        title="Nodes"
        links={values.map((path) => {
          return { text: path, href: hrefOf('values', namesOf(path)), sign: 'values' };
        })}
      />
      {happenings.length > 0 && (
        <section>
          <h2>Events</h2>
          <Happenings list={happenings} subject={text} />
        </section>
      )}
    </div>
  );
}

function Gone({ view }: { readonly view: FindView }) {
  if (view.gone.length === 0) return null;
  return (
    <section>
      <h2>Departed instances</h2>
      <ul class="left">
        {view.gone.map(({ service, id, address, port, time, text }) => (
          <li key={`${service}/${id}`}>
            <Sign name="gone" />
            <div>
              <h3>
                <bdi>{`${service}/${id}`}</bdi> <span class="faint">{`${address}:${port}`}</span>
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
  readonly sign: SignName;
  readonly more?: string;
}

function Links({ title, links }: { readonly title: string; readonly links: readonly Link[] }) {
  if (links.length === 0) return null;
  return (
    <section>
      <h2>{title}</h2>
      <ul class="found">
        {links.map(({ text, href, sign, more }) => (
          <li key={text}>
            <Sign name={sign} />
            <a href={href}>
              <bdi>{text}</bdi>
            </a>
            {more && <span class="faint">{more}</span>}
          </li>
        ))}
      </ul>
    </section>
  );
}
