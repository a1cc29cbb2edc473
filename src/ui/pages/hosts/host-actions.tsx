/** The dialogs that drain, undrain and remove a host. */
import { DRAIN_LIMITS } from '../../../common/format/hosts.js';
import type { DrainImpact, DrainPreview } from '../../../common/model/hosts.js';
import type { HostRow, HostView } from '../../../common/model/ui-views.js';
import {
  DrainWarnings,
  formatUntil,
  PrimaryHandover,
  showDrainDialog,
  toDrainBody,
} from '../../components/actions.js';
import { formatCommand } from '../../components/cli-command.js';
import { type ConfirmDialogSpec, showConfirmDialog } from '../../components/confirm-dialog.js';
import { OverrideNote } from '../../components/instance-state.js';
import { apiPath, sendJson } from '../../data/api-client.js';
import { formatInteger } from '../../format/number-format.js';
import { buildHref } from '../../router.js';

export function confirmHostDrain(view: HostView): void {
  const { name } = view.host;
  void showDrainDialog(name, { host: name }, (preview) => buildDrainDialog(view, preview));
}

function buildDrainDialog(
  view: HostView,
  { host, impacts }: DrainPreview,
): Omit<ConfirmDialogSpec, 'title'> {
  const force = impacts.some(({ warning }) => warning !== '');
  return {
    body: (
      <>
        <p>
          Callers stop picking its instances, also after they restart. No process is stopped.{' '}
          <DrainWarnings impacts={impacts} />
        </p>
        <PrimaryHandover impacts={impacts} services={view.primaryServices} />
        {impacts.length > 0 && <ImpactTable impacts={impacts} />}
        <p class="faint">A drain does not move {DRAIN_LIMITS.join('; ')}.</p>
      </>
    ),
    ...(force && { confirmText: host, isDestructive: true }),
    command: ({ reason, choice }) =>
      formatCommand(['drain', '--host', host, ...(force ? ['--force'] : [])], {
        for: choice,
        reason: reason || 'REASON',
      }),
    button: force ? 'Drain anyway' : `Drain ${host}`,
    execute: async (inputs) => {
      const overrideRevision = view.host.drain?.revision ?? 0;
      const body = { ...toDrainBody(inputs, force), overrideRevision };
      await sendJson('PUT', apiPath(['hosts', host, 'drain']), body);
      return { text: `${host} is drained${formatUntil(inputs.choice)}.`, dedupeKey: host };
    },
  };
}

export function confirmHostUndrain({ name, drain }: HostRow): void {
  const overrideRevision = String(drain!.revision);
  showConfirmDialog({
    title: `Undrain ${name}`,
    body: (
      <>
        <OverrideNote override={{ ...drain!, action: 'drain' }} />
        <p>Instances that have a drain of their own stay drained.</p>
      </>
    ),
    command: ({ reason }) => formatCommand(['undrain', '--host', name], { reason }),
    button: `Undrain ${name}`,
    execute: async ({ reason }) => {
      await sendJson('DELETE', apiPath(['hosts', name, 'drain'], { reason, overrideRevision }));
      return { text: `${name} is no longer drained.`, dedupeKey: name };
    },
  });
}

export function confirmHostRemoval({ name, drain }: HostRow): void {
  showConfirmDialog({
    title: `Remove the host ${name}`,
    body: (
      <p>
        Its instances stay registered. {drain && <b>Its drain is lifted.</b>} It is listed again if
        its agent returns.
      </p>
    ),
    command: ({ reason }) => formatCommand(['hosts', 'remove', name], { reason }),
    button: `Remove ${name}`,
    isDestructive: true,
    execute: async ({ reason }) => {
      const overrideRevision = String(drain?.revision ?? 0);
      await sendJson('DELETE', apiPath(['hosts', name], { reason, overrideRevision }));
      location.hash = buildHref('hosts');
      return { text: `${name} was removed.`, dedupeKey: name };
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
            <td class={impact.warning !== '' ? 'number bad' : 'number'}>
              {formatInteger(impact.remaining)}
              {impact.withoutTraffic > 0 &&
                ` (${formatInteger(impact.withoutTraffic)} without traffic)`}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
