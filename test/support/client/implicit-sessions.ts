/** Support for SDK clients of a member whose clock skips ahead. */
import { vi } from 'vitest';
import { SessionManager } from '../../../src/client/core/session.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../../src/common/model/limits.js';

const { startHandshake } = SessionManager.prototype;

/**
 * Gives the sessions that clients open for their writes the longest timeout, until the returned
 * function is called. A client sends no heartbeats for the time that a member skips, so its next
 * write would race with the expiry. Sessions that own nodes keep their timeout.
 */
export function extendImplicitSessions(): () => void {
  const spy = vi.spyOn(SessionManager.prototype, 'startHandshake');
  spy.mockImplementation(function (this: SessionManager, ...args) {
    const body = startHandshake.apply(this, args);
    if (!this.config.isLazy || body.open === undefined) return body;
    return { ...body, open: { ...body.open, timeoutMs: SESSION_TIMEOUT_MS_MAX } };
  });
  return () => spy.mockRestore();
}
