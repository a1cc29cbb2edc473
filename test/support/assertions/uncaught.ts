/**
 * Collects uncaught exceptions for the duration of the current test instead of letting them fail
 * it.
 */
import { onTestFinished } from 'vitest';

export function collectUncaught(): readonly unknown[] {
  const thrown: unknown[] = [];
  const originalListeners = process.listeners('uncaughtException');
  process.removeAllListeners('uncaughtException');
  process.on('uncaughtException', (error) => thrown.push(error));
  onTestFinished(() => {
    process.removeAllListeners('uncaughtException');
    for (const listener of originalListeners) process.on('uncaughtException', listener);
  });
  return thrown;
}
