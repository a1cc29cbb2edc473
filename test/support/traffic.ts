/**
 * Open-loop HTTP load generator. It sends requests through a proxy at a fixed rate, and records
 * which backend responded and which requests failed in which test phase.
 */
const PAUSE_MS = 50;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

export interface Through {
  /** Name of the proxy, used in failure messages. */
  readonly name: string;
  readonly port: number;
}

export class Traffic {
  /** Number of successful responses, keyed by response body. */
  readonly answers = new Map<string, number>();
  readonly failures: string[] = [];
  #isOver = false;
  readonly #done: Promise<void>;

  constructor(proxy: Through, phase: () => string) {
    this.#done = this.#run(proxy, phase);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }

  async #run({ port, name }: Through, phase: () => string): Promise<void> {
    const calls: Promise<void>[] = [];
    while (!this.#isOver) {
      calls.push(
        fetch(`http://127.0.0.1:${port}/`).then(
          async (response) => {
            const text = (await response.text()).trim();
            if (response.ok) this.answers.set(text, (this.answers.get(text) ?? 0) + 1);
            else this.failures.push(`${name}, ${phase()}: ${response.status}`);
          },
          (error: Error) => void this.failures.push(`${name}, ${phase()}: ${error.message}`),
        ),
      );
      await pause(PAUSE_MS);
    }
    await Promise.all(calls);
  }
}
