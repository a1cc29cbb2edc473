/** A small inline chart of a service's recent requests and failures. */
import type { CallTrend } from '../../../common/model/call-stats.js';
import { formatInteger } from '../../format/number-format.js';

const WIDTH = 120;
const HEIGHT = 24;

export function Sparkline({ requests, failures }: Omit<CallTrend, 'name'>) {
  const peak = Math.max(1, ...requests);
  const toPoints = (values: readonly number[]) =>
    values
      .map((value, i) => `${(i * WIDTH) / (values.length - 1)},${HEIGHT * (1 - value / peak)}`)
      .join(' ');
  const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
  const label = `${formatInteger(sum(requests))} calls in the last ${requests.length} minutes, ${formatInteger(sum(failures))} failed`;
  return (
    <svg class="sparkline" viewBox={`0 -1 ${WIDTH} ${HEIGHT + 2}`} role="img" aria-label={label}>
      <polygon points={`0,${HEIGHT} ${toPoints(failures)} ${WIDTH},${HEIGHT}`} />
      <polyline points={toPoints(requests)} />
    </svg>
  );
}
