/** Times within text, each redrawn alone when its words change. */
import { useComputed } from '@preact/signals';
import { memberClock, moment, span, zone } from './clock.js';

const exact = (time: number) => new Date(time).toISOString();

/** "12:04:31" */
export function Moment({ at }: { readonly at: number }) {
  const text = useComputed(() => moment(at, memberClock.value));
  return <time dateTime={exact(at)}>{text}</time>;
}

/** "7 min": how long ago, or until then. */
export function Age({ of }: { readonly of: number }) {
  const text = useComputed(() => span(Math.abs(memberClock.value - of)));
  return <time dateTime={exact(of)}>{text}</time>;
}

/** "since 11:57:41 (7 min)" */
export function Since({ at }: { readonly at: number }) {
  return (
    <span class="since">
      since <Moment at={at} key={`${at} ${zone.value}`} /> (<Age of={at} key={at} />)
    </span>
  );
}
