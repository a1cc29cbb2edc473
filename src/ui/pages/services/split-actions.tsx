/** The confirmation dialogs for pausing, resuming and rolling back a rollout, and for a weight. */

import { formatVersionTag } from '../../../common/catalog/traffic-split.js';
import type { ReleaseStatus } from '../../../common/model/release.js';
import { isRolloutFinished } from '../../../common/model/rollout.js';
import type { RolloutView, SplitSideView, SplitView } from '../../../common/model/ui-split-view.js';
import type { ServicePageView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { Icon } from '../../components/status-icons.js';
import { updateRelease } from './settings-write.js';

export function Warning({ text }: { readonly text: string | undefined }) {
  if (text === undefined) return null;
  return (
    <p class="error">
      <Icon name="risk" />
      <span>{text}.</span>
    </p>
  );
}

/** A dialog must not act on a split or a rollout that has advanced, ended or been replaced. */
function selectStep({ split: current, rollout }: ReleaseStatus) {
  const split = current ?? rollout?.split;
  return split && [formatVersionTag(split), split.seed, split.weight, rollout?.state];
}

function changeRollout(view: ServicePageView, body: object, reason: string) {
  return updateRelease(view, { select: selectStep, route: 'rollout', body, reason });
}

export function confirmPause(view: ServicePageView, { stored }: RolloutView): void {
  const { name } = view.service;
  showConfirmDialog({
    title: `Pause the rollout of ${name}`,
    body: (
      <p>
        {formatVersionTag(stored.split)} stays at {stored.split.weight} % until the rollout is
        resumed. A failing version is still rolled back.
      </p>
    ),
    command: () => formatCommand(['rollout', 'pause', name]),
    button: 'Pause',
    execute: async ({ reason }) => {
      await changeRollout(view, { pause: {} }, reason);
      return { text: `The rollout of ${name} is paused.`, dedupeKey: name };
    },
  });
}

export function confirmResume(view: ServicePageView, rollout: RolloutView): void {
  const { name } = view.service;
  const { stored } = rollout;
  showConfirmDialog({
    title: `Resume the rollout of ${name}`,
    body: (
      <p>
        {formatVersionTag(stored.split)} has {stored.split.weight} %. The pause counts towards the
        duration of this step, so the rollout may advance at once.
      </p>
    ),
    command: () => formatCommand(['rollout', 'resume', name]),
    button: 'Resume',
    execute: async ({ reason }) => {
      await changeRollout(view, { resume: {} }, reason);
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
  { stored, hasRollbackTarget }: RolloutView,
): void {
  const { name } = view.service;
  const version = formatVersionTag(stored.split);
  const args = ['rollout', 'undo', name, ...(hasRollbackTarget ? [] : ['--force'])];
  const risk = `No instance with ${old.versions} is healthy: start one first. After a forced rollback, ${version} keeps the traffic until the old version is healthy or served as a suspect`;
  showConfirmDialog({
    title: `Roll back ${version} of ${name}`,
    body: (
      <>
        <p>
          {version} becomes idle, and its users return to the old version. Its instances keep
          running.{' '}
          <b>
            The old version has {old.up} of {old.instances} UP.
          </b>
        </p>
        {!hasRollbackTarget && <Warning text={risk} />}
      </>
    ),
    ...(!hasRollbackTarget && { confirmText: name }),
    command: ({ reason }) => formatCommand(args, { reason }),
    button: hasRollbackTarget ? 'Roll back' : 'Force the rollback',
    isDestructive: true,
    execute: async ({ reason }) => {
      await changeRollout(view, { undo: {}, force: !hasRollbackTarget }, reason);
      const isPending = hasRollbackTarget && stored.split.weight === 100;
      const result = isPending
        ? 'is rolled back as soon as the old version has sent a heartbeat'
        : 'was rolled back';
      return { text: `${version} of ${name} ${result}.`, dedupeKey: name };
    },
  });
}

export function confirmWeight(view: ServicePageView, splitView: SplitView, weight: number): void {
  const { name } = view.service;
  const { split, rollout } = splitView;
  const version = formatVersionTag(split);
  const gainingSide = weight > split.weight ? 'new' : 'old';
  const needsConfirmation = splitView[gainingSide].suspectRisk !== undefined;
  const args = ['split', name, version, ...(needsConfirmation ? ['--force'] : [])];
  showConfirmDialog({
    title: `Send ${weight} % of the users of ${name} to ${version}`,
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
      const body = { version, weight, force: needsConfirmation };
      await updateRelease(view, { select: selectStep, route: 'split', body, reason });
      return { text: `${version} of ${name} has a weight of ${weight} %.`, dedupeKey: name };
    },
  });
}
