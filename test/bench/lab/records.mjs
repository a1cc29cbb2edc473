/**
 * Records of a load process, one row per request and one per attempt, in typed-array columns that
 * fit in one IPC message. Warm-up requests from before the start are dropped.
 */

const NO_SERVER = -1;
const INITIAL_CAPACITY = 1024;
const REASONS_MAX = 20;

class Column {
  #values;
  length = 0;

  constructor(Type) {
    this.#values = new Type(INITIAL_CAPACITY);
  }

  push(value) {
    if (this.length === this.#values.length) {
      const grown = new this.#values.constructor(this.length * 2);
      grown.set(this.#values);
      this.#values = grown;
    }
    this.#values[this.length++] = value;
  }

  get values() {
    return this.#values.slice(0, this.length);
  }
}

export class Records {
  #request = {
    atMs: new Column(Float64Array),
    latencyMs: new Column(Float64Array),
    lagMs: new Column(Float64Array),
    slot: new Column(Int8Array),
    isOk: new Column(Uint8Array),
  };
  #attempt = { atMs: new Column(Float64Array), slot: new Column(Int8Array) };
  #reasons = new Map();

  /** Records a finished request. `error` is undefined if it succeeded. */
  request({ atMs, latencyMs, lagMs, slot = NO_SERVER, error = undefined }) {
    if (atMs < 0) return;
    const request = this.#request;
    request.atMs.push(atMs);
    request.latencyMs.push(latencyMs);
    request.lagMs.push(lagMs);
    request.slot.push(slot);
    request.isOk.push(error === undefined ? 1 : 0);
    if (error !== undefined) this.#countFailure(error);
  }

  attempt(atMs, serverIndex) {
    if (atMs < 0) return;
    this.#attempt.atMs.push(atMs);
    this.#attempt.slot.push(serverIndex);
  }

  get all() {
    const requests = columnValues(this.#request);
    return {
      requests,
      attempts: columnValues(this.#attempt),
      reasons: Object.fromEntries(this.#reasons),
    };
  }

  #countFailure(error) {
    // Strip times and addresses, so that errors of the same kind are counted together.
    const text = String(error?.message ?? error).replace(/ after .*|\d+\.\d+\.\d+\.\d+:\d+/g, '');
    const reason = [error?.code, text].filter(Boolean).join(' ');
    if (this.#reasons.size >= REASONS_MAX && !this.#reasons.has(reason)) return;
    this.#reasons.set(reason, (this.#reasons.get(reason) ?? 0) + 1);
  }
}

const columnValues = (columns) =>
  Object.fromEntries(Object.entries(columns).map(([name, column]) => [name, column.values]));
