/**
 * Write load generator. It writes at a fixed rate and records the outcome of each write:
 * acknowledged, rejected or unknown. Each write has unique content and creates a new sequential
 * node, so that both lost and duplicated writes can be detected.
 */
import { type Client, type Consistency, isRollcallError } from '../../../src/client/index.js';

export interface WriteLoadOptions {
  readonly perSecond?: number;
  readonly parent?: string;
  /**
   * Number of subdirectories of the parent to spread writes over, round-robin. With 0, writes go to
   * the parent itself.
   */
  readonly folders?: number;
  readonly timeoutMs?: number;
  /** Minimum size of each write's content, in bytes. */
  readonly bytes?: number;
}

/**
 * Differences between the tree's contents and the reported write outcomes. All lists must be empty.
 */
export interface Discrepancies {
  readonly lost: string[];
  readonly twice: string[];
  /** Writes that were reported as not applied but exist in the tree. */
  readonly unwanted: string[];
}

/**
 * Interval at which due writes are sent together. They then share a log round, like writes from
 * many clients; sent one by one, they used half a CPU core.
 */
const TICK_MS = 25;
/** Maximum number of in-flight writes, which bounds the generator's memory use. */
const IN_FLIGHT_MAX = 20_000;

export class WriteLoad {
  /** Time of each acknowledgement, from performance.now(). */
  readonly acknowledgedAtMs: number[] = [];
  readonly failures: string[] = [];
  /** Paths of the parent nodes that the writes go to. */
  readonly folders: readonly string[];
  readonly #client: Client;
  readonly #options: Required<WriteLoadOptions>;
  readonly #acknowledged = new Set<string>();
  readonly #rejected = new Set<string>();
  readonly #inFlight = new Set<Promise<void>>();
  #timer: NodeJS.Timeout | undefined;
  #issuedCount = 0;

  private constructor(client: Client, options: Required<WriteLoadOptions>) {
    this.#client = client;
    this.#options = options;
    const { parent, folders } = options;
    this.folders =
      folders === 0 ? [parent] : Array.from({ length: folders }, (_, i) => `${parent}/${i}`);
  }

  static async start(client: Client, options: WriteLoadOptions = {}): Promise<WriteLoad> {
    const { perSecond = 200, parent = '/load', timeoutMs = 20_000, bytes = 0 } = options;
    const { folders = 0 } = options;
    const load = new WriteLoad(client, { perSecond, parent, folders, timeoutMs, bytes });
    await client.create(parent, '', { timeoutMs });
    if (folders > 0)
      await Promise.all(
        load.folders.map((parentPath) => client.create(parentPath, '', { timeoutMs })),
      );
    load.#run();
    return load;
  }

  get parent(): string {
    return this.#options.parent;
  }

  get count(): number {
    return this.acknowledgedAtMs.length;
  }

  /** Stops writing, and resolves when all in-flight writes have completed. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
  }

  /** Returns the longest gap between acknowledgements that overlaps the given time range. */
  longestGapMs(fromMs: number, toMs: number): number {
    const times = [
      ...this.acknowledgedAtMs.filter(
        (ackedAtMs) => ackedAtMs < toMs || ackedAtMs === this.#lastAckedAtMs,
      ),
      toMs,
    ];
    let longest = 0;
    for (let i = 1; i < times.length; i++) {
      const [before, after] = [times[i - 1]!, times[i]!];
      if (after > fromMs && before < toMs) longest = Math.max(longest, after - before);
    }
    return longest;
  }

  /**
   * Compares the tree with the recorded outcomes. With `session` consistency, it checks the local
   * state of the member that `client` is connected to.
   */
  async compare(client: Client = this.#client, consistency?: Consistency): Promise<Discrepancies> {
    const countsByContent = await this.#countContents(client, consistency);
    const hasCount = (predicate: (count: number) => boolean, content: string) =>
      predicate(countsByContent.get(content) ?? 0);
    return {
      lost: [...this.#acknowledged].filter((content) => hasCount((count) => count === 0, content)),
      twice: [...countsByContent].filter(([, count]) => count > 1).map(([content]) => content),
      unwanted: [...this.#rejected].filter((content) => hasCount((count) => count > 0, content)),
    };
  }

  get #lastAckedAtMs(): number | undefined {
    return this.acknowledgedAtMs.at(-1);
  }

  #run(): void {
    const startMs = performance.now();
    this.#timer = setInterval(() => {
      const dueCount = ((performance.now() - startMs) * this.#options.perSecond) / 1000;
      while (this.#issuedCount < dueCount && this.#inFlight.size < IN_FLIGHT_MAX) {
        this.#write(String(this.#issuedCount++).padEnd(this.#options.bytes, '.'));
      }
    }, TICK_MS);
  }

  #write(content: string): void {
    const { timeoutMs } = this.#options;
    const parentPath = this.folders[this.#issuedCount % this.folders.length];
    const pendingWrite = this.#client
      .create(`${parentPath}/w-`, content, { sequential: true, timeoutMs })
      .then(
        () => {
          this.#acknowledged.add(content);
          this.acknowledgedAtMs.push(performance.now());
        },
        (error: unknown) => this.#recordFailure(content, error),
      )
      .finally(() => void this.#inFlight.delete(pendingWrite));
    this.#inFlight.add(pendingWrite);
  }

  #recordFailure(content: string, error: unknown): void {
    this.failures.push(String(error));
    if (isRollcallError(error) && error.outcome === 'not-applied') this.#rejected.add(content);
  }

  async #countContents(client: Client, consistency?: Consistency): Promise<Map<string, number>> {
    const countsByContent = new Map<string, number>();
    for (const parentPath of this.folders)
      await this.#countContentsUnder(parentPath, countsByContent, client, consistency);
    return countsByContent;
  }

  async #countContentsUnder(
    parentPath: string,
    countsByContent: Map<string, number>,
    client: Client,
    consistency?: Consistency,
  ): Promise<void> {
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await client.list(parentPath, {
        after,
        withData: true,
        timeoutMs: 20_000,
        consistency,
      });
      for (const { data } of page.nodes) {
        const content = Buffer.from(data).toString();
        countsByContent.set(content, (countsByContent.get(content) ?? 0) + 1);
      }
      after = page.next;
    }
  }
}
