/**
 * Keeps the cluster informed that the client's resumable session is that of a host's agent. It
 * announces the host again in every new session, and when the address or the report changes.
 */

import { type Backoff, equalJitterDelayMs } from '../../common/lib/backoff.js';
import type { Random, Time } from '../../common/lib/environment.js';
import { sleep } from '../../common/lib/time/timeout.js';
import type { AgentReport } from '../../common/model/agent-problems.js';
import { isRejection, toRollcallError } from '../../common/model/registration-errors.js';
import type { AnnounceHostOptions } from '../api/internal.js';
import type { Connection } from '../core/connection.js';
import { planAnnounceHost } from '../discovery/catalog-operations.js';
import type { ClientLogger } from '../types.js';
import type { DetectedAddress } from './address/address-detector.js';
import type { ResumableSession } from './resumable-session.js';

/** Each rejected attempt is a log entry, and needs an operator, so it is repeated rarely. */
const REJECTED_BACKOFF: Backoff = { baseMs: 1_000, maxMs: 30_000 };
const FAILED_BACKOFF: Backoff = { baseMs: 200, maxMs: 5_000 };

interface HostAnnouncerDeps {
  readonly time: Time;
  readonly random: Random;
  readonly log: ClientLogger;
  readonly session: ResumableSession;
  readonly detectedAddress: DetectedAddress;
}

export class HostAnnouncer {
  readonly #deps: HostAnnouncerDeps;
  readonly #options: AnnounceHostOptions;
  #announced:
    | { readonly connection: Connection; readonly address: string; readonly report: AgentReport }
    | undefined;

  constructor(deps: HostAnnouncerDeps, options: AnnounceHostOptions) {
    this.#deps = deps;
    this.#options = options;
  }

  /** Runs until the signal aborts. It logs each new rejection, and never rejects. */
  async run(): Promise<void> {
    const { time, random, log } = this.#deps;
    const { host, signal, onAttempt } = this.#options;
    let lastRejection = '';
    for (let failures = 0; !signal.aborted;) {
      try {
        await this.#waitForChange(await this.#announce().finally(onAttempt));
        [failures, lastRejection] = [0, ''];
      } catch (cause) {
        const error = toRollcallError(cause);
        const isRejected = isRejection(error);
        if (isRejected && error.message !== lastRejection && !signal.aborted)
          log.warn({ host, error }, `cannot announce this host, and will retry: ${error.message}`);
        if (isRejected) lastRejection = error.message;
        const backoff = isRejected ? REJECTED_BACKOFF : FAILED_BACKOFF;
        await sleep(time, equalJitterDelayMs(backoff, failures++, random), signal);
      }
    }
  }

  /** Announces the host, unless the cluster has the current session, address and report. */
  async #announce(): Promise<Connection> {
    const { session } = this.#deps;
    const { host, agentId, sessionTimeoutMs, graceMs, signal } = this.#options;
    const address = this.#options.address ?? (await this.#detectAddress());
    signal.throwIfAborted();
    const connection = session.acquire(sessionTimeoutMs, graceMs);
    const report = this.#options.report.value;
    const last = this.#announced;
    if (last?.connection === connection && last.address === address && last.report === report)
      return connection;
    // A failed request may have been applied.
    this.#announced = undefined;
    await session.prepare(connection, () => ({ signal }));
    await connection.call(planAnnounceHost({ host, agentId, address }, report), { signal });
    this.#announced = { connection, address, report };
    return connection;
  }

  async #detectAddress(): Promise<string> {
    const { detectedAddress } = this.#deps;
    if (detectedAddress.choice !== undefined) await detectedAddress.refresh();
    else await detectedAddress.detect({ signal: this.#options.signal });
    return detectedAddress.choice!.address;
  }

  /** Resolves when the session, address or report may have changed, or the signal aborts. */
  #waitForChange(connection: Connection): Promise<void> {
    const { address, report, signal } = this.#options;
    return new Promise((resolve) => {
      const finish = (): void => {
        listener[Symbol.dispose]();
        reportListener[Symbol.dispose]();
        monitor?.[Symbol.dispose]();
        signal.removeEventListener('abort', finish);
        resolve();
      };
      const listener = connection.sessionManager.state.listen(finish);
      const reportListener = report.listen(finish);
      const monitor =
        address === undefined ? this.#deps.detectedAddress.monitor(finish) : undefined;
      signal.addEventListener('abort', finish);
      const isOutdated = report.value !== this.#announced?.report;
      if (isOutdated || signal.aborted || connection.endError !== undefined) finish();
    });
  }
}
