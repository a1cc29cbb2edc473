/** The confirmation dialogs for pausing, resuming and rolling back a rollout, and for a weight. */

import {
  isRolloutFinished,
  MANUAL_ROLLBACK_REASON,
  parseRollout,
  undo,
  withRollout,
  withState,
} from '../../../common/catalog/rollout.js';
import { formatVersionTag, parseSplit } from '../../../common/catalog/traffic-split.js';
import { withSplit } from '../../../common/catalog/version-policy.js';
import type { ServiceSettings } from '../../../common/model/settings.js';
import type { RolloutView, SplitSideView, SplitView } from '../../../common/model/ui-split-view.js';
import type { ServicePageView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { Icon } from '../../components/status-icons.js';
import { memberClock } from '../../format/time-format.js';
import { createChangedError, updateSettings } from './settings-write.js';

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
function selectStep(settings: ServiceSettings) {
  const rollout = parseRollout(settings);
  const split = parseSplit(settings) ?? rollout?.split;
  return split && [formatVersionTag(split), split.seed, split.weight, rollout?.state];
}

function setState(view: ServicePageView, state: 'running' | 'paused', reason: string) {
  const change = (settings: ServiceSettings) =>
    withRollout(settings, withState(parseRollout(settings)!, state));
  return updateSettings(view, { select: selectStep, change, reason });
}

/** Follows the page while a dialog is open, because instances may start or stop meanwhile. */
export interface LatestSplitView {
  readonly current: SplitView;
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
      await setState(view, 'paused', reason || 'rollout paused');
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
      await setState(view, 'running', reason || 'rollout resumed');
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
  latest: LatestSplitView,
  { stored, hasRollbackTarget }: RolloutView,
): void {
  const { name } = view.service;
  const { old } = latest.current;
  const version = formatVersionTag(stored.split);
  const args = ['rollout', 'undo', name, ...(hasRollbackTarget ? [] : ['--force'])];
  const risk = `No instance with ${old.versions} is healthy: start one first. After a forced rollback, ${version} keeps the traffic until the old version is healthy or served as a suspect`;
  showConfirmDialog({
    title: `Roll back ${version} of ${name} in ${view.frame.cluster}?`,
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
      if (hasRollbackTarget && latest.current.rollout?.hasRollbackTarget === false)
        throw createChangedError('The health of the old version');
      const now = Math.round(memberClock.peek());
      const outcome = {
        reason: reason || MANUAL_ROLLBACK_REASON,
        now,
        isForced: !hasRollbackTarget,
        oldValues: latest.current.rollout?.rollbackValues ?? stored.split.oldValues,
      };
      const change = (settings: ServiceSettings) =>
        undo(settings, parseRollout(settings)!, outcome);
      await updateSettings(view, { select: selectStep, change, reason: outcome.reason });
      const isPending = hasRollbackTarget && stored.split.weight === 100;
      const result = isPending
        ? 'is rolled back as soon as the old version has sent a heartbeat'
        : 'was rolled back';
      return { text: `${version} of ${name} ${result}.`, dedupeKey: name };
    },
  });
}

export function confirmWeight(
  view: ServicePageView,
  latest: LatestSplitView,
  weight: number,
): void {
  const splitView = latest.current;
  const { name } = view.service;
  const { split, rollout } = splitView;
  const version = formatVersionTag(split);
  const gainingSide = weight > split.weight ? 'new' : 'old';
  const needsConfirmation = splitView[gainingSide].suspectRisk !== undefined;
  const args = ['split', name, version, ...(needsConfirmation ? ['--force'] : [])];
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
      const oldValues = latest.current.nextOldValues;
      const change = (settings: ServiceSettings) =>
        withSplit(settings, { ...parseSplit(settings)!, weight, oldValues });
      await updateSettings(view, { select: selectStep, change, reason });
      return { text: `${version} of ${name} has a weight of ${weight} %.`, dedupeKey: name };
    },
  });
}
