/**
 * The logger of a client whose application has none. It emits one process warning for each distinct
 * warning or error, so that a condition that needs action is never silent and never floods stderr.
 */

import { isRollcallError } from '../../common/model/errors.js';
import { WARNED_CONDITIONS_MAX, WARNING_QUIET_MS } from '../limits.js';
import type { ClientLogger } from '../types.js';

interface LogFields {
  readonly error?: unknown;
  readonly service?: string;
  readonly id?: string;
  readonly path?: string;
}

export class WarningLogger implements ClientLogger {
  readonly #nowMs: () => number;
  /** When each condition was last logged, oldest first. */
  readonly #loggedAtMs = new Map<string, number>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  debug(): void {}

  info(): void {}

  error(fields: object, message: string): void {
    this.warn(fields, message);
  }

  warn({ error, service, id, path }: LogFields, message: string): void {
    const code = isRollcallError(error) ? error.code : '';
    // Refused credentials affect every object of the client. Numbers differ between repetitions.
    const condition =
      code === 'UNAUTHENTICATED'
        ? code
        : JSON.stringify([message.replace(/\d+/g, ''), code, service ?? path]);
    if (!this.#recordCondition(condition)) return;
    const subject = id === undefined ? (service ?? path) : `${service}/${id}`;
    const cause = error instanceof Error && !message.includes(error.message) && error.message;
    emitWarning([subject, message, cause].filter(Boolean).join(': '));
  }

  /** Returns true if the condition is new, or has returned after a long time. */
  #recordCondition(condition: string): boolean {
    const nowMs = this.#nowMs();
    for (const [oldest, atMs] of this.#loggedAtMs) {
      if (nowMs - atMs < WARNING_QUIET_MS) break;
      this.#loggedAtMs.delete(oldest);
    }
    const isKnown = this.#loggedAtMs.delete(condition);
    if (this.#loggedAtMs.size >= WARNED_CONDITIONS_MAX) return false;
    this.#loggedAtMs.set(condition, nowMs);
    return !isKnown;
  }
}

export function emitWarning(text: string): void {
  process.emitWarning(text, 'RollcallWarning');
}
