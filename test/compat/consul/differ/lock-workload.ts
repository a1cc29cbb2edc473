/** Random requests with sessions, locks and flags. No timer expires during a sequence. */
import type { Random } from '../../../../src/common/lib/environment.js';
import { get, put, type Request, type Response, type Workload } from './request.js';

const FLAGS = ['0', '0', '42', '3304740253564472344', '18446744073709551615'];
const UNKNOWN_SESSION = '00000000-0000-0000-0000-000000000000';
const SESSIONS_MAX = 4;

export class LockWorkload implements Workload {
  readonly reset: readonly Request[] = [{ method: 'DELETE', path: '/v1/kv/?recurse' }];
  readonly #random: Random;
  /** A lock-delay outlasts the reset, so each sequence has its own keys. */
  readonly #prefix: string;
  #sessions = [UNKNOWN_SESSION];
  #writes = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#prefix = `p${random.below(1e9)}/`;
  }

  next(): Request {
    const roll = this.#random.below(100);
    const session = this.#pick(this.#sessions);
    if (roll < 12) return this.#create();
    if (roll < 22) return put(`/v1/session/${this.#pick(['renew', 'destroy'])}/${session}`);
    if (roll < 26) return get(`/v1/session/info/${session}`);
    if (roll < 30) return { method: 'DELETE', path: `/v1/kv/${this.#key()}` };
    if (roll < 50) return get(`/v1/kv/${this.#pick([this.#key(), `${this.#prefix}?recurse`])}`);
    if (roll < 65) return this.#transaction();
    const option = this.#pick(['acquire', 'acquire', 'release', 'none']);
    const path = `/v1/kv/${this.#key()}?${option}=${session}&flags=${this.#pick(FLAGS)}`;
    return { method: 'PUT', path, body: `${this.#writes++}` };
  }

  observe({ path }: Request, { status, body }: Response): void {
    if (path.endsWith('/create') && status === 200)
      this.#sessions = [...this.#sessions, (body as { ID: string }).ID].slice(-SESSIONS_MAX);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #key(): string {
    return this.#prefix + this.#pick(['a', 'b', 'c/.lock']);
  }

  #create(): Request {
    return put('/v1/session/create', {
      Name: this.#pick([undefined, 'x']),
      ttl: this.#pick([undefined, '0s', '600.0s', '24h', '1h', '5s']),
      LockDelay: this.#pick(['0s', '0s', 0, '60000ms', 60]),
      behavior: this.#pick([undefined, 'release', 'delete']),
      checks: this.#pick([undefined, undefined, [], ['serfHealth'], ['unknown']]),
    });
  }

  #transaction(): Request {
    const operations = Array.from({ length: 1 + this.#random.below(3) }, () => ({
      KV: {
        Verb: this.#pick(['lock', 'lock', 'unlock', 'check-session', 'set', 'get', 'delete']),
        Key: this.#key(),
        Value: btoa(`${this.#writes++}`),
        Flags: this.#random.below(2),
        Session: this.#pick(this.#sessions),
      },
    }));
    return put('/v1/txn', operations);
  }
}
