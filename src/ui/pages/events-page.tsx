/**
 * The Events page: instance, member and node events, and operator actions with their actor and
 * reason.
 */

import { EventList } from '../components/event-list.js';
import { Filter, QuerySelect } from '../components/list-filter.js';
import { Icon } from '../components/status-icons.js';
import { Moment } from '../components/time-display.js';
import { useView } from '../data/view-feed.js';
import { buildHref, currentRoute } from '../router.js';
import { Loading } from './overview-page.js';

const KINDS = [
  ['', 'all events'],
  ['audit', 'operator actions'],
  ['instances', 'instances'],
  ['members', 'members'],
] as const;

export function EventsPage() {
  const { kind = '', find = '', before = '', after = '' } = currentRoute.value.query;
  const { view, isPrevious } = useView('events', { kind, find, before, after });
  if (view === undefined) return <Loading />;
  const { events, unreachableMembers, since, hasMore, accessNotice } = view;
  const last = events.at(-1);
  const noEventsText = `No recent events${accessNotice === '' ? '' : ' that you may see'}.`;
  return (
    <>
      <div class="head">
        <h1>Events</h1>
        {since > 0 && (
          <p class="faint">
            Instance and member events since <Moment at={since} key={since} />
          </p>
        )}
      </div>
      <div class="filters">
        <Filter label="Filter by name, host or actor" />
        <QuerySelect label="Show" name="kind" options={KINDS} />
      </div>
      {unreachableMembers.length > 0 && (
        <p class="error">
          <Icon name="risk" />
          {unreachableMembers.join(', ')} did not respond: some events may be missing.
        </p>
      )}
      {accessNotice !== '' && <p class="faint">{accessNotice}</p>}
      {events.length === 0 ? (
        <p class="empty">
          <b>{find === '' ? noEventsText : `Nothing matches “${find}”.`}</b>{' '}
          {(find !== '' || kind !== '') && <a href={buildHref('events')}>Show all events</a>}
        </p>
      ) : (
        <EventList list={events} subject={`${kind} ${find} ${before} ${after} ${isPrevious}`} />
      )}
      <p class="pages">
        {before !== '' && <a href={buildHref('events', [], { kind, find })}>Latest</a>}
        {hasMore && last && (
          <a
            href={buildHref('events', [], {
              kind,
              find,
              before: String(last.time),
              after: last.id,
            })}
          >
            Earlier
          </a>
        )}
      </p>
    </>
  );
}
