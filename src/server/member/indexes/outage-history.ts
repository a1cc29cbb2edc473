/**
 * The recent outages of one service, as this member has observed them. An outage begins when
 * failures leave most of the instances down, so deployments and scale-ins cause none.
 */
import {
  DEPARTURE_WINDOW_MS,
  type HealthInput,
  isMostMissing,
} from '../../../common/catalog/service-health.js';

/** A service is in a crash loop after this many outages within the departure window. */
const CRASH_LOOP_OUTAGES_MIN = 3;
/** A crash loop ends once the service has been up for this long, so that its alert does not flap. */
const CRASH_LOOP_RECOVERY_MS = 5 * 60_000;

export interface UpCountChange {
  /** The number of UP instances after the change. */
  readonly up: number;
  readonly expected: number;
  /** `stopped` if an instance was stopped or drained on purpose. */
  readonly kind: 'started' | 'stopped' | 'failed';
  readonly time: number;
}

export class OutageHistory {
  /** The instances that have failed, less those that have started since. */
  #unreplaced = 0;
  #lastFailureTime = 0;
  /** When the latest outages began, oldest first. */
  #outageTimes: readonly number[] = [];
  #isInOutage = false;
  #recoveryTime = 0;

  record({ up, expected, kind, time }: UpCountChange): void {
    this.#unreplaced = this.#countUnreplaced(time);
    if (kind === 'started') this.#unreplaced = Math.max(0, this.#unreplaced - 1);
    if (kind === 'failed') {
      this.#unreplaced++;
      this.#lastFailureTime = time;
    }
    const isDown = up === 0 || isMostMissing(up, expected, this.#unreplaced);
    if (this.#isInOutage && !isDown) {
      this.#isInOutage = false;
      this.#recoveryTime = time;
    } else if (!this.#isInOutage && isDown && kind === 'failed') {
      this.#isInOutage = true;
      this.#outageTimes = [...this.#outageTimes, time].slice(-CRASH_LOOP_OUTAGES_MIN);
    }
  }

  /** When the first of the outages that make a crash loop began. */
  get firstOutageTime(): number | undefined {
    return this.#outageTimes[0];
  }

  at(now: number): Required<Pick<HealthInput, 'isCrashLooping' | 'unreplaced'>> {
    const times = this.#outageTimes;
    const isCrashLooping =
      times.length === CRASH_LOOP_OUTAGES_MIN &&
      times.at(-1)! - times[0]! < DEPARTURE_WINDOW_MS &&
      now - Math.max(times.at(-1)!, this.#recoveryTime) < CRASH_LOOP_RECOVERY_MS;
    return { isCrashLooping, unreplaced: this.#countUnreplaced(now) };
  }

  #countUnreplaced(now: number): number {
    return now - this.#lastFailureTime < DEPARTURE_WINDOW_MS ? this.#unreplaced : 0;
  }
}
