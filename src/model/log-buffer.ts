/** A log that remembers its last warnings and errors, for whoever asks the member and not the machine it runs on. */
import { Fifo } from '../lib/collections/queue.js';
import type { Logger, Noted } from '../lib/environment.js';
import { LOG_LINE_CHARACTERS_MAX, LOG_LINES_KEPT_MAX } from './limits.js';

export interface LogLine {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly level: 'warn' | 'error';
  /** As in `ports.ts`. */
  readonly event: string;
  /** With the fields beside it, cut where it is very long. */
  readonly text: string;
}

export class RecentLog implements Logger {
  readonly #log: Logger;
  readonly #now: () => number;
  readonly #lines = new Fifo<LogLine>();

  /** `now`: milliseconds since 1970. */
  constructor(log: Logger, now: () => number) {
    this.#log = log;
    this.#now = now;
  }

  /** Oldest first. */
  since(from: number): LogLine[] {
    return [...this.#lines].filter(({ time }) => time >= from);
  }

  debug(fields: object, message: string): void {
    this.#log.debug(fields, message);
  }

  info(fields: object, message: string): void {
    this.#log.info(fields, message);
  }

  warn(fields: Noted, message: string): void {
    this.#keep('warn', fields, message);
    this.#log.warn(fields, message);
  }

  error(fields: Noted, message: string): void {
    this.#keep('error', fields, message);
    this.#log.error(fields, message);
  }

  #keep(level: LogLine['level'], { event, ...rest }: Noted, message: string): void {
    const text = sentence(message, rest).slice(0, LOG_LINE_CHARACTERS_MAX);
    this.#lines.push({ time: this.#now(), level, event, text });
    if (this.#lines.length > LOG_LINES_KEPT_MAX) this.#lines.shift();
  }
}

/** "peer is down (peer r2)". A sentence that the message holds already is not repeated. */
function sentence(message: string, fields: object): string {
  const more = Object.entries(fields)
    .map(([name, value]) => ({ name, value: shown(value) }))
    .filter(({ value }) => !(value.includes(' ') && message.includes(value)))
    .map(({ name, value }) => `${name} ${value}`);
  return more.length === 0 ? message : `${message} (${more.join(', ')})`;
}

/** Of an error its message: the stack stands in the log itself. */
function shown(value: unknown): string {
  if (value instanceof Error) return value.message;
  return typeof value === 'string' ? value.split('\n')[0]! : String(JSON.stringify(value));
}
