/** A list of events, each with its time, icon, actor, reason and a link to details. */
import { useRef } from 'preact/hooks';
import type { Happening } from '../model/ui-views.js';
import { dayOf, memberClock, timeOfDay, zone } from './clock.js';
import { personOf } from './people.js';
import { hrefTo } from './router.js';
import { useSteady } from './stable-list.js';
import { Sign, type SignName } from './status-icons.js';

const SIGNS: Readonly<Record<string, SignName>> = {
  joined: 'up',
  replaced: 'up',
  undrain: 'up',
  start: 'up',
  lost: 'gone',
  left: 'down',
  deregister: 'gone',
  revoke: 'gone',
  delete: 'gone',
  suspect: 'suspect',
  drain: 'draining',
  change: 'act',
  settings: 'act',
  access: 'act',
  leader: 'cluster',
  warning: 'risk',
  error: 'broken',
};
export const signOf = (kind: string): SignName => SIGNS[kind] ?? 'note';

interface Listed {
  readonly list: readonly Happening[];
  /** Identifies what is being listed, such as the current filter. */
  readonly subject: string;
}

export function Happenings({ list, subject }: Listed) {
  const box = useRef<HTMLDivElement>(null);
  const { rows, news } = useSteady(box, list, ({ id }) => id, subject);
  const present = memberClock.peek();
  // Read the signal, so that the list re-renders when the time zone changes.
  zone.value;
  let day = 'today';
  return (
    <div class="happenings" ref={box}>
      {news}
      <ol>
        {rows.map(({ row }) => {
          const its = dayOf(row.time, present);
          const isNewDay = its !== day;
          day = its;
          return <Line key={row.id} {...row} day={isNewDay ? its : undefined} />;
        })}
      </ol>
    </div>
  );
}

type Entry = Happening & { readonly day: string | undefined };

function Line({ time, kind, text, who, why, place, day }: Entry) {
  return (
    <li>
      {day && <h3>{day}</h3>}
      <time dateTime={new Date(time).toISOString()}>{timeOfDay(time)}</time>
      <Sign name={signOf(kind)} />
      <b class="kind">{kind}</b>
      <span class="text">
        <bdi>{text}</bdi>
        {(who || why) && (
          <span class="faint">
            {who && <> by {personOf(who)}</>}
            {why && <>: “{why}”</>}
          </span>
        )}
      </span>
      {place && (
        <a href={hrefTo(place)}>
          Details<span class="aloud"> of {text}</span>
          <Sign name="next" />
        </a>
      )}
    </li>
  );
}
