/**
 * Notifies the owners of cached state when the tab's user may have changed, so that the next user
 * sees nothing of the previous one.
 */

import { batch, signal } from '@preact/signals';

/** The number of changes so far. As a `key`, it discards the state of components. */
export const identityChanges = signal(0);

const listeners: (() => void)[] = [];

/** Registers a function that discards the state of one user. Call it at the top of a module. */
export function onIdentityChange(listener: () => void): void {
  listeners.push(listener);
}

export function discardUserState(): void {
  batch(() => {
    identityChanges.value++;
    for (const listener of listeners) listener();
  });
}
