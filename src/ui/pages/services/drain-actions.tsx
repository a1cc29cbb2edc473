/**
 * The dialogs that drain and undrain instances of a service. Each reads its targets when it opens,
 * because a selection may be older than the changes of other operators.
 */

import { type Signal, signal } from '@preact/signals';
import type { DrainImpact } from '../../../common/model/hosts.js';
import type { OverrideRow, ServicePageView } from '../../../common/model/ui-views.js';
import {
  type DialogContent,
  DrainWarnings,
  declareActor,
  formatUntil,
  listPrimaryServices,
  PrimaryHandover,
  showDrainDialog,
  toDrainBody,
} from '../../components/actions.js';
import { formatCommand } from '../../components/cli-command.js';
import {
  type ConfirmDialogSpec,
  type DialogInputs,
  showConfirmDialog,
} from '../../components/confirm-dialog.js';
import { NameList } from '../../components/name-list.js';
import {
  describeShortfall,
  formatSubject,
  liftEach,
  liftOverrides,
  setOverride,
  toastKey,
  writeEach,
} from '../../components/override-writes.js';
import { showToast, type Toast } from '../../components/toasts.js';
import { formatActor } from '../../data/actor-name.js';
import { ApiError } from '../../data/api-client.js';
import { fetchCurrentView } from '../../data/current-view.js';
import { formatCount, formatInteger } from '../../format/number-format.js';

/** The targets of an action, by their current state. An absent one can also have a drain. */
interface Targets {
  readonly drainable: readonly string[];
  readonly absent: readonly string[];
  readonly drains: readonly OverrideRow[];
}

async function fetchTargets(name: string, ids: readonly string[]): Promise<Targets> {
  const view = await fetchCurrentView<ServicePageView>('service', { name, names: 'true' });
  const registeredIds = new Set(view.names!.map(({ id }) => id));
  const drainsById = new Map(view.drains!.map((drain) => [drain.id, drain]));
  return {
    drainable: ids.filter((id) => registeredIds.has(id) && !drainsById.has(id)),
    absent: ids.filter((id) => !registeredIds.has(id)),
    drains: ids.flatMap((id) => drainsById.get(id) ?? []),
  };
}

/** Groups drains by their actor and reason, the largest group first. */
function groupByAuthor(drains: readonly OverrideRow[]): [author: string, drains: OverrideRow[]][] {
  const describe = ({ override: { actor, reason } }: OverrideRow) =>
    `by ${formatActor(actor) || 'an unknown user'}${reason && `: “${reason}”`}`;
  return [...Map.groupBy(drains, describe)].sort(([, a], [, b]) => b.length - a.length);
}

/** The number of finished writes and of all, once an action has begun. */
type Progress = Signal<readonly [count: number, total: number] | undefined>;

function ProgressBar({ progress }: { readonly progress: Progress }) {
  const [count = 0, total = 0] = progress.value ?? [];
  if (total < 2) return null;
  return (
    <p>
      <progress aria-label="Progress" value={count} max={total} /> {formatInteger(count)} of{' '}
      {formatInteger(total)}
    </p>
  );
}

/** Opens the dialog for a drain of instances. It warns beforehand if the drain needs force. */
export function confirmDrain(
  view: ServicePageView,
  ids: readonly string[],
  onDrained?: () => void,
): void {
  const service = view.service.name;
  void showDrainDialog(formatSubject(service, ids), { service, ids }, async ({ impacts }) =>
    buildDrainDialog(view, impacts[0]!, await fetchTargets(service, ids), onDrained),
  );
}

function buildDrainDialog(
  view: ServicePageView,
  impact: DrainImpact,
  targets: Targets,
  onDrained?: () => void,
): DialogContent {
  const { service } = impact;
  const ids = targets.drainable;
  const skipped = <SkippedTargets targets={targets} />;
  if (ids.length === 0) return { body: skipped, command: () => '', button: 'Nothing to drain' };
  const names = ids.map((id) => `${service}/${id}`);
  const force = impact.warning !== '';
  const progress: Progress = signal(undefined);
  const isOne = ids.length === 1;
  return {
    ...(force && { confirmText: service, isDestructive: true }),
    title: `Drain ${formatSubject(service, ids)}`,
    body: (
      <>
        {skipped}
        {force ? (
          <p>
            <DrainWarnings impacts={[impact]} />
          </p>
        ) : (
          <p>
            Callers stop sending {isOne ? 'it' : 'them'} new requests within a second.{' '}
            {isOne ? 'It keeps' : 'They keep'} running. <b>{describeRemaining(impact)}</b>
          </p>
        )}
        {!isOne && <NameList names={ids} />}
        <PrimaryHandover impacts={[impact]} services={listPrimaryServices(view, ids)} />
        <ProgressBar progress={progress} />
      </>
    ),
    command: ({ reason, choice }) =>
      formatCommand(['drain', ...names, ...(force ? ['--force'] : [])], {
        for: choice,
        reason: reason || 'REASON',
      }),
    button: force ? 'Drain anyway' : `Drain ${isOne ? ids[0] : formatInteger(ids.length)}`,
    execute: async (inputs) => {
      const toast = await drain(service, ids, { inputs, force, progress });
      onDrained?.();
      return toast;
    },
  };
}

