/** Displays the state and the override of an instance, for the pages of services and hosts. */
import type { DisplayState } from '../../common/model/instance.js';
import type { Override } from '../../common/model/node.js';
import { formatActor } from '../data/actor-name.js';
import { buildHref } from '../router.js';
import { Icon, type IconName } from './status-icons.js';
import { Moment } from './time-display.js';

export const ICON_BY_STATE: Readonly<Record<DisplayState, IconName>> = {
  UP: 'up',
  STARTING: 'starting',
  DRAINING: 'draining',
  DOWN: 'down',
  SUSPECT: 'suspect',
};

export function InstanceState({ state }: { readonly state: DisplayState }) {
  return (
    <>
      <Icon name={ICON_BY_STATE[state]} />
      {state}
    </>
  );
}

/** Shows who set an instance's override, why, and until when. */
export function OverrideNote({ override }: { readonly override: Override }) {
  const { action, actor, reason, until, host } = override;
  return (
    <p class="override-note">
      {host !== undefined && (
        <>
          host <a href={buildHref('hosts', [host])}>{host}</a>{' '}
        </>
      )}
      {action === 'drain' ? 'drained' : 'blocked'} by {formatActor(actor)}
      {reason && <>: “{reason}”</>}
      {until > 0 && (
        <>
          , until <Moment at={until} key={until} />
        </>
      )}
    </p>
  );
}
