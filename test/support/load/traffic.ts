/**
 * Open-loop HTTP load generator. It sends requests through a proxy at a fixed rate, and records
 * which backend responded and which requests failed in which test phase.
 */
const REQUEST_INTERVAL_MS = 50;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

export interface ProxyTarget {
  /** Name of the proxy, used in failure messages. */
  readonly name: string;
  readonly port: number;
}

export class TrafficGenerator {
  /** Number of successful responses, keyed by response body. */
  readonly responseCounts = new Map<string, number>();
  readonly failures: string[] = [];
  #isStopped = false;
  readonly #done: Promise<void>;

  constructor(proxy: ProxyTarget, getPhase: () => string) {
    this.#done = this.#run(proxy, getPhase);
  }

  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async #run({ port, name }: ProxyTarget, getPhase: () => string): Promise<void> {
    const calls: Promise<void>[] = [];
    while (!this.#isStopped) {
      calls.push(
        fetch(`http://127.0.0.1:${port}/`).then(
          async (response) => {
            const text = (await response.text()).trim();
            if (response.ok)
              this.responseCounts.set(text, (this.responseCounts.get(text) ?? 0) + 1);
            else this.failures.push(`${name}, ${getPhase()}: ${response.status}`);
          },
          (error: Error) => void this.failures.push(`${name}, ${getPhase()}: ${error.message}`),
        ),
      );
      await pause(REQUEST_INTERVAL_MS);
    }
    await Promise.all(calls);
  }
}
