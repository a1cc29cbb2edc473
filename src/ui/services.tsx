/**
 * The Services page, which lists unhealthy services first. The member filters, sorts and counts, so
 * the page never fetches the full list.
 */

import { useRef } from 'preact/hooks';
import { describeLatency } from '../format/units.js';
import type { ServiceRow, ServicesView } from '../model/ui-views.js';
import { type Listing, see } from './feed.js';
import { Filter, Pick } from './filter.js';
import { healthText, levelOf, NOTABLE_SHARE } from './health.js';
import { rate, share, whole } from './numbers.js';
import { Loading } from './overview.js';
import { hrefOf, place, refine } from './router.js';
import { type SteadyRow, useSteady } from './stable-list.js';
import { Sign } from './status-icons.js';
import { Age } from './times.js';

const ORDERS = [
  ['', 'problems first'],
  ['name', 'by name'],
  ['calls', 'most calls first'],
  ['failed', 'most failures first'],
] as const;

export function ServicesPage() {
  const { find = '', problems = '', order = '', from = '' } = place.value.query;
  const { view, isEarlier } = see('services', { find, problems, order, from });
  if (view === undefined) return <Loading />;
  return (
    <>
      <div class="head">
        <h1>Services</h1>
        <p class="faint" role="status">
          {view.matching === view.all
            ? whole(view.all)
            : `${whole(view.matching)} of ${whole(view.all)}`}
        </p>
      </div>
      <div class="filters">
        <Filter label="Filter by name" />
        <label class="switch">
          <input
            type="checkbox"
            checked={problems === 'true'}
            onChange={({ currentTarget }) =>
              refine({ problems: currentTarget.checked ? 'true' : '', from: '' })
            }
          />
          Only unhealthy services
        </label>
        <Pick label="Sort" name="order" options={ORDERS} />
      </div>
      {view.rows.length === 0 ? (
        <NoneMatches view={view} find={find} />
      ) : (
        <Rows view={view} subject={`${find} ${problems} ${order} ${from}`} isEarlier={isEarlier} />
      )}
    </>
  );
}

function NoneMatches({ view, find }: { readonly view: ServicesView; readonly find: string }) {
  const clear = hrefOf('services');
  if (view.all === 0) {
    return (
      <p class="empty">
        <b>No services are registered.</b> <a href={hrefOf('overview')}>How to register a service</a>
      </p>
    );
  }
  return (
    <p class="empty">
      <b>{find === '' ? 'All services are healthy.' : `No service matches “${find}”.`}</b>{' '}
      {whole(view.all)} in total.{' '}
      {view.closest.length > 0 && (
        <>
          Did you mean:{' '}
          {view.closest.map((name) => (
            <a key={name} href={hrefOf('services', [name])}>
              {name}{' '}
            </a>
          ))}
        </>
      )}
      <a href={clear}>Show all</a>
    </p>
  );
}

function Rows({ view, subject, isEarlier }: Listing<ServicesView> & { readonly subject: string }) {
  const box = useRef<HTMLTableElement>(null);
  const { rows, news } = useSteady(box, view.rows, ({ name }) => name, subject);
  const from = Number(place.value.query.from ?? 0);
  const last = from + view.rows.length;
  const hasCalls = view.rows.some(({ calls }) => calls !== undefined);
  return (
    <>
      {news}
      <table ref={box} class={isEarlier ? 'earlier' : ''}>
        <thead>
          <tr>
            <th>Service</th>
            <th>Instances</th>
            <th class="wide">Since</th>
            {hasCalls && (
              <>
                <th class="number wide">Calls/s</th>
                <th class="number wide">Failed</th>
                <th class="number wide">Median</th>
                <th class="number wide">p99</th>
                <th class="number wide">Max</th>
              </>
            )}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ row, isGone }) => (
            <Row key={row.name} row={row} isGone={isGone} hasCalls={hasCalls} />
          ))}
        </tbody>
      </table>
      {(from > 0 || last < view.matching) && (
        <p class="pages">
          {from > 0 && (
            <a
              href={hrefOf('services', [], {
                ...place.value.query,
                from: from > 200 ? `${from - 200}` : '',
              })}
            >
              Previous
            </a>
          )}
          <span>
            {whole(from + 1)} to {whole(last)} of {whole(view.matching)}
          </span>
          {last < view.matching && (
            <a href={hrefOf('services', [], { ...place.value.query, from: `${last}` })}>Next</a>
          )}
        </p>
      )}
    </>
  );
}

function Row({ row, isGone, hasCalls }: SteadyRow<ServiceRow> & { readonly hasCalls: boolean }) {
  const { name, since, calls } = row;
  const level = levelOf(row);
  return (
    <tr class={isGone ? 'gone' : level}>
      <th scope="row">
        <Sign name={isGone ? 'gone' : level} />
        <a href={hrefOf('services', [name])}>
          <bdi>{name}</bdi>
        </a>
      </th>
      <td>{isGone ? 'no longer listed' : healthText(row)}</td>
      <td class="wide faint">{since > 0 && <Age of={since} key={since} />}</td>
      {hasCalls && (
        <>
          <td class="number wide">{calls && rate(calls.perSecond)}</td>
          <td class={`number wide ${calls && calls.failedShare >= NOTABLE_SHARE ? 'bad' : ''}`}>
            {calls && share(calls.failedShare)}
          </td>
          <td class="number wide">{calls && describeLatency(calls.medianMs)}</td>
          <td class="number wide">{calls && describeLatency(calls.p99Ms)}</td>
          <td class="number wide">{calls && describeLatency(calls.maxMs)}</td>
        </>
      )}
    </tr>
  );
}
