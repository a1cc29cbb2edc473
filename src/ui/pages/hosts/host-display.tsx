/** Displays the state of a host and of its agent. */
import type { HostState } from '../../../common/model/hosts.js';
import type { HostRow } from '../../../common/model/ui-views.js';
import { Icon, type IconName } from '../../components/status-icons.js';
import { Age } from '../../components/time-display.js';
import { formatInteger } from '../../format/number-format.js';
import './hosts.css';

const ICON_BY_STATE: Readonly<Record<HostState, IconName>> = {
  UP: 'healthy',
  DRAINING: 'draining',
  DEGRADED: 'risk',
  DOWN: 'broken',
};

export function getHostIcon({ state, instances }: HostRow): IconName {
  const icon = ICON_BY_STATE[state];
  return icon === 'healthy' && instances === 0 ? 'note' : icon;
}

export function HostIcon({ host }: { readonly host: HostRow }) {
  return <Icon name={getHostIcon(host)} />;
}

/** Formats a host's instance counts, such as "2 of 3 UP". */
export function formatHostState({ state, up, instances, drain }: HostRow): string {
  if (instances === 0) return state === 'DRAINING' ? 'drained, no instances' : 'no instances';
  if (state === 'DRAINING') return `${formatInteger(instances)} DRAINING`;
  // A drain need not cover every service of its host.
  return `${drain ? 'drained, ' : ''}${formatInteger(up)} of ${formatInteger(instances)} UP`;
}

export function AgentStatus({ host: { agents } }: { readonly host: HostRow }) {
  if (agents.length === 0) return <>none</>;
  return (
    <>
      {agents.map(({ address, isUp, since }, i) => (
        <span key={`${address} ${since}`}>
          {i > 0 && '; '}
          {!isUp && <Icon name="risk" />}
          {isUp ? 'up' : 'down'} for <Age of={since} /> at {address}
        </span>
      ))}
    </>
  );
}
