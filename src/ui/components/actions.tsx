/** The parts that all drain dialogs share, and the dialog that deregisters an instance. */

import type { DrainPreview, DrainTarget } from '../../common/model/hosts.js';
import type { Override } from '../../common/model/node.js';
import type { InstanceRow, ServicePageView } from '../../common/model/ui-views.js';
import { formatActor } from '../data/actor-name.js';
import { apiPath, sendJson } from '../data/api-client.js';
import { frame } from '../data/view-feed.js';
import { formatMomentToMinute, memberClock } from '../format/time-format.js';
import { formatCommand } from './cli-command.js';
import {
  type ConfirmDialogSpec,
  type DialogInputs,
  replaceConfirmDialog,
  showConfirmDialog,
} from './confirm-dialog.js';
import {
  instanceApiPath,
  liftOverrides,
  RESTART_HINT,
  setOverride,
  toastKey,
} from './override-writes.js';
import type { Toast } from './toasts.js';

const OVERRIDE_DURATIONS = [
  ['1h', '1 hour'],
  ['10m', '10 minutes'],
  ['8h', '8 hours'],
  ['24h', '24 hours'],
  ['', 'Until undrained'],
] as const;

const DURATIONS_MS: Readonly<Record<string, number>> = {
  '10m': 600_000,
  '1h': 3_600_000,
  '8h': 28_800_000,
  '24h': 86_400_000,
};

/**
 * Returns the signed-in user as the actor of a request. Drains, blocks and departures store only
 * the actor that a request declares, which by default is "http".
 */
export function declareActor(): { actor?: string } {
  const identity = frame.peek()?.actor;
  return identity ? { actor: formatActor(identity) } : {};
}

export function formatUntil(choice: string): string {
  const durationMs = DURATIONS_MS[choice];
  if (durationMs === undefined) return '';
  const now = memberClock.peek();
  return ` until ${formatMomentToMinute(now + durationMs, now)}`;
}

type DialogHeading = Pick<ConfirmDialogSpec, 'title' | 'choice' | 'needsReason'>;
/** The rest of a dialog. It may replace the title. */
export type DialogContent = Omit<ConfirmDialogSpec, 'title'> & { readonly title?: string };
type DialogBuilder = (preview: DrainPreview) => DialogContent | Promise<DialogContent>;

/** Opens a dialog at once, and completes it when the cluster has reported the impact. */
async function showImpactDialog(
  verb: 'Drain' | 'Deregister',
  heading: DialogHeading,
  target: Partial<DrainTarget>,
  build: DialogBuilder,
): Promise<void> {
  const pending = { ...heading, body: null, command: () => '', button: 'Checking the impact …' };
  showConfirmDialog(pending);
  try {
    const preview = await (await sendJson('PUT', apiPath(['drain-preview']), target)).json();
    replaceConfirmDialog(pending, { ...heading, ...(await build(preview)) });
  } catch (error) {
    const body = (
      <p class="error" role="alert">
        Cannot {verb.toLowerCase()}: {(error as Error).message}
      </p>
    );
    replaceConfirmDialog(pending, { ...pending, body, button: verb });
  }
}

export function showDrainDialog(
  subject: string,
  target: Partial<DrainTarget>,
  build: DialogBuilder,
): Promise<void> {
  const heading = {
    title: `Drain ${subject}`,
    choice: { label: 'Duration', options: OVERRIDE_DURATIONS },
    needsReason: () => true,
  };
  return showImpactDialog('Drain', heading, target, build);
}

/** Shows why a drain needs confirmation, if it does. */
export function DrainWarnings({ impacts }: Pick<DrainPreview, 'impacts'>) {
  const warnings = impacts.map(({ warning }) => warning).filter((warning) => warning !== '');
  return warnings.length === 0 ? null : <b>Afterwards, {warnings.join('; ')}.</b>;
}

interface PrimaryHandoverProps extends Pick<DrainPreview, 'impacts'> {
  /** The services whose served primary is among the targets. */
  readonly services: readonly string[];
}

