/**
 * Keeps the dispatcher of Node.js's own `fetch`, which undici replaces when it is loaded. The two
 * versions differ, and the application may have configured a proxy. This module must be evaluated
 * before undici, so it is a chunk of its own in the bundled library.
 */
const DISPATCHER_KEY = Symbol.for('undici.globalDispatcher.1');

// Node.js creates its dispatcher on the first use of any part of its `fetch`.
Reflect.get(globalThis, 'Response');
const originalDispatcher: unknown = Reflect.get(globalThis, DISPATCHER_KEY);

export function restoreGlobalDispatcher(): void {
  if (originalDispatcher !== undefined) Reflect.set(globalThis, DISPATCHER_KEY, originalDispatcher);
}
