/** Closes a server of which the SDK knows only the port, through the application's functions. */
import type { ServerDrainer } from './graceful-shutdown.js';

export class PortDrainer implements ServerDrainer {
  readonly #closeFunctions: ReadonlySet<() => unknown>;
  #resolveFinished: () => void = () => undefined;

  constructor(closeFunctions: ReadonlySet<() => unknown>) {
    this.#closeFunctions = closeFunctions;
  }

  begin(): void {}

  /** Without a function, active requests cannot be observed, so only the deadline ends the wait. */
  finish(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#resolveFinished = resolve;
      const closes = [...this.#closeFunctions].map(async (close) => close());
      if (closes.length === 0) return;
      // A function that fails must not cut short the requests for which another one waits.
      Promise.allSettled(closes)
        .then(() => Promise.all(closes))
        .then(() => resolve(), reject);
    });
  }

  forceClose(): void {
    this.#resolveFinished();
  }

  detach(): void {}
}