/** Says which services fail over. One whose primary has no successor has a warning instead. */
export function PrimaryHandover({ impacts, services }: PrimaryHandoverProps) {
  const names = impacts
    .filter(({ service, warning }) => warning === '' && services.includes(service))
    .map(({ service }) => service);
  if (names.length === 0) return null;
  return (
    <p>
      <b>A standby becomes the primary of {names.join(', ')}.</b> Agents close their TCP connections
      to the former one at once, so its open transactions fail.
    </p>
  );
}

/** Returns the name of the service if its served primary is among `ids`, as a list. */
export function listPrimaryServices(
  { service, primary }: ServicePageView,
  ids: readonly string[],
): string[] {
  return primary?.isServed && ids.includes(primary.current!) ? [service.name] : [];
}

export function toDrainBody({ reason, choice }: DialogInputs, force: boolean): object {
  return { ...declareActor(), reason, force, ...(choice === '' ? {} : { for: choice }) };
}

const REPEAT_HINT =
  'A client that repeats its registration, as Eureka clients do, brings it back unless you block it.';
const RECONNECT_HINT =
  'Its session has timed out, so its server registers again when it reconnects, unless you block it.';

const BLOCK_DURATIONS = [
  ['', 'Do not block'] as const,
  ...OVERRIDE_DURATIONS.filter(([value]) => value !== ''),
];

export function confirmDeregister(view: ServicePageView, row: InstanceRow): void {
  const { name, instances } = view.service;
  const { id, hasTimedOut } = row;
  const heading: DialogHeading = {
    title: `Deregister ${name}/${id}`,
    choice: { label: 'Block for', options: BLOCK_DURATIONS },
    needsReason: ({ choice }) => choice !== '',
  };
  const isLast = instances === 1;
  void showImpactDialog('Deregister', heading, { service: name, ids: [id] }, ({ impacts }) => ({
    body: (
      <>
        <p>
          Callers stop using it, and its server keeps running.{' '}
          {hasTimedOut ? RECONNECT_HINT : `${RESTART_HINT} ${REPEAT_HINT}`} To take it out of
          service for a while, drain it instead.
        </p>
        <p>
          {isLast && <b>It is the last instance of {name}. </b>}
          <DrainWarnings impacts={impacts} />
        </p>
        <PrimaryHandover impacts={impacts} services={listPrimaryServices(view, [id])} />
      </>
    ),
    ...((isLast || impacts[0]!.warning !== '') && { confirmText: name }),
    command: ({ reason, choice }) =>
      formatCommand(['deregister', `${name}/${id}`], { for: choice, reason }),
    button: `Deregister ${id}`,
    isDestructive: true,
    execute: (inputs) => (inputs.choice === '' ? deregister : block)(name, row, inputs),
  }));
}

async function deregister(
  service: string,
  { id, incarnation }: InstanceRow,
  { reason }: DialogInputs,
): Promise<Toast> {
  // The parameter `reason` marks the request as an operator's, so it is sent even if it is empty.
  const query = new URLSearchParams({
    ...declareActor(),
    reason,
    incarnation: String(incarnation),
  });
  await sendJson('DELETE', `${instanceApiPath(service, id)}?${query}`);
  return { text: `${service}/${id} was deregistered.` };
}

async function block(
  service: string,
  row: InstanceRow,
  { reason, choice }: DialogInputs,
): Promise<Toast> {
  const { id } = row;
  const overrideRevision = getOwnOverride(row)?.revision ?? 0;
  const revision = await setOverride(service, id, {
    ...declareActor(),
    action: 'block',
    for: choice,
    reason,
    overrideRevision,
  });
  return {
    text: `${service}/${id} was deregistered and is blocked${formatUntil(choice)}.`,
    dedupeKey: toastKey(service, [id]),
    action: {
      text: 'Unblock',
      onClick: () => void liftOverrides(service, new Map([[id, revision]]), 'block'),
    },
  };
}

/** Returns an instance's override, unless it is the drain of its host. */
export function getOwnOverride({ override }: InstanceRow): Override | undefined {
  return override?.host === undefined ? override : undefined;
}
