/** Request statistics for one kind of caller: counts, failure reasons and latencies. */

export class Tally {
  name;
  requests = 0;
  failures = 0;
  /** Number of attempts beyond the first of each request. */
  retries = 0;
  /** Number of failures by error message. */
  reasons = new Map();
  #latenciesMs = [];

  constructor(name) {
    this.name = name;
  }

  /**
   * Runs one request and records its result. `sendRequest` receives a callback to call once per
   * attempt.
   */
  async count(sendRequest) {
    this.requests++;
    let attempts = 0;
    const startMs = performance.now();
    try {
      await sendRequest(() => attempts++);
      this.#latenciesMs.push(performance.now() - startMs);
    } catch (error) {
      this.failures++;
      const reason = error?.cause?.message ?? error?.message ?? String(error);
      this.reasons.set(reason, (this.reasons.get(reason) ?? 0) + 1);
    }
    this.retries += Math.max(0, attempts - 1);
  }

  lines() {
    const sorted = this.#latenciesMs.sort((a, b) => a - b);
    const percentile = (fraction) =>
      sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * fraction))];
    const formatMs = (value) => `${(value ?? Number.NaN).toFixed(1)} ms`;
    const { name, requests, failures, retries } = this;
    return [
      `${name}: ${requests} requests, ${failures} failed, ${retries} retries, ` +
        `p50 ${formatMs(percentile(0.5))}, p99 ${formatMs(percentile(0.99))}, longest ${formatMs(sorted.at(-1))}`,
      ...[...this.reasons].map(([reason, count]) => `  ${count} × ${reason}`),
    ];
  }
}
