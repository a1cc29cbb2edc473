/**
 * Block coverage of the product code, from V8's precise coverage. The fuzzer keeps an input if it
 * reaches a new block. V8 counts only whole functions for code compiled before coverage starts, so
 * create this object before importing the targets.
 */
import { type Profiler, Session } from 'node:inspector';

type Answer = Profiler.TakePreciseCoverageReturnType;

export class Coverage {
  readonly #session = new Session();
  readonly #seen = new Set<string>();
  readonly #isOurs: (url: string) => boolean;

  constructor(isOurs = (url: string) => url.includes('/src/')) {
    this.#isOurs = isOurs;
    this.#session.connect();
    this.#post('Profiler.enable');
    this.#post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  }

  get blocks(): number {
    return this.#seen.size;
  }

  /** Returns the blocks that ran since the last call and have not been passed to `remember()`. */
  takeNew(): readonly string[] {
    const { result } = this.#post('Profiler.takePreciseCoverage') as Answer;
    const ours = result.filter(({ url }) => this.#isOurs(url));
    return ours.flatMap(blocksThatRan).filter((block) => !this.#seen.has(block));
  }

  remember(blocks: readonly string[]): void {
    for (const block of blocks) this.#seen.add(block);
  }

  close(): void {
    this.#session.disconnect();
  }

  /** Calls the inspector. An in-process inspector session responds synchronously. */
  #post(method: string, parameters: object = {}): unknown {
    let answer: unknown;
    let failure: Error | null = null;
    this.#session.post(method, parameters, (error, result) => {
      failure = error;
      answer = result;
    });
    if (failure !== null) throw failure;
    return answer;
  }
}

/**
 * Identifies each executed block by its start offset, because its reported end depends on how often
 * adjacent blocks ran.
 */
function blocksThatRan({ url, functions }: Profiler.ScriptCoverage): string[] {
  return functions.flatMap(({ ranges }) =>
    ranges.filter(({ count }) => count > 0).map(({ startOffset }) => `${url}:${startOffset}`),
  );
}
