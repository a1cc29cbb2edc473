/** The web UI's actions on instances and sessions, each with its confirmation dialog and undo. */

import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { InstanceRow, ServiceRow } from '../../model/ui-views.js';
import { apiPath, request, sendJson } from '../data/api-client.js';
import { frame } from '../data/view-feed.js';
import { formatCount } from '../format/number-format.js';
import { formatMomentToMinute, memberClock } from '../format/time-format.js';
import { formatCommand } from './cli-command.js';
import { type DialogInputs, showConfirmDialog } from './confirm-dialog.js';
import { isHealthyRow } from './health-display.js';
import type { Toast } from './toasts.js';
import { showToast } from './toasts.js';

export const OVERRIDE_DURATIONS = [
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

export const clusterName = () => frame.value?.cluster ?? '';
export const instanceApiPath = (service: string, id: string, ...subPath: string[]) =>
  apiPath(['services', service, 'instances', id, ...subPath]);

export function formatUntil(choice: string): string {
  const durationMs = DURATIONS_MS[choice];
  if (durationMs === undefined) return '';
  const now = memberClock.peek();
  return ` until ${formatMomentToMinute(now + durationMs, now)}`;
}

/**
 * Opens the confirmation dialog for a drain. It warns beforehand if no instance would remain UP.
 */
export function confirmDrain(service: ServiceRow, instances: readonly InstanceRow[]): void {
  const ids = instances.map(({ id }) => id);
  const [firstId = ''] = ids;
  const remainingUp = service.up - instances.filter(isHealthyRow).length;
  const names = ids.map((id) => `${service.name}/${id}`);
  const subject = ids.length === 1 ? names[0]! : `${ids.length} instances of ${service.name}`;
  const leavesNoneUp = remainingUp <= 0;
  showConfirmDialog({
    title: leavesNoneUp
      ? `No instance of ${service.name} would remain UP`
      : `Drain ${subject} in ${clusterName()}?`,
    body: leavesNoneUp ? (
      <p>
        {ids.length === 1 ? `${firstId} is` : 'These are'} the last{' '}
        {ids.length === 1 ? 'instance' : 'instances'} of {service.name} in {clusterName()} that{' '}
        {ids.length === 1 ? 'is' : 'are'} UP. Callers would have no instance to call.
      </p>
    ) : (
      <>
        <p>
          Callers stop sending {ids.length === 1 ? 'it' : 'them'} new requests within a second.{' '}
          {ids.length === 1 ? 'It keeps' : 'They keep'} running.{' '}
          <b>
            {formatCount(remainingUp, 'instance')} of {service.name}{' '}
            {remainingUp === 1 ? 'stays' : 'stay'} UP.
          </b>
        </p>
        {ids.length > 1 && <p class="names">{ids.join(', ')}</p>}
      </>
    ),
    choice: { label: 'Duration', options: OVERRIDE_DURATIONS },
    needsReason: () => true,
    ...(leavesNoneUp ? { confirmText: service.name, isDestructive: true } : {}),
    command: ({ reason, choice }) =>
      formatCommand(['drain', ...names], { for: choice, reason: reason || 'REASON' }),
    button: leavesNoneUp ? 'Drain anyway' : `Drain ${ids.length === 1 ? firstId : ids.length}`,
    execute: (inputs) => drain(service.name, ids, inputs),
  });
}

const toastKey = (service: string, ids: readonly string[]) => `${service}/${ids.join(' ')}`;

export function drainInstance(
  service: string,
  id: string,
  { reason, choice }: DialogInputs,
): Promise<void> {
  const body = { action: 'drain', reason, ...(choice === '' ? {} : { for: choice }) };
  return sendJson('PUT', instanceApiPath(service, id, 'override'), body);
}

async function drain(
  service: string,
  ids: readonly string[],
  inputs: DialogInputs,
): Promise<Toast> {
  for (const id of ids) await drainInstance(service, id, inputs);
  const subject =
    ids.length === 1 ? `${service}/${ids[0]}` : `${ids.length} instances of ${service}`;
  return {
    text: `${subject} ${ids.length === 1 ? 'is' : 'are'} drained${formatUntil(inputs.choice)}.`,
    dedupeKey: toastKey(service, ids),
    action: { text: 'Undo', onClick: () => void undrain(service, ids) },
  };
}

/**
 * Removes the overrides of instances. It needs no confirmation, because it only undoes an earlier
 * action.
 */
export async function undrain(service: string, ids: readonly string[]): Promise<void> {
  try {
    for (const id of ids) await sendJson('DELETE', instanceApiPath(service, id, 'override'));
    const subject = ids.length === 1 ? `${service}/${ids[0]}` : `${ids.length} instances`;
    const text = `${subject} ${ids.length === 1 ? 'is' : 'are'} no longer drained or blocked.`;
    showToast({ text, dedupeKey: toastKey(service, ids) });
  } catch (error) {
    showToast({ text: `Undrain failed: ${(error as Error).message}`, isError: true });
  }
}

export function confirmDeregister({ name }: ServiceRow, { id }: InstanceRow): void {
  showConfirmDialog({
    title: `Deregister ${name}/${id} in ${clusterName()}?`,
    body: <p>The instance keeps running, and registers again immediately unless you block it.</p>,
    choice: {
      label: 'Block for',
      options: [['', 'Do not block'], ...OVERRIDE_DURATIONS.filter(([value]) => value !== '')],
    },
    needsReason: ({ choice }) => choice !== '',
    command: ({ reason, choice }) =>
      formatCommand(['deregister', `${name}/${id}`], { for: choice, reason }),
    button: `Deregister ${id}`,
    isDestructive: true,
    execute: async ({ reason, choice }) => {
      if (choice === '') {
        await sendJson('DELETE', apiPath(['services', name, 'instances', id], { reason }));
        return { text: `${name}/${id} was deregistered.` };
      }
      await sendJson('PUT', instanceApiPath(name, id, 'override'), {
        action: 'deregister',
        for: choice,
        reason,
      });
      return {
        text: `${name}/${id} was deregistered and is blocked${formatUntil(choice)}.`,
        action: { text: 'Unblock', onClick: () => void undrain(name, [id]) },
      };
    },
  });
}

const LISTED_NODES_MAX = 10;

/** Lists the nodes that a session owns: instances by name, and locks and other nodes by path. */
function SessionNodes({ id }: { readonly id: number }) {
  const paths = useSignal<readonly string[]>([]);
  useEffect(() => {
    void request(apiPath(['sessions', String(id)]))
      .then((response) => response.json())
      .then(
        (session) => {
          paths.value = session.paths;
        },
        // Ignore the error: the dialog already shows the number of nodes.
        () => {},
      );
  }, [id]);
  const names = paths.value.map((path) => path.replace(/^\/services\//, ''));
  const ellipsis = names.length > LISTED_NODES_MAX ? ', …' : '';
  return <p class="names">{names.slice(0, LISTED_NODES_MAX).join(', ') + ellipsis}</p>;
}

export function confirmRevokeSession(session: {
  readonly id: number;
  readonly label: string;
  readonly nodes: number;
}): void {
  const id = `0x${session.id.toString(16)}`;
  showConfirmDialog({
    title: `Revoke the session of ${session.label || id} in ${clusterName()}?`,
    body: (
      <>
        <p>
          It owns {formatCount(session.nodes, 'node')}, which will be deleted immediately. Its
          client may open another session.
        </p>
        <SessionNodes id={session.id} />
      </>
    ),
    needsReason: () => true,
    command: ({ reason }) =>
      formatCommand(['sessions', 'revoke', id], { reason: reason || 'REASON' }),
    button: 'Revoke session',
    isDestructive: true,
    execute: async ({ reason }) => {
      await sendJson('DELETE', apiPath(['sessions', String(session.id)], { reason }));
      return { text: `The session of ${session.label || id} was revoked.` };
    },
  });
}
