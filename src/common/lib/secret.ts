/**
 * Redacting wrapper for tokens, keys and passwords. A secret prints as `•••` however it is logged
 * or serialized; only `reveal` returns its value.
 */

const REDACTED = '•••';

export class Secret<Value = string> {
  readonly #value: Value;

  constructor(value: Value) {
    this.#value = value;
  }

  /**
   * Returns the secret value for its intended recipient. Never put the result into a message, a log
   * or an error.
   */
  reveal(): Value {
    return this.#value;
  }

  toString(): string {
    return REDACTED;
  }

  toJSON(): string {
    return REDACTED;
  }

  /** Redacts the value in the output of `console.log` and in printed errors. */
  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return REDACTED;
  }
}
