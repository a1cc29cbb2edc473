/** The links to other regions, on the Cluster page and on the page of an imported service. */
import type { RegionsPanel } from '../../common/model/ui-views.js';
import { formatInteger } from '../format/number-format.js';
import { Icon } from './status-icons.js';

export function RegionsCard({ regions }: { readonly regions: RegionsPanel }) {
  return (
    <section class="card help">
      <h2>Regions</h2>
      <p>{regions.summary}</p>
      {regions.links.map(({ region, state, copies, failedOver, issues }) => (
        <p key={region}>
          <Icon name={issues.length === 0 ? 'healthy' : 'risk'} /> <strong>{region}</strong> is{' '}
          {state}, with {formatInteger(copies)} {copies === 1 ? 'copy' : 'copies'}.
          {failedOver.length > 0 && ` It receives the calls to ${failedOver.join(', ')}.`}{' '}
          {issues.join(' ')}
        </p>
      ))}
    </section>
  );
}
