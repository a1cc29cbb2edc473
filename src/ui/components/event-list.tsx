/** A list of events, each with its time, icon, actor, reason and a link to details. */
import { useRef } from 'preact/hooks';
import type { EventRow } from '../../common/model/ui-views.js';
import { formatActor } from '../data/actor-name.js';
import { formatDay, formatTimeOfDay, memberClock, zone } from '../format/time-format.js';
import { routeToHref } from '../router.js';
import { useStableList } from './stable-list.js';
import { Icon, type IconName } from './status-icons.js';

const ICON_BY_KIND: Readonly<Record<string, IconName>> = {
  joined: 'up',
  replaced: 'up',
  undrain: 'up',
  start: 'up',
  lost: 'gone',
  left: 'stopped',
  deregister: 'gone',
  block: 'gone',
  revoke: 'gone',
  delete: 'gone',
  suspect: 'suspect',
  drain: 'draining',
  'host drain': 'draining',
  'host undrain': 'up',
  split: 'next',
  health: 'risk',
  failing: 'broken',
  deploy: 'up',
  rollout: 'next',
  primary: 'next',
  promote: 'next',
  change: 'edit',
  config: 'edit',
  settings: 'edit',
  access: 'edit',
  leader: 'cluster',
  warning: 'risk',
  error: 'broken',
};
export const getEventIcon = ({ kind, isRecovery }: EventRow): IconName =>
  isRecovery ? 'healthy' : (ICON_BY_KIND[kind] ?? 'note');

interface EventListProps {
  readonly list: readonly EventRow[];
  /**
   * Identifies what is being listed, such as the current filter. When it changes, all rows are
   * replaced immediately.
   */
  readonly subject: string;
}

export function EventList({ list, subject }: EventListProps) {
  const containerRef = useRef<HTMLDivElement>(null);
  const { rows, updateNotice } = useStableList(containerRef, list, ({ id }) => id, subject);
  const nowMs = memberClock.peek();
  // Read the signal, so that the list re-renders when the time zone changes.
  zone.value;
  let previousRowDay = 'today';
  return (
    <div class="event-list" ref={containerRef}>
      {updateNotice}
      <ol>
        {rows.map(({ row }) => {
          const rowDay = formatDay(row.time, nowMs);
          const isNewDay = rowDay !== previousRowDay;
          previousRowDay = rowDay;
          return <EventItem key={row.id} {...row} day={isNewDay ? rowDay : undefined} />;
        })}
      </ol>
    </div>
  );
}

type EventItemProps = EventRow & { readonly day: string | undefined };

function EventItem(event: EventItemProps) {
  const { time, kind, text, actor, reason, route, day } = event;
  return (
    <li>
      {day && <h3>{day}</h3>}
      <time dateTime={new Date(time).toISOString()}>{formatTimeOfDay(time)}</time>
      <Icon name={getEventIcon(event)} />
      <b class="kind">{kind}</b>
      <span class="text">
        <bdi>{text}</bdi>
        {(actor || reason) && (
          <span class="faint">
            {actor && <> by {formatActor(actor)}</>}
            {reason && <>: “{reason}”</>}
          </span>
        )}
      </span>
      {route && (
        <a href={routeToHref(route)}>
          Details<span class="visually-hidden">: {text}</span>
          <Icon name="next" />
        </a>
      )}
    </li>
  );
}
