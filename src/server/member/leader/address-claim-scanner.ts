/**
 * Finds the registrations that took a suspect's address and port between its last heartbeat and its
 * timeout; the state machine handles later ones. That requires a scan of all namespaces, so a
 * scan is incremental and serves all suspects that were queued when it began.
 */
import type { SuspectRow } from '../../../common/codec/auxiliary-table-rows.js';
import type { AddressClaim, SuspectInfo } from '../../state/service-instance-reader.js';
import type { State } from '../../state/state-machine.js';
import { addressKey } from '../../state/suspect-instances.js';

/** Maximum number of instances that are visited per tick, which takes up to 10 ms. */
const VISITS_PER_TICK = 16_000;
/** The cost of parsing the address of an instance, counted as this many visits. */
const VISITS_PER_PARSE = 16;

type ClaimsListener = (suspect: SuspectInfo, claims: readonly AddressClaim[]) => void;

export class AddressClaimScanner {
  readonly #state: State;
  readonly #onScanned: ClaimsListener;
  /** The suspects of the current and the next scan. The suspect table bounds their number. */
  readonly #queued = new Map<SuspectRow, { suspect: SuspectInfo; sinceTime: number }>();
  /** The scan in progress, which yields the cost of each step. */
  #scan: Iterator<number> | undefined;

  constructor(state: State, onScanned: ClaimsListener) {
    this.#state = state;
    this.#onScanned = onScanned;
  }

  /** Queues a search of the registrations that were written after the log time `sinceTime`. */
  add(suspect: SuspectInfo, sinceTime: number): void {
    this.#queued.set(suspect.row, { suspect, sinceTime });
  }

  /** Called once per session tick. */
  tick(): void {
    for (let visits = 0; visits < VISITS_PER_TICK && this.#queued.size > 0;) {
      this.#scan ??= this.#scanQueued();
      const step = this.#scan.next();
      if (step.done === true) this.#scan = undefined;
      else visits += step.value;
    }
  }

  *#scanQueued(): Generator<number> {
    const queued = [...this.#queued];
    const startTime = queued.reduce(
      (earliestTime, [, { sinceTime }]) => Math.min(earliestTime, sinceTime),
      Number.POSITIVE_INFINITY,
    );
    const claims = yield* this.#collectClaims(startTime);
    for (const [row] of queued) {
      yield claims.size > 0 ? VISITS_PER_PARSE : 1;
      const claimsAtAddress = claims.size > 0 ? claims.get(addressKey(row)) : undefined;
      this.#onScanned(this.#queued.get(row)!.suspect, claimsAtAddress ?? []);
      this.#queued.delete(row);
    }
  }

  *#collectClaims(time: number): Generator<number, Map<string, AddressClaim[]>> {
    const claims = new Map<string, AddressClaim[]>();
    for (const claim of this.#state.tree.members.claimsSince(time)) {
      yield claim === undefined ? 1 : VISITS_PER_PARSE;
      if (claim === undefined) continue;
      if (!claims.has(claim.addressKey)) claims.set(claim.addressKey, []);
      claims.get(claim.addressKey)!.push(claim);
    }
    return claims;
  }
}
