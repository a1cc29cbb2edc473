/** What must not be seen: a token, a key, a password. Printed in whatever way, it is `•••`; only `reveal` gives it. */

const SHOWN = '•••';

export class Secret<Value = string> {
  readonly #value: Value;

  constructor(value: Value) {
    this.#value = value;
  }

  /** For whom it is meant. Never into a message, a log or an error. */
  reveal(): Value {
    return this.#value;
  }

  toString(): string {
    return SHOWN;
  }

  toJSON(): string {
    return SHOWN;
  }

  /** What `console.log` and errors show. */
  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return SHOWN;
  }
}
