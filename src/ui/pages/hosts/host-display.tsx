/** Displays the state of a host and of its agent. */
import type { HostState } from '../../../model/hosts.js';
import type { HostRow } from '../../../model/ui-views.js';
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

export function HostIcon({ host }: { readonly host: HostRow }) {
  return <Icon name={host.instances === 0 ? 'note' : ICON_BY_STATE[host.state]} />;
}

/** Formats a host's instance counts, such as "2 of 3 UP". */
export function formatHostState({ state, up, instances }: HostRow): string {
  if (instances === 0) return 'no instances';
  if (state === 'DRAINING') return `${formatInteger(instances)} DRAINING`;
  return `${formatInteger(up)} of ${formatInteger(instances)} UP`;
}

export function AgentStatus({ host: { agent } }: { readonly host: HostRow }) {
  if (agent === undefined) return <>none</>;
  if (agent.isDetached) {
    return (
      <>
        <Icon name="risk" /> disconnected
      </>
    );
  }
  return (
    <>
      connected to {agent.member}, registered <Age of={agent.since} key={agent.since} /> ago
    </>
  );
}
