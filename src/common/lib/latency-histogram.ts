/**
 * Mergeable latency histogram with call and failure counts, shared by clients, members and metrics.
 * Its logarithmic buckets ("steps") range from 0.1 ms to one minute, with four per doubling of
 * latency. Merging is lossless. Invariant: the count, failures and maximum are exact, and a
 * quantile is accurate to within one bucket.
 *
 * Untimed calls, which come from xDS load reports, are counted apart from all other fields: they
 * have no latency, and their failures include client errors. So are connects, which say nothing
 * about the responses of a server.
 */

const STEPS_PER_OCTAVE = 4;
const FIRST_BOUND_MS = 0.1;
/** Index of the histogram's overflow bucket, for calls that took longer than a minute. */
export const LAST_STEP = 78;

/**
 * Indexes of the histogram buckets whose bounds are exported to Prometheus, from 0.4 ms to 26 s.
 * Only every fourth is exported, because each adds one series per service.
 */
const BUCKET_STEPS = Array.from({ length: 17 }, (_, i) => STEPS_PER_OCTAVE * (i + 2));

/** The plain-data form of a latency histogram, as sent over the wire and stored by members. */
export interface CallTimesRow {
  readonly failures: number;
  /** Responses with a 4xx status or its gRPC equivalent. They are not among the failures. */
  readonly clientErrors: number;
  readonly sumUs: number;
  readonly maxUs: number;
  /**
   * Sparse histogram as a flat list of (bucket index, count) pairs, in ascending index order. Empty
   * buckets are omitted.
   */
  readonly steps: readonly number[];
  /** Calls of which only success or failure is known. They are in no other field. Default: 0. */
  readonly untimedCalls?: number;
  /** The untimed calls that ended with any status other than OK. Default: 0. */
  readonly untimedFailures?: number;
  /** Attempts to open a connection whose requests are not seen. They are not calls. Default: 0. */
  readonly connects?: number;
  /** The connects that failed. They are not among the failures. Default: 0. */
  readonly failedConnects?: number;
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
  untimedCalls = 0;
  untimedFailures = 0;
  connects = 0;
  failedConnects = 0;
  /**
   * The non-empty histogram buckets as flat (bucket index, count) pairs. There are usually only a
   * few.
   */
  #steps: number[] = [];

  /** Records one call. An invalid duration (negative, NaN or too large) counts as 0. */
  add(ms: number, hasFailed: boolean, isClientError = false): void {
    const us = ms > 0 && ms < Number.MAX_SAFE_INTEGER / 1_000 ? Math.round(ms * 1_000) : 0;
    this.count++;
    if (hasFailed) this.failures++;
    else if (isClientError) this.clientErrors++;
    this.sumUs += us;
    if (us > this.maxUs) this.maxUs = us;
    this.#incrementStep(findStep(us), 1);
  }

  addConnect(hasFailed: boolean): void {
    this.connects++;
    if (hasFailed) this.failedConnects++;
  }

  merge(row: CallTimesRow): void {
    const { failures, clientErrors, sumUs, maxUs, steps } = row;
    this.untimedCalls += row.untimedCalls ?? 0;
    this.untimedFailures += row.untimedFailures ?? 0;
    this.connects += row.connects ?? 0;
    this.failedConnects += row.failedConnects ?? 0;
    this.failures += failures;
    this.clientErrors += clientErrors;
    this.sumUs += sumUs;
    if (maxUs > this.maxUs) this.maxUs = maxUs;
    let position = 0;
    for (let i = 0; i < steps.length; i += 2) {
      this.count += steps[i + 1]!;
      position = this.#incrementStep(steps[i]!, steps[i + 1]!, position);
    }
  }

  /** The number of calls, timed or not. */
  get allCalls(): number {
    return this.count + this.untimedCalls;
  }

  /** The number of failed calls, timed or not. It must not be used to evaluate health. */
  get allFailures(): number {
    return this.failures + this.untimedFailures;
  }

  /** The number of calls and connects. */
  get volume(): number {
    return this.allCalls + this.connects;
  }

  get steps(): readonly number[] {
    return this.#steps;
  }

