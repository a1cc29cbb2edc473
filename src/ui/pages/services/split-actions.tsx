/** The confirmation dialogs for pausing, resuming and rolling back a rollout, and for a weight. */

import {
  isRolloutFinished,
  MANUAL_ROLLBACK_REASON,
  rollBack,
  withRollout,
  withState,
} from '../../../catalog/rollout.js';
import { formatVersionTag } from '../../../catalog/traffic-split.js';
import { withSplit } from '../../../catalog/version-policy.js';
import type { RolloutView, SplitSideView, SplitView } from '../../../model/ui-split-view.js';
import type { ServicePageView } from '../../../model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { Icon } from '../../components/status-icons.js';
import { memberClock } from '../../format/time-format.js';
import { writeSettings } from './settings-write.js';

export function Warning({ text }: { readonly text: string | undefined }) {
  if (text === undefined) return null;
  return (
    <p class="error">
      <Icon name="risk" />
      <span>{text}.</span>
    </p>
  );
}

export function confirmPause(view: ServicePageView, { stored }: RolloutView): void {
  const { name } = view.service;
  showConfirmDialog({
    title: `Pause the rollout of ${name} in ${view.frame.cluster}?`,
    body: (
      <p>
        {formatVersionTag(stored.split)} stays at {stored.split.weight} % until the rollout is
        resumed. A failing version is still rolled back.
      </p>
    ),
    command: () => formatCommand(['rollout', 'pause', name]),
    button: 'Pause',
    execute: async ({ reason }) => {
      const settings = withRollout(view.settings, withState(stored, 'paused'));
      await writeSettings(view, settings, reason || 'rollout paused');
      return { text: `The rollout of ${name} is paused.`, dedupeKey: name };
    },
  });
}

export function confirmResume(view: ServicePageView, rollout: RolloutView): void {
  const { name } = view.service;
  const { stored } = rollout;
  showConfirmDialog({
    title: `Resume the rollout of ${name} in ${view.frame.cluster}?`,
    body: (
      <p>
        {formatVersionTag(stored.split)} continues from {stored.split.weight} %.
      </p>
    ),
    command: () => formatCommand(['rollout', 'resume', name]),
    button: 'Resume',
    execute: async ({ reason }) => {
      const settings = withRollout(view.settings, withState(stored, 'running'));
      await writeSettings(view, settings, reason || 'rollout resumed');
      return { text: `The rollout of ${name} is no longer paused.`, dedupeKey: name };
    },
  });
}

/** Returns a warning if the side that is about to receive more traffic cannot serve it. */
function describeRisk({ suspectRisk, up }: SplitSideView, label: string): string | undefined {
  if (suspectRisk !== undefined || up > 0) return suspectRisk;
  return `No instance of the ${label} version is UP: it receives no traffic until one is`;
}

export function confirmRollBack(
  view: ServicePageView,
  { old }: SplitView,
  rollout: RolloutView,
): void {
  const { name } = view.service;
  const version = formatVersionTag(rollout.stored.split);
  showConfirmDialog({
    title: `Roll back ${version} of ${name} in ${view.frame.cluster}?`,
    body: (
      <>
        <p>
          {version} goes from {rollout.stored.split.weight} % of the users to 0 %, and the rollout
          ends. Its instances keep running.{' '}
          <b>
            The old version has {old.up} of {old.instances} UP.
          </b>
        </p>
        <Warning text={describeRisk(old, 'old')} />
      </>
    ),
    command: ({ reason }) => formatCommand(['rollout', 'undo', name], { reason }),
    button: 'Roll back',
    isDestructive: true,
    execute: async ({ reason }) => {
      const now = Math.round(memberClock.peek());
      const outcome = { reason: reason || MANUAL_ROLLBACK_REASON, now };
      await writeSettings(view, rollBack(view.settings, rollout.stored, outcome), outcome.reason);
      return { text: `${version} of ${name} was rolled back.`, dedupeKey: name };
    },
  });
}

export function confirmWeight(view: ServicePageView, splitView: SplitView, weight: number): void {
  const { name } = view.service;
  const { split, rollout } = splitView;
  const version = formatVersionTag(split);
  const gainingSide = weight > split.weight ? 'new' : 'old';
  const needsConfirmation = splitView[gainingSide].suspectRisk !== undefined;
  const args = ['split', name, version, ...(needsConfirmation ? ['--yes'] : [])];
  showConfirmDialog({
    title: `Send ${weight} % of the users of ${name} to ${version} in ${view.frame.cluster}?`,
    body: (
      <>
        <p>
          It has {split.weight} % now. Callers follow within a second.{' '}
          {rollout && !isRolloutFinished(rollout.stored) && (
            <b>This ends the rollout: a failing version will not be rolled back.</b>
          )}
        </p>
        <Warning text={describeRisk(splitView[gainingSide], gainingSide)} />
      </>
    ),
    ...(needsConfirmation && { confirmText: name, isDestructive: true }),
    command: ({ reason }) => formatCommand(args, { weight: String(weight), reason }),
    button: `Set to ${weight} %`,
    execute: async ({ reason }) => {
      await writeSettings(view, withSplit(view.settings, { ...split, weight }), reason);
      return { text: `${version} of ${name} has a weight of ${weight} %.`, dedupeKey: name };
    },
  });
}
