/**
 * How many calls there were, how many failed, and how long they took: told apart in steps of a fourth of an octave, from 0.1 ms
 * to a minute, as callers, members and metrics do alike. Any two can be added without loss. Pure. Invariant: count,
 * failures and the longest are exact, and a quantile is in the step where it truly is.
 */

const STEPS_AN_OCTAVE = 4;
const FIRST_MS = 0.1;
/** Of calls that took longer than a minute. */
export const LAST_STEP = 78;

/** From 0.4 ms to 26 s: each costs a series for each service. */
const BUCKET_STEPS = Array.from({ length: 17 }, (_, i) => STEPS_AN_OCTAVE * (i + 2));

/** As it goes over the wire, and as a member keeps it. */
export interface CallTimesRow {
  readonly failures: number;
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
  readonly sumUs: number;
  readonly maxUs: number;
  /** Pairs: a step, and how many calls are in it. Steps rise, and those without calls are left out. */
  readonly steps: readonly number[];
}

export const NO_CALLS: CallTimesRow = {
  failures: 0,
  clientErrors: 0,
  sumUs: 0,
  maxUs: 0,
  steps: [],
};

export class CallTimes {
  count = 0;
  failures = 0;
  clientErrors = 0;
  sumUs = 0;
  maxUs = 0;
  /** As in a row: a handful. */
  #steps: number[] = [];

  /** What somebody measured and is no duration counts as 0. */
  add(ms: number, hasFailed: boolean, isClientError = false): void {
    const us = ms > 0 && ms < Number.MAX_SAFE_INTEGER / 1_000 ? Math.round(ms * 1_000) : 0;
    this.count++;
    if (hasFailed) this.failures++;
    else if (isClientError) this.clientErrors++;
    this.sumUs += us;
    if (us > this.maxUs) this.maxUs = us;
    this.#raise(stepOf(us), 1);
  }

  merge({ failures, clientErrors, sumUs, maxUs, steps }: CallTimesRow): void {
    this.failures += failures;
    this.clientErrors += clientErrors;
    this.sumUs += sumUs;
    if (maxUs > this.maxUs) this.maxUs = maxUs;
    let place = 0;
    for (let i = 0; i < steps.length; i += 2) {
      this.count += steps[i + 1]!;
      place = this.#raise(steps[i]!, steps[i + 1]!, place);
    }
  }

  get steps(): readonly number[] {
    return this.#steps;
  }

  get row(): CallTimesRow {
    const { failures, clientErrors, sumUs, maxUs } = this;
    return { failures, clientErrors, sumUs, maxUs, steps: [...this.#steps] };
  }

  clear(): void {
    this.count = 0;
    this.failures = 0;
    this.clientErrors = 0;
    this.sumUs = 0;
    this.maxUs = 0;
    this.#steps = [];
  }

  /** As Prometheus has them, an octave each: so many took so many seconds at most. */
  get buckets(): readonly { readonly le: number | '+Inf'; readonly count: number }[] {
    const bounded = BUCKET_STEPS.map((step) => {
      let count = 0;
      for (let i = 0; i < this.#steps.length && this.#steps[i]! <= step; i += 2)
        count += this.#steps[i + 1]!;
      return { le: secondsOf(step), count };
    });
    return [...bounded, { le: '+Inf', count: this.count }];
  }

  /** That this share of the calls took at most, in milliseconds, up to a step more; 0 without calls. */
  quantileMs(share: number): number {
    const longestMs = this.maxUs / 1_000;
    let above = Math.ceil(share * this.count);
    for (let i = 0; i < this.#steps.length; i += 2) {
      above -= this.#steps[i + 1]!;
      const step = this.#steps[i]!;
      if (above <= 0) return step === LAST_STEP ? longestMs : Math.min(boundMs(step), longestMs);
    }
    return longestMs;
  }

  /** Gives the place of the step, which is behind `from`. */
  #raise(step: number, by: number, from = 0): number {
    const steps = this.#steps;
    let place = from;
    while (place < steps.length && steps[place]! < step) place += 2;
    if (steps[place] === step) steps[place + 1]! += by;
    else steps.splice(place, 0, step, by);
    return place;
  }
}

/** The longest call of a step. */
export function boundMs(step: number): number {
  return FIRST_MS * 2 ** (step / STEPS_AN_OCTAVE);
}

/** Without the noise of the last digits, which would be part of a series' name. */
function secondsOf(step: number): number {
  return Number((boundMs(step) / 1_000).toPrecision(6));
}

/** Of each step but the last, in microseconds. */
const BOUNDS_US = Array.from({ length: LAST_STEP }, (_, step) => boundMs(step) * 1_000);
/** By the bits of a number of microseconds: the first step that may hold it. */
const FIRST_STEPS = Array.from({ length: 32 }, (_, bits) => {
  const first = BOUNDS_US.findIndex((bound) => bound >= 2 ** (bits - 1));
  return first < 0 ? LAST_STEP : first;
});

/** Asked at each call: a logarithm would take longer than all else. */
function stepOf(us: number): number {
  if (us > BOUNDS_US[LAST_STEP - 1]!) return LAST_STEP;
  let step = FIRST_STEPS[32 - Math.clz32(us)]!;
  while (us > BOUNDS_US[step]!) step++;
  return step;
}

/** Why nobody has counted this. `callsMax`: more than one caller makes meanwhile. */
export function callTimesProblem(row: CallTimesRow, callsMax: number): string | undefined {
  const { failures, clientErrors, sumUs, maxUs, steps } = row;
  if (steps.length % 2 !== 0) return 'a step without a count';
  let count = 0;
  let last = -1;
  for (let i = 0; i < steps.length; i += 2) {
    const step = steps[i]!;
    if (step <= last || step > LAST_STEP || steps[i + 1]! < 1) return 'steps that there are not';
    count += steps[i + 1]!;
    last = step;
  }
  if (count < 1 || count > callsMax) return `${count} calls`;
  if (failures > count) return 'more failures than calls';
  if (failures + clientErrors > count) return 'more failures and client errors than calls';
  const isSum = sumUs >= maxUs && sumUs <= count * maxUs;
  return isSum && stepOf(maxUs) === last ? undefined : 'times that do not add up';
}
