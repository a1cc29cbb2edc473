/** The dialogs that drain and undrain all instances of a host. */
import { type DrainImpact, leavesNoneUp } from '../../../model/drain-impact.js';
import type { HostInstanceRow, HostView } from '../../../model/ui-views.js';
import {
  clusterName,
  drainInstance,
  formatUntil,
  instanceApiPath,
  OVERRIDE_DURATIONS,
} from '../../components/actions.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { OverrideNote } from '../../components/instance-state.js';
import { ApiError, request, sendJson } from '../../data/api-client.js';
import { formatCount, formatInteger } from '../../format/number-format.js';
import { withQuery } from '../../router.js';

const toName = ({ service, id }: HostInstanceRow): string => `${service}/${id}`;

/** Instances that are already drained keep their own reason and expiry. */
export function confirmHostDrain(view: HostView): void {
  const { host, instances, drainImpacts } = view;
  const targets = instances.filter(({ override }) => override === undefined);
  const emptied = drainImpacts.filter(leavesNoneUp).map(({ service }) => service);
  const isDestructive = emptied.length > 0;
  const isWholeAgent = host.agent !== undefined && targets.length === instances.length;
  const selection = isWholeAgent ? ['--host', host.name] : targets.map(toName);
  showConfirmDialog({
    title: `Drain ${host.name} in ${clusterName()}?`,
    body: (
      <>
        <p>
          Callers stop sending new requests to {formatCount(targets.length, 'instance')}. No process
          is stopped. {isDestructive && <b>No instance of {emptied.join(', ')} would remain UP.</b>}
        </p>
        <ImpactTable impacts={drainImpacts} />
      </>
    ),
    choice: { label: 'Duration', options: OVERRIDE_DURATIONS },
    needsReason: () => true,
    ...(isDestructive && { confirmText: host.name, isDestructive }),
    command: ({ reason, choice }) =>
      formatCommand(['drain', ...selection, ...(isDestructive ? ['--force'] : [])], {
        for: choice,
        reason: reason || 'REASON',
      }),
    button: isDestructive ? 'Drain anyway' : `Drain ${formatCount(targets.length, 'instance')}`,
    execute: async (inputs) => {
      await checkUnchanged(view);
      await applyToEach(targets, ({ service, id }) => drainInstance(service, id, inputs));
      return {
        text: `${host.name} is drained${formatUntil(inputs.choice)}.`,
        dedupeKey: host.name,
      };
    },
  });
}

export function confirmHostUndrain(view: HostView): void {
  const { host, instances } = view;
  const targets = instances.filter(({ override }) => override !== undefined);
  const selection = host.agent === undefined ? targets.map(toName) : ['--host', host.name];
  showConfirmDialog({
    title: `Undrain ${host.name} in ${clusterName()}?`,
    body: targets.map((row) => (
      <div key={toName(row)}>
        <bdi>{toName(row)}</bdi>
        <OverrideNote override={row.override!} />
      </div>
    )),
    command: ({ reason }) => formatCommand(['undrain', ...selection], { reason }),
    button: `Undrain ${formatCount(targets.length, 'instance')}`,
    execute: async ({ reason }) => {
      await checkUnchanged(view);
      await applyToEach(targets, ({ service, id }) =>
        sendJson('DELETE', withQuery(instanceApiPath(service, id, 'override'), { reason })),
      );
      return { text: `${host.name} is no longer drained.`, dedupeKey: host.name };
    },
  });
}

function ImpactTable({ impacts }: { readonly impacts: readonly DrainImpact[] }) {
  return (
    <table class="impact">
      <thead>
        <tr>
          <th>Service</th>
          <th class="number">UP now</th>
          <th class="number">UP afterwards</th>
        </tr>
      </thead>
      <tbody>
        {impacts.map((impact) => (
          <tr key={impact.service}>
            <th scope="row">
              <bdi>{impact.service}</bdi>
            </th>
            <td class="number">{formatInteger(impact.up)}</td>
            <td class={leavesNoneUp(impact) ? 'number bad' : 'number'}>
              {formatInteger(impact.remaining)}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/**
 * Returns what an operator's decision depends on: the instances, their overrides, and the services
 * that a drain would leave without an UP instance. Other counts change constantly in a large cluster.
 */
function getFingerprint({ instances, drainImpacts }: HostView): string {
  const rows = instances.map((row) => JSON.stringify([toName(row), row.override])).sort();
  const emptied = drainImpacts.filter(leavesNoneUp).map(({ service }) => service);
  return JSON.stringify([rows, emptied.sort()]);
}

/** Throws if the host has changed since the dialog was opened. */
async function checkUnchanged(view: HostView): Promise<void> {
  const { name, agent } = view.host;
  // The unique parameter makes the member build the view now, instead of returning a cached one.
  const query = { name, by: agent === undefined ? 'address' : '', nonce: `${Math.random()}` };
  const current: HostView = await (await request(withQuery('views/host', query))).json();
  if (getFingerprint(current) === getFingerprint(view)) return;
  const message = `The instances of ${name} or the impact have changed. Cancel, and review them again.`;
  throw new ApiError('BAD_VERSION', message, false);
}

/** Changes the instances one by one. An error says how many were already changed. */
async function applyToEach(
  rows: readonly HostInstanceRow[],
  apply: (row: HostInstanceRow) => Promise<void>,
): Promise<void> {
  for (const [i, row] of rows.entries()) {
    await apply(row).catch((error: ApiError) => {
      if (i === 0) throw error;
      const progress = `${i} of ${rows.length} instances were changed before ${toName(row)} failed`;
      throw new ApiError(error.code, `${progress}: ${error.message}`, true);
    });
  }
}
