/**
 * Shared ticker: one timer drives all periodic tasks of a protocol adapter, such as the session
 * touches of thousands of stream registrations.
 */

import type { Cancel, Time } from '../lib/environment.js';

const TICK_MS = 50;

interface Beat {
  readonly everyMs: number;
  readonly act: () => void;
  dueMs: number;
}

export class Pulse {
  readonly #beats = new Set<Beat>();
  readonly #ports: Time;
  #stop: Cancel | undefined;

  constructor(ports: Time) {
    this.#ports = ports;
  }

  /**
   * Calls `callback` every `intervalMs`, up to one tick late. Returns a function that cancels the
   * task.
   */
  add(everyMs: number, act: () => void): () => void {
    const beat = { everyMs, act, dueMs: this.#ports.nowMs() + everyMs };
    this.#beats.add(beat);
    this.#stop ??= this.#ports.every(TICK_MS, () => this.#tick());
    return () => this.#remove(beat);
  }

  #tick(): void {
    const now = this.#ports.nowMs();
    for (const beat of this.#beats) {
      if (beat.dueMs > now) continue;
      beat.dueMs = now + beat.everyMs;
      beat.act();
    }
  }

  #remove(beat: Beat): void {
    this.#beats.delete(beat);
    if (this.#beats.size > 0) return;
    this.#stop?.();
    this.#stop = undefined;
  }
}
