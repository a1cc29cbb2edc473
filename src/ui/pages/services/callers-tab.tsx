/** The Callers tab of a service: the clients that watch it, and the services that it calls. */
import type { CallerProtocol } from '../../../model/subscribers.js';
import type { CallerRow, ServicePageView } from '../../../model/ui-views.js';
import { Icon } from '../../components/status-icons.js';
import { buildHref } from '../../router.js';
import './callers-tab.css';

const PROTOCOL_NAMES: Readonly<Record<CallerProtocol, string>> = {
  sdk: 'SDK',
  grpc: 'gRPC',
  sse: 'SSE',
  xds: 'xDS',
  zookeeper: 'ZooKeeper',
};

export function CallersTab({ view }: { readonly view: ServicePageView }) {
  const { unreachableMembers, service, callers, accessNotice } = view;
  if (accessNotice !== '') return null;
  return (
    <>
      {unreachableMembers.length > 0 && (
        <p class="error">
          <Icon name="risk" />
          {unreachableMembers.join(', ')} did not respond: there may be more callers.
        </p>
      )}
      <Dependencies view={view} />
      {callers.length === 0 ? (
        <p class="empty">
          <b>No client is watching {service.name}.</b> Clients that poll or use DNS are not listed
          here.
        </p>
      ) : (
        <table class="callers">
          <thead>
            <tr>
              <th>Caller</th>
              <th>Protocol</th>
              <th class="wide">Address</th>
              <th>Instance list</th>
            </tr>
          </thead>
          <tbody>
            {callers.map((caller, i) => (
              <CallerTableRow key={i} caller={caller} />
            ))}
          </tbody>
        </table>
      )}
      {view.hasMoreCallers && (
        <p class="pages">Only {callers.length} callers are shown, those that are behind first.</p>
      )}
    </>
  );
}

function Dependencies({ view }: { readonly view: ServicePageView }) {
  const { dependencies, callers, service } = view;
  if (dependencies === undefined) return null;
  const callingServices = [...new Set(callers.flatMap(({ services }) => services))].sort();
  return (
    <section class="card dependencies">
      <div>
        <h2>Services that call {service.name}</h2>
        <ServiceLinks names={callingServices} />
        {view.hasMoreCallers && <p class="faint">This list may be incomplete.</p>}
      </div>
      <div>
        <h2>Services that {service.name} calls</h2>
        <ServiceLinks names={dependencies.services} />
        {dependencies.isTruncated && <p class="faint">This list may be incomplete.</p>}
      </div>
      <p class="faint">
        A caller is part of a service if a client with its label registered an instance of it, or if
        its label is the name of the service.
      </p>
    </section>
  );
}

function ServiceLinks({ names }: { readonly names: readonly string[] }) {
  if (names.length === 0) return <p class="faint">None known</p>;
  return (
    <ul>
      {names.map((name) => (
        <li key={name}>
          <a href={buildHref('services', [name], { tab: 'callers' })}>
            <bdi>{name}</bdi>
          </a>
        </li>
      ))}
    </ul>
  );
}

function CallerTableRow({ caller }: { readonly caller: CallerRow }) {
  const { name, protocol, userAgent, address, isBehind, rejection, services, host } = caller;
  const details = [services.length > 0 ? `part of ${services.join(', ')}` : '', userAgent];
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
