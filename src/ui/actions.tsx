/** The web UI's actions on instances and sessions, each with its confirmation dialog and undo. */

import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import type { InstanceRow, ServiceRow } from '../model/ui-views.js';
import { act, apiPath, ask } from './api-client.js';
import { memberClock, momentToMinute } from './clock.js';
import { command } from './commands.js';
import { type Answers, put } from './confirm-dialog.js';
import { frame } from './feed.js';
import { isHealthyRow } from './health.js';
import { counted } from './numbers.js';
import type { Note } from './toasts.js';
import { tell } from './toasts.js';

const HOLDS = [
  ['1h', '1 hour'],
  ['10m', '10 minutes'],
  ['8h', '8 hours'],
  ['24h', '24 hours'],
  ['', 'Until undrained'],
] as const;

const LENGTHS_MS: Readonly<Record<string, number>> = {
  '10m': 600_000,
  '1h': 3_600_000,
  '8h': 28_800_000,
  '24h': 86_400_000,
};

const where = () => frame.value?.cluster ?? '';
const pathOf = (service: string, id: string, ...more: string[]) =>
  apiPath(['services', service, 'instances', id, ...more]);

function untilText(choice: string): string {
  const length = LENGTHS_MS[choice];
  if (length === undefined) return '';
  const present = memberClock.peek();
  return ` until ${momentToMinute(present + length, present)}`;
}

/**
 * Opens the confirmation dialog for a drain. It warns beforehand if no instance would remain UP.
 */
export function askDrain(service: ServiceRow, instances: readonly InstanceRow[]): void {
  const ids = instances.map(({ id }) => id);
  const [first = ''] = ids;
  const left = service.up - instances.filter(isHealthyRow).length;
  const names = ids.map((id) => `${service.name}/${id}`);
  const what = ids.length === 1 ? names[0]! : `${ids.length} instances of ${service.name}`;
  const isLast = left <= 0;
  put({
    title: isLast ? `No instance of ${service.name} would remain UP` : `Drain ${what} in ${where()}?`,
    body: isLast ? (
      <p>
        {ids.length === 1 ? `${first} is` : 'These are'} the last {ids.length === 1 ? 'instance' : 'instances'} of {service.name} in {where()}{' '}
        that {ids.length === 1 ? 'is' : 'are'} UP. Callers would have no instance to call.
      </p>
    ) : (
      <>
        <p>
          Callers stop sending {ids.length === 1 ? 'it' : 'them'} new requests within a second.{' '}
          {ids.length === 1 ? 'It keeps' : 'They keep'} running.{' '}
          <b>
            {counted(left, 'instance')} of {service.name} {left === 1 ? 'stays' : 'stay'} UP.
          </b>
        </p>
        {ids.length > 1 && <p class="names">{ids.join(', ')}</p>}
      </>
    ),
    choice: { label: 'Duration', options: HOLDS },
    needsReason: () => true,
    ...(isLast ? { typed: service.name, isDangerous: true } : {}),
    command: ({ reason, choice }) =>
      command(['drain', ...names], { for: choice, reason: reason || 'REASON' }),
    button: isLast ? 'Drain anyway' : `Drain ${ids.length === 1 ? first : ids.length}`,
    act: (answers) => drain(service.name, ids, answers),
  });
}

const aboutOf = (service: string, ids: readonly string[]) => `${service}/${ids.join(' ')}`;

async function drain(service: string, ids: readonly string[], answers: Answers): Promise<Note> {
  const { reason, choice } = answers;
  for (const id of ids) {
    const body = { action: 'drain', reason, ...(choice === '' ? {} : { for: choice }) };
    await act('PUT', pathOf(service, id, 'override'), body);
  }
  const what = ids.length === 1 ? `${service}/${ids[0]}` : `${ids.length} instances of ${service}`;
  return {
    text: `${what} ${ids.length === 1 ? 'is' : 'are'} drained${untilText(choice)}.`,
    about: aboutOf(service, ids),
    way: { text: 'Undo', go: () => void undrain(service, ids) },
  };
}

/**
 * Removes the overrides of instances. It needs no confirmation, because it only undoes an earlier
 * action.
 */
export async function undrain(service: string, ids: readonly string[]): Promise<void> {
  try {
    for (const id of ids) await act('DELETE', pathOf(service, id, 'override'));
    const what = ids.length === 1 ? `${service}/${ids[0]}` : `${ids.length} instances`;
    const text = `${what} ${ids.length === 1 ? 'is' : 'are'} no longer drained or blocked.`;
    tell({ text, about: aboutOf(service, ids) });
  } catch (error) {
    tell({ text: `Undrain failed: ${(error as Error).message}`, isTrouble: true });
  }
}

export function askTakeOff({ name }: ServiceRow, { id }: InstanceRow): void {
  put({
    title: `Deregister ${name}/${id} in ${where()}?`,
    body: <p>The instance keeps running, and registers again immediately unless you block it.</p>,
    choice: {
      label: 'Block for',
      options: [['', 'Do not block'], ...HOLDS.filter(([value]) => value !== '')],
    },
    needsReason: ({ choice }) => choice !== '',
    command: ({ reason, choice }) =>
      command(['deregister', `${name}/${id}`], { for: choice, reason }),
    button: `Deregister ${id}`,
    isDangerous: true,
    act: async ({ reason, choice }) => {
      if (choice === '') {
        await act('DELETE', apiPath(['services', name, 'instances', id], { reason }));
        return { text: `${name}/${id} was deregistered.` };
      }
      await act('PUT', pathOf(name, id, 'override'), { action: 'deregister', for: choice, reason });
      return {
        text: `${name}/${id} was deregistered and is blocked${untilText(choice)}.`,
        way: { text: 'Unblock', go: () => void undrain(name, [id]) },
      };
    },
  });
}

const NAMED_MAX = 10;

/** Lists the nodes that a session owns: instances by name, and locks and other nodes by path. */
function Held({ id }: { readonly id: number }) {
  const paths = useSignal<readonly string[]>([]);
  useEffect(() => {
    void ask(apiPath(['sessions', String(id)]))
      .then((answer) => answer.json())
      .then(
        (found) => {
          paths.value = found.paths;
        },
        // Ignore the error: the dialog already shows the number of nodes.
        () => {},
      );
  }, [id]);
  const names = paths.value.map((path) => path.replace(/^\/services\//, ''));
  const more = names.length > NAMED_MAX ? ', …' : '';
  return <p class="names">{names.slice(0, NAMED_MAX).join(', ') + more}</p>;
}

export function askEndSession(session: {
  readonly id: number;
  readonly label: string;
  readonly nodes: number;
}): void {
  const id = `0x${session.id.toString(16)}`;
  put({
    title: `Revoke the session of ${session.label || id} in ${where()}?`,
    body: (
      <>
        <p>
          It owns {counted(session.nodes, 'node')}, which will be deleted{' '}
          immediately. Its client may open another session.
        </p>
        <Held id={session.id} />
      </>
    ),
    needsReason: () => true,
    command: ({ reason }) => command(['sessions', 'revoke', id], { reason: reason || 'REASON' }),
    button: 'Revoke session',
    isDangerous: true,
    act: async ({ reason }) => {
      await act('DELETE', apiPath(['sessions', String(session.id)], { reason }));
      return { text: `The session of ${session.label || id} was revoked.` };
    },
  });
}
