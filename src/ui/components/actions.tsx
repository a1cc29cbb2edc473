/** The web UI's actions on instances, each with its confirmation dialog and undo. */

import type { DrainImpact, DrainPreview, DrainTarget } from '../../common/model/hosts.js';
import type { Override } from '../../common/model/node.js';
import type { InstanceRow, ServicePageView } from '../../common/model/ui-views.js';
import { formatActor } from '../data/actor-name.js';
import { ApiError, apiPath, sendJson } from '../data/api-client.js';
import { frame } from '../data/view-feed.js';
import { formatCount, formatInteger } from '../format/number-format.js';
import { formatMomentToMinute, memberClock } from '../format/time-format.js';
import { withQuery } from '../router.js';
import { formatCommand } from './cli-command.js';
import {
  type ConfirmDialogSpec,
  type DialogInputs,
  replaceConfirmDialog,
  showConfirmDialog,
} from './confirm-dialog.js';
import { NameList } from './name-list.js';
import type { Toast } from './toasts.js';
import { showToast } from './toasts.js';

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

const instanceApiPath = (service: string, id: string, ...subPath: string[]) =>
  apiPath(['services', service, 'instances', id, ...subPath]);

export function formatUntil(choice: string): string {
  const durationMs = DURATIONS_MS[choice];
  if (durationMs === undefined) return '';
  const now = memberClock.peek();
  return ` until ${formatMomentToMinute(now + durationMs, now)}`;
}

type DialogHeading = Pick<ConfirmDialogSpec, 'title' | 'choice' | 'needsReason'>;
type DialogBuilder = (preview: DrainPreview) => Omit<ConfirmDialogSpec, 'title'>;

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
    replaceConfirmDialog(pending, { ...heading, ...build(preview) });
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
function listPrimaryServices(
  { service, primary }: ServicePageView,
  ids: readonly string[],
): string[] {
  return primary?.isServed && ids.includes(primary.current!) ? [service.name] : [];
}

export function toDrainBody({ reason, choice }: DialogInputs, force: boolean): object {
  return { ...declareActor(), reason, force, ...(choice === '' ? {} : { for: choice }) };
}

const formatSubject = (service: string, ids: readonly string[]) =>
  ids.length === 1
    ? `${service}/${ids[0]}`
    : `${formatCount(ids.length, 'instance')} of ${service}`;

/**
 * Opens the confirmation dialog for a drain of instances that have no override of their own. It
 * warns beforehand if the drain needs force.
 */
export function confirmDrain(
  view: ServicePageView,
  ids: readonly string[],
  onDrained?: () => void,
): void {
  const service = view.service.name;
  void showDrainDialog(formatSubject(service, ids), { service, ids }, ({ impacts }) =>
    buildDrainDialog(impacts[0]!, ids, listPrimaryServices(view, ids), onDrained),
  );
}

function buildDrainDialog(
  impact: DrainImpact,
  ids: readonly string[],
  primaryServices: readonly string[],
  onDrained?: () => void,
): Omit<ConfirmDialogSpec, 'title'> {
  const { service, remaining: remainingUp } = impact;
  const drained = new Map<string, number>();
  const [firstId = ''] = ids;
  const names = ids.map((id) => `${service}/${id}`);
  const force = impact.warning !== '';
  return {
    body: force ? (
      <p>
        <DrainWarnings impacts={[impact]} />
      </p>
    ) : (
      <>
        <p>
          Callers stop sending {ids.length === 1 ? 'it' : 'them'} new requests within a second.{' '}
          {ids.length === 1 ? 'It keeps' : 'They keep'} running.{' '}
          <b>
            {formatCount(remainingUp, 'instance')} of {service}{' '}
            {remainingUp === 1 ? 'stays' : 'stay'} UP.
          </b>
        </p>
        {ids.length > 1 && <NameList names={ids} />}
        <PrimaryHandover impacts={[impact]} services={primaryServices} />
      </>
    ),
    ...(force && { confirmText: service, isDestructive: true }),
    command: ({ reason, choice }) =>
      formatCommand(['drain', ...names, ...(force ? ['--force'] : [])], {
        for: choice,
        reason: reason || 'REASON',
      }),
    button: force
      ? 'Drain anyway'
      : `Drain ${ids.length === 1 ? firstId : formatInteger(ids.length)}`,
    execute: async (inputs) => {
      await drain(service, ids, toDrainBody(inputs, force), drained);
      onDrained?.();
      const verb = ids.length === 1 ? 'is' : 'are';
      return {
        text: `${formatSubject(service, ids)} ${verb} drained${formatUntil(inputs.choice)}.`,
        dedupeKey: toastKey(service, ids),
        action: { text: 'Undo', onClick: () => void liftOverrides(service, drained, 'drain') },
      };
    },
  };
}