  get row(): CallTimesRow {
    const { failures, clientErrors, sumUs, maxUs, untimedCalls, untimedFailures } = this;
    const { connects, failedConnects } = this;
    return {
      failures,
      clientErrors,
      sumUs,
      maxUs,
      steps: [...this.#steps],
      ...(untimedCalls > 0 && { untimedCalls, untimedFailures }),
      ...(connects > 0 && { connects, failedConnects }),
    };
  }

  clear(): void {
    this.count = 0;
    this.failures = 0;
    this.clientErrors = 0;
    this.sumUs = 0;
    this.maxUs = 0;
    this.untimedCalls = 0;
    this.untimedFailures = 0;
    this.connects = 0;
    this.failedConnects = 0;
    this.#steps = [];
  }

  /** Cumulative Prometheus buckets with upper bounds in seconds, each twice the previous one. */
  get buckets(): readonly { readonly le: number | '+Inf'; readonly count: number }[] {
    const finiteBuckets = BUCKET_STEPS.map((step) => {
      let count = 0;
      for (let i = 0; i < this.#steps.length && this.#steps[i]! <= step; i += 2)
        count += this.#steps[i + 1]!;
      return { le: boundSeconds(step), count };
    });
    return [...finiteBuckets, { le: '+Inf', count: this.count }];
  }

  /**
   * Returns the latency at the given quantile in milliseconds, rounded up to its histogram bucket's
   * upper bound, or 0 if there are no calls.
   */
  quantileMs(quantile: number): number {
    const longestMs = this.maxUs / 1_000;
    let remainingRank = Math.ceil(quantile * this.count);
    for (let i = 0; i < this.#steps.length; i += 2) {
      remainingRank -= this.#steps[i + 1]!;
      const step = this.#steps[i]!;
      if (remainingRank <= 0)
        return step === LAST_STEP ? longestMs : Math.min(boundMs(step), longestMs);
    }
    return longestMs;
  }

  /**
   * Adds `amount` to the count of histogram bucket `step`, and returns the bucket's position in the
   * sparse list. The search starts at `from`.
   */
  #incrementStep(step: number, amount: number, from = 0): number {
    const steps = this.#steps;
    let position = from;
    while (position < steps.length && steps[position]! < step) position += 2;
    if (steps[position] === step) steps[position + 1]! += amount;
    else steps.splice(position, 0, step, amount);
    return position;
  }
}

/** Returns the upper bound of a histogram bucket (step) in milliseconds. */
export function boundMs(step: number): number {
  return FIRST_BOUND_MS * 2 ** (step / STEPS_PER_OCTAVE);
}

/**
 * Returns a histogram bucket's upper bound in seconds, rounded because it becomes the Prometheus
 * `le` label.
 */
function boundSeconds(step: number): number {
  return Number((boundMs(step) / 1_000).toPrecision(6));
}

/** The upper bound of every histogram bucket except the overflow bucket, in microseconds. */
const BOUNDS_US = Array.from({ length: LAST_STEP }, (_, step) => boundMs(step) * 1_000);
/**
 * Lookup table from the bit length of a duration in microseconds to the first histogram bucket that
 * can contain it.
 */
const FIRST_STEPS = Array.from({ length: 32 }, (_, bits) => {
  const firstStep = BOUNDS_US.findIndex((bound) => bound >= 2 ** (bits - 1));
  return firstStep < 0 ? LAST_STEP : firstStep;
});

/**
 * Returns the index of the histogram bucket for a duration. It runs on every call, so it uses table
 * lookups instead of a logarithm.
 */
function findStep(us: number): number {
  if (us > BOUNDS_US[LAST_STEP - 1]!) return LAST_STEP;
  let step = FIRST_STEPS[32 - Math.clz32(us)]!;
  while (us > BOUNDS_US[step]!) step++;
  return step;
}

/**
 * Returns an error message if a reported histogram is inconsistent. `callsMax` is the most calls
 * that one caller can plausibly report.
 */
export function validateCallTimes(row: CallTimesRow, callsMax: number): string | undefined {
  const {
    failures,
    clientErrors,
    sumUs,
    maxUs,
    steps,
    untimedCalls = 0,
    untimedFailures = 0,
    connects = 0,
    failedConnects = 0,
  } = row;
  if (steps.length % 2 !== 0) return 'a histogram step has no count';
  let count = 0;
  let previousStep = -1;
  for (let i = 0; i < steps.length; i += 2) {
    const step = steps[i]!;
    if (step <= previousStep || step > LAST_STEP || steps[i + 1]! < 1)
      return 'histogram steps are out of order, out of range or empty';
    count += steps[i + 1]!;
    previousStep = step;
  }
  const volume = count + untimedCalls + connects;
  if (volume < 1 || volume > callsMax) return `implausible call count ${volume}`;
  if (failedConnects > connects) return 'more failed connects than connects';
  if (failures > count || untimedFailures > untimedCalls) return 'more failures than calls';
  if (failures + clientErrors > count) return 'more failures and client errors than calls';
  const isSumPlausible = sumUs >= maxUs && sumUs <= count * maxUs;
  return isSumPlausible && (count === 0 || findStep(maxUs) === previousStep)
    ? undefined
    : 'the latency sum or maximum does not match the histogram';
}
