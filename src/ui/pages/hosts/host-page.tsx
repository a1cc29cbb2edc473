/** The page of one host: its agent, its instances and their checks. */

import {
  describeAgentProblems,
  describeDrainScope,
  describeSharedName,
} from '../../../common/format/hosts.js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import type { HostInstanceRow, HostRow, HostView } from '../../../common/model/ui-views.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { InstanceState, OverrideNote } from '../../components/instance-state.js';
import { Pager } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { useView, viewError } from '../../data/view-feed.js';
import { buildHref, currentRoute } from '../../router.js';
import { Loading } from '../overview-page.js';
import { confirmHostDrain, confirmHostRemoval, confirmHostUndrain } from './host-actions.js';
import { AgentStatus, formatHostState, HostIcon } from './host-display.js';

export function HostPage({ name }: { readonly name: string }) {
  const { view } = useView('host', { name, from: currentRoute.value.query.from }, name);
  if (viewError.value?.code === 'NO_NODE') return <UnknownHost name={name} />;
  if (view === undefined) return <Loading />;
  const { host, instances, frame } = view;
  return (
    <>
      <p class="crumbs">
        <a href={buildHref('hosts')}>Hosts</a>
      </p>
      <div class="head service host-head">
        <h1>
          <HostIcon host={host} />
          <bdi>{name}</bdi>
        </h1>
        <p>{formatHostState(host)}</p>
        {frame.may.operate && <HostButtons view={view} />}
      </div>
      <HostStatus host={host} />
      {instances.length > 0 && (
        <table class="host-instances">
          <thead>
            <tr>
              <th>State</th>
              <th>Instance</th>
              <th class="wide">Address</th>
              <th class="wide">Checks</th>
            </tr>
          </thead>
          <tbody>
            {instances.map((row) => (
              <HostInstance key={`${row.service}/${row.id}`} row={row} />
            ))}
          </tbody>
        </table>
      )}
      <Pager position={view} />
    </>
  );
}

/** The banner above says that the host is unknown. */
function UnknownHost({ name }: { readonly name: string }) {
  return (
    <>
      <h1>
        <bdi>{name}</bdi>
      </h1>
      <p>
        <a href={buildHref('find', [], { text: name })}>Search its departures and events</a>
      </p>
    </>
  );
}

function HostStatus({ host }: { readonly host: HostRow }) {
  const { drain } = host;
  const warnings = [
    drain && describeDrainScope(drain),
    describeSharedName(host),
    ...describeAgentProblems(host),
  ];
  return (
    <>
      <p class="faint">
        Agent: <AgentStatus host={host} />
      </p>
      {drain && <OverrideNote override={{ ...drain, action: 'drain' }} />}
      {warnings.map((warning) => warning && <p key={warning}>{warning}</p>)}
    </>
  );
}

function HostButtons({ view }: { readonly view: HostView }) {
  const { host } = view;
  const { agents, drain } = host;
  return (
    <div class="right buttons">
      {agents.length > 0 && !agents.some(({ isUp }) => isUp) && (
        <ActionButton onClick={() => confirmHostRemoval(host)}>Remove host</ActionButton>
      )}
      {drain === undefined ? (
        <ActionButton onClick={() => confirmHostDrain(view)}>Drain host</ActionButton>
      ) : (
        <ActionButton onClick={() => confirmHostUndrain(host)}>Undrain host</ActionButton>
      )}
    </div>
  );
}

function HostInstance({ row }: { readonly row: HostInstanceRow }) {
  const { service, id, state, address, port, override, maintenance, checks } = row;
  return (
    <tr>
      <td>
        <InstanceState state={state} />
      </td>
      <th scope="row">
        <a href={buildHref('services', [service], { open: id, find: id })}>
          <bdi>{`${service}/${id}`}</bdi>
        </a>
        {override && <OverrideNote override={override} />}
        <p class="health-note">
          <bdi>{maintenance}</bdi>
        </p>
        <div class="narrow-only">{checks.length > 0 && <Checks checks={checks} />}</div>
      </th>
      <td class="wide code">{formatHostPort(address, port)}</td>
      <td class="wide">
        {checks.length > 0 ? <Checks checks={checks} /> : <span class="faint">none</span>}
      </td>
    </tr>
  );
}

const CHECK_ICONS = { passing: 'healthy', warning: 'risk', critical: 'broken' } as const;

function Checks({ checks }: Pick<HostInstanceRow, 'checks'>) {
  return (
    <ul class="checks">
      {checks.map(({ id, status, output }) => (
        <li key={id}>
          <Icon name={CHECK_ICONS[status]} />
          <bdi>{id}</bdi> {status}
          <p class="health-note">
            <bdi>{output}</bdi>
          </p>
        </li>
      ))}
    </ul>
  );
}