const toastKey = (service: string, ids: readonly string[]) => `${service}/${ids.join(' ')}`;

/** Sets an override, and returns its revision. */
async function setOverride(service: string, id: string, body: object): Promise<number> {
  const response = await sendJson('PUT', instanceApiPath(service, id, 'override'), body);
  return (await response.json()).revision;
}

/** A browser opens six connections to a member, and the view's stream needs one. */
const CONCURRENT_WRITES_MAX = 4;

/** Calls `write` for each ID, several at a time. Stops at the first error, and returns it. */
async function writeEach(
  ids: readonly string[],
  write: (id: string) => Promise<unknown>,
): Promise<ApiError | undefined> {
  const pendingIds = ids.values();
  let firstError: ApiError | undefined;
  const work = async () => {
    for (const id of pendingIds) {
      await write(id).catch((error: ApiError) => {
        firstError ??= error;
      });
      if (firstError !== undefined) return;
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_WRITES_MAX }, work));
  return firstError;
}

/**
 * Drains instances, and records the revision of each drain in `drained`, so that a second attempt
 * continues after an error. It never replaces a drain that the user has not seen.
 */
async function drain(
  service: string,
  ids: readonly string[],
  options: object,
  drained: Map<string, number>,
): Promise<void> {
  const body = { ...options, action: 'drain', overrideRevision: 0 };
  const error = await writeEach(
    ids.filter((id) => !drained.has(id)),
    async (id) => drained.set(id, await setOverride(service, id, body)),
  );
  if (error === undefined) return;
  if (drained.size === 0) throw error;
  const progress = `Only ${drained.size} of ${ids.length} instances were drained`;
  throw new ApiError(error.code, `${progress}: ${error.message}`, true);
}

/**
 * Lifts the overrides that have these revisions, by instance ID. One that has been replaced stays.
 * It needs no confirmation, because it only undoes an earlier action.
 */
export async function liftOverrides(
  service: string,
  revisions: ReadonlyMap<string, number>,
  action: Override['action'],
): Promise<void> {
  const ids = [...revisions.keys()];
  let conflict: ApiError | undefined;
  let liftedCount = 0;
  const failure = await writeEach(ids, async (id) => {
    const query = { overrideRevision: String(revisions.get(id)) };
    try {
      await sendJson('DELETE', withQuery(instanceApiPath(service, id, 'override'), query));
      liftedCount++;
    } catch (error) {
      if ((error as ApiError).code !== 'BAD_VERSION') throw error;
      conflict = error as ApiError;
    }
  });
  const dedupeKey = toastKey(service, ids);
  const error = failure ?? conflict;
  if (error === undefined) {
    // A drained instance may still be drained with its host, so the text promises no traffic.
    const note = action === 'block' ? ` ${RESTART_HINT}` : '';
    showToast({
      text: `The ${action} of ${formatSubject(service, ids)} is lifted.${note}`,
      dedupeKey,
    });
    return;
  }
  const progress =
    ids.length === 1
      ? `Lifting the ${action} failed`
      : `Only ${liftedCount} of ${ids.length} ${action}s were lifted`;
  showToast({ text: `${progress}: ${error.message}`, isError: true, dedupeKey });
}

const RESTART_HINT =
  'An instance of the SDK or of “rollcall register” does not return until its process restarts.';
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
