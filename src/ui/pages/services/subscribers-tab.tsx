/** The Subscribers tab of a service: the calls to and from it, and the clients that watch it. */
import type { SubscriberProtocol } from '../../../common/model/subscribers.js';
import type {
  DependencyRow,
  ServicePageView,
  SubscriberRow,
} from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { Icon } from '../../components/status-icons.js';
import { formatPercent, formatRate } from '../../format/number-format.js';
import { buildHref, routeToHref } from '../../router.js';
import './subscribers-tab.css';

const PROTOCOL_NAMES: Readonly<Record<SubscriberProtocol, string>> = {
  sdk: 'SDK',
  grpc: 'gRPC',
  sse: 'SSE',
  xds: 'xDS',
  zookeeper: 'ZooKeeper',
};

export function SubscribersTab({ view }: { readonly view: ServicePageView }) {
  const { unreachableMembers, service, subscribers, accessNotice } = view;
  if (accessNotice !== '') return <p class="faint">{accessNotice}</p>;
  return (
    <>
      {unreachableMembers.length > 0 && (
        <p class="error">
          <Icon name="risk" />
          {unreachableMembers.join(', ')} did not respond: there may be more subscribers.
        </p>
      )}
      <Dependencies view={view} />
      {subscribers.length === 0 ? (
        <p class="empty">
          <b>No client is watching {service.name}.</b> Clients that poll or use DNS are not listed
          here.
        </p>
      ) : (
        <table class="subscribers">
          <thead>
            <tr>
              <th>Watched by</th>
              <th>Protocol</th>
              <th class="wide">Address</th>
              <th>Instance list</th>
            </tr>
          </thead>
          <tbody>
            {subscribers.map((subscriber, i) => (
              <SubscriberTableRow key={i} subscriber={subscriber} />
            ))}
          </tbody>
        </table>
      )}
      {view.hasMoreSubscribers && (
        <p class="pages">
          Only {subscribers.length} subscribers are shown, those that are behind first. To list
          more, run{' '}
          <code>{formatCommand(['services', 'subscribers', service.name], { limit: '1000' })}</code>
        </p>
      )}
    </>
  );
}

function Dependencies({ view }: { readonly view: ServicePageView }) {
  const { dependencies, service } = view;
  if (dependencies === undefined) return null;
  return (
    <section class="card dependencies">
      <div>
        <h2>Services that call {service.name}</h2>
        <DependencyTable rows={dependencies.inbound} />
      </div>
      <div>
        <h2>Services that {service.name} calls</h2>
        <DependencyTable rows={dependencies.outbound} />
      </div>
      <p class="faint">
        From the call reports of the last two minutes. Calls through an agent are listed under that
        agent, and a client whose service is unknown under its label.
        {dependencies.isTruncated && ' Only the busiest callers are counted.'}
      </p>
    </section>
  );
}

function DependencyTable({ rows }: { readonly rows: readonly DependencyRow[] }) {
  if (rows.length === 0) return <p class="faint">No calls were reported.</p>;
  return (
    <table class="subscribers">
      <thead>
        <tr>
          <th>Name</th>
          <th class="number">Requests/s</th>
          <th class="number">Failed</th>
        </tr>
      </thead>
      <tbody>
        {rows.map(({ name, route, perSecond, failedShare }) => (
          <tr key={route || name}>
            <th scope="row">
              <bdi>{route === '' ? name : <a href={routeToHref(route)}>{name}</a>}</bdi>
            </th>
            <td class="number">{formatRate(perSecond)}</td>
            <td class="number">{formatPercent(failedShare)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function SubscriberTableRow({ subscriber }: { readonly subscriber: SubscriberRow }) {
  const { name, protocol, userAgent, address, isBehind, rejection, services, host } = subscriber;
  const details = [services.length === 1 ? `part of ${services[0]}` : '', userAgent];
  const label = <bdi>{name || 'unnamed'}</bdi>;
  return (
    <tr>
      <th scope="row">
        {host === '' ? label : <a href={buildHref('hosts', [host])}>{label}</a>}
        <p class="health-note">
          <bdi>{details.filter(Boolean).join(' · ')}</bdi>
        </p>
      </th>
      <td>{PROTOCOL_NAMES[protocol]}</td>
      <td class="wide code">{address}</td>
      {rejection === '' ? (
        <td class={isBehind ? 'bad' : 'faint'}>{isBehind ? 'out of date' : 'current'}</td>
      ) : (
        <td class="bad health-note">
          rejected an update: <bdi>{rejection}</bdi>
        </td>
      )}
    </tr>
  );
}
