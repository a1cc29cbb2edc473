/**
 * Block coverage of the product code, from V8's precise coverage. The fuzzer keeps an input if it
 * reaches a new block. V8 counts only whole functions for code compiled before coverage starts, so
 * create this object before importing the targets.
 */
import { type Profiler, Session } from 'node:inspector';

type CoverageResult = Profiler.TakePreciseCoverageReturnType;

export class Coverage {
  readonly #session = new Session();
  readonly #seenBlocks = new Set<string>();
  readonly #isProductFile: (url: string) => boolean;

  constructor(isProductFile = (url: string) => url.includes('/src/')) {
    this.#isProductFile = isProductFile;
    this.#session.connect();
    this.#post('Profiler.enable');
    this.#post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  }

  get blocks(): number {
    return this.#seenBlocks.size;
  }

  /** Returns the blocks that ran since the last call and have not been passed to `remember()`. */
  takeNew(): readonly string[] {
    const { result } = this.#post('Profiler.takePreciseCoverage') as CoverageResult;
    const productScripts = result.filter(({ url }) => this.#isProductFile(url));
    return productScripts.flatMap(blocksThatRan).filter((block) => !this.#seenBlocks.has(block));
  }

  remember(blocks: readonly string[]): void {
    for (const block of blocks) this.#seenBlocks.add(block);
  }

  close(): void {
    this.#session.disconnect();
  }

  /** Calls the inspector. An in-process inspector session responds synchronously. */
  #post(method: string, parameters: object = {}): unknown {
    let response: unknown;
    let failure: Error | null = null;
    this.#session.post(method, parameters, (error, result) => {
      failure = error;
      response = result;
    });
    if (failure !== null) throw failure;
    return response;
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
