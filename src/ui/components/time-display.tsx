/** Inline time components. Each re-renders on its own when its text changes. */
import { useComputed } from '@preact/signals';
import { formatDuration, formatMoment, memberClock, zone } from '../format/time-format.js';

const toIsoString = (time: number) => new Date(time).toISOString();

/** Displays a point in time, such as "12:04:31". The time 0 means that none was recorded. */
export function Moment({ at }: { readonly at: number }) {
  const text = useComputed(() => formatMoment(at, memberClock.value));
  if (at === 0) return <>time unknown</>;
  return <time dateTime={toIsoString(at)}>{text}</time>;
}

/** Displays the time elapsed since, or remaining until, a timestamp, such as "7 min". */
export function Age({ of }: { readonly of: number }) {
  const text = useComputed(() => formatDuration(Math.abs(memberClock.value - of)));
  return <time dateTime={toIsoString(of)}>{text}</time>;
}

/** Displays a start time and the time elapsed, such as "since 11:57:41 (7 min)". */
export function Since({ at }: { readonly at: number }) {
  return (
    <span class="since">
      since <Moment at={at} key={`${at} ${zone.value}`} /> (<Age of={at} key={at} />)
    </span>
  );
}