function describeRemaining({ service, remaining, withoutTraffic }: DrainImpact): string {
  const describe = (count: number, singular: string, plural: string) =>
    `${formatCount(count, 'instance')} of ${service} ${count === 1 ? singular : plural}`;
  if (withoutTraffic === 0) return `${describe(remaining, 'stays', 'stay')} UP.`;
  const serving = remaining - withoutTraffic;
  if (serving === 0) return `${describe(remaining, 'stays', 'stay')} UP, but without traffic.`;
  const others = `${formatInteger(withoutTraffic)} more ${withoutTraffic === 1 ? 'is' : 'are'}`;
  return `${describe(serving, 'takes', 'take')} all traffic. ${others} UP without traffic.`;
}

function SkippedTargets({ targets: { absent, drains } }: { readonly targets: Targets }) {
  const groups = groupByAuthor(drains.filter(({ id }) => !absent.includes(id))).map(
    ([author, rows]) => [`Already drained ${author}`, rows.map(({ id }) => id)] as const,
  );
  return (
    <>
      {[...groups, ['No longer registered', absent] as const].map(
        ([state, ids]) =>
          ids.length > 0 && (
            <div key={state} class="skipped">
              <p>
                <b>{state}</b>, and left out:
              </p>
              <NameList names={ids} />
            </div>
          ),
      )}
    </>
  );
}

interface DrainRun {
  readonly inputs: DialogInputs;
  readonly force: boolean;
  readonly progress: Progress;
}

/** Throws if it drains nothing. Otherwise the toast can undo it, even if it is incomplete. */
async function drain(
  service: string,
  ids: readonly string[],
  { inputs, force, progress }: DrainRun,
): Promise<Toast> {
  // The API also drains an ID that is not registered, and its next instance would get no traffic.
  const { absent } = await fetchTargets(service, ids);
  const body = { ...toDrainBody(inputs, force), action: 'drain', overrideRevision: 0 };
  const drained = new Map<string, number>();
  const write = async (id: string) => {
    if (absent.includes(id))
      throw new ApiError('BAD_VERSION', `${service}/${id} is no longer registered`, false);
    drained.set(id, await setOverride(service, id, body));
  };
  const error = await writeEach(ids, write, (count) => {
    progress.value = [count, ids.length];
  });
  progress.value = undefined;
  if (error !== undefined && drained.size === 0) throw error;
  const verb = ids.length === 1 ? 'is' : 'are';
  return {
    text: error
      ? describeShortfall(`Only ${drained.size} of ${ids.length} instances were drained`, error)
      : `${formatSubject(service, ids)} ${verb} drained${formatUntil(inputs.choice)}.`,
    isError: error !== undefined,
    dedupeKey: toastKey(service, ids),
    action: { text: 'Undo', onClick: () => void liftOverrides(service, drained, 'drain') },
  };
}

/** Opens the dialog that lifts the drains of many instances. */
export async function confirmUndrain(service: string, ids: readonly string[]): Promise<void> {
  const { hash } = location;
  try {
    const { drains } = await fetchTargets(service, ids);
    if (drains.length === 0) showToast({ text: 'None of these instances is still drained.' });
    else if (location.hash === hash) showConfirmDialog(buildUndrainDialog(service, drains));
  } catch (error) {
    showToast({ text: `Cannot undrain: ${(error as Error).message}`, isError: true });
  }
}

/**
 * Drains with different actors or reasons are separate choices, so that the end of a zone's
 * maintenance does not also return an instance that a colleague has drained for its bad disk.
 */
function buildUndrainDialog(service: string, drains: readonly OverrideRow[]): ConfirmDialogSpec {
  const groups = groupByAuthor(drains);
  const select = ({ choice }: DialogInputs) => new Map(groups).get(choice) ?? drains;
  const options = groups.map(
    ([author, { length }]) => [author, `${formatInteger(length)} ${author}`] as const,
  );
  const progress: Progress = signal(undefined);
  return {
    title: `Undrain instances of ${service}`,
    body: (
      <>
        {groups.map(([author, rows]) => (
          <div key={author}>
            <p>
              <b>{formatCount(rows.length, 'instance')}</b> drained {author}
            </p>
            <NameList names={rows.map(({ id }) => id)} />
          </div>
        ))}
        <ProgressBar progress={progress} />
      </>
    ),
    ...(groups.length > 1 && {
      choice: {
        label: 'Drains to lift',
        options: [...options, ['', `All ${formatInteger(drains.length)}`]],
      },
    }),
    command: (inputs) =>
      formatCommand(['undrain', ...select(inputs).map(({ id }) => `${service}/${id}`)], {
        reason: inputs.reason,
      }),
    button: (inputs) => `Undrain ${formatInteger(select(inputs).length)}`,
    execute: (inputs) => {
      const revisions = new Map(select(inputs).map(({ id, override }) => [id, override.revision]));
      return liftEach(service, revisions, {
        action: 'drain',
        author: { ...declareActor(), reason: inputs.reason },
        onProgress: (count) => {
          progress.value = [count, revisions.size];
        },
      });
    },
  };
}
