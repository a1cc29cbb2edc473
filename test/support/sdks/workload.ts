/** A program that uses every long-lived feature at once, while a test injects a fault. */
import { expect } from 'vitest';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { listRunningKeys } from './key-history.js';
import { eventually, type Fields, type Handle, type SdkProgram } from './program.js';

const KEYS = ['a', 'b'];

let lastTurn: Promise<unknown> = Promise.resolve();

/**
 * Runs the set-ups of concurrent tests one at a time. Starting all their processes at once would
 * starve the members of the first, and so inject faults that no test has asked for.
 */
export function inTurn<T>(setUp: () => Promise<T>): Promise<T> {
  const result = lastTurn.then(setUp);
  lastTurn = result.catch(() => {});
  return result;
}

export type Workload = Awaited<ReturnType<typeof startWorkload>>;

/** Its service is named after the language, and its nodes are below `/LANGUAGE`. */
export async function startWorkload(program: SdkProgram, registerFields: Fields = {}) {
  const { language } = program;
  const [service, path] = [language, `/${language}/value`];
  const timeoutMs = WAIT_TIMEOUT_MS;
  const open = (op: string, args: Fields) => program.open(op, { timeoutMs, ...args });
  await program.call('put', { path, data: 'first', timeoutMs });
  const [registration, view, instances, watch, value, lock, node, share] = await Promise.all([
    open('register', { service, ...registerFields }),
    open('discover', { service }),
    open('watchInstances', { service }),
    open('watch', { path, scope: 'node' }),
    open('value', { path }),
    open('hold', { kind: 'lock', path: `/${language}/lock` }),
    open('ephemeral', { path: `/${language}/node`, data: '' }),
    open('share', { path: `/${language}/group`, keys: KEYS }),
  ]);
  const handles = { registration, view, instances, watch, value, lock, node, share };
  const workload = { program, language, service, path, ...handles };
  await Promise.all([instances.until('snapshot'), watch.until('snapshot')]);
  await untilCurrent(workload, 'first');
  return workload;
}

/** Waits until the caches are current, the own instance is listed, and the keys run. */
export function untilCurrent(
  { view, value, share, registration }: Record<'view' | 'value' | 'share' | 'registration', Handle>,
  data: string,
): Promise<void> {
  return eventually(async () => {
    expect(await value.call('readValue')).toEqual({ data, stale: false });
    const { instances, stale } = await view.call('instances');
    expect(stale, 'the list is stale').toBe(false);
    expect(instances).toContainEqual(expect.objectContaining({ id: registration.result.id }));
    expect(listRunningKeys(share).sort()).toEqual(KEYS);
  });
}

/** Checks that the program has kept its registration, lock, node and keys throughout. */
export function expectNothingLost({ registration, instances, lock, node, share }: Workload): void {
  expect([...registration.events, ...lock.events, ...node.events]).toEqual([]);
  expect(instances.filter('leave')).toEqual([]);
  expect(share.events.map(({ event }) => event)).toEqual(KEYS.map(() => 'start'));
}

/** Writes the workload's value. Unlike a caller, the test may repeat a write of unknown outcome. */
export async function putValue({ program, path }: Workload, data: string): Promise<void> {
  await eventually(() => program.call('put', { path, data }));
}
