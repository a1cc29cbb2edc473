/** Says that call statistics are incomplete, because members have lost their earlier ones. */
import type { StatsGap } from '../../../common/model/ui-views.js';
import { formatMomentToMinute, memberClock } from '../../format/time-format.js';

export function StatsGapNotice({ gap: { members, until } }: { readonly gap: StatsGap }) {
  return (
    <p class="faint">
      Call statistics before {formatMomentToMinute(until, memberClock.peek())} are incomplete:{' '}
      {members.join(', ')}{' '}
      {members.length === 1 ? 'has none from before then' : 'each lack a part of that time'}.
      Members lose them when they restart or reach their memory limit.
    </p>
  );
}
