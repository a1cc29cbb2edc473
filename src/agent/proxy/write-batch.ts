/**
 * Runs socket writes together, after all reads of this iteration of the event loop. That takes less
 * CPU time than alternating between them. Each connection has at most one write here.
 */
export class WriteBatch {
  readonly #writes: (() => void)[] = [];

  add(write: () => void): void {
    if (this.#writes.push(write) === 1) setImmediate(() => this.#flush());
  }

  #flush(): void {
    for (const write of this.#writes.splice(0)) write();
  }
}
