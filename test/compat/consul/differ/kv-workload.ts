/**
 * Random valid requests to `/v1/kv` and `/v1/txn`, on few keys, so that they often collide. The
 * workload is not exhaustive: Consul 1.7.3 was seen to panic under a broader one.
 */
import type { Random } from '../../../../src/common/lib/environment.js';
import { indexAt, type Request, type Response, type Workload } from './request.js';

const COMMON_SEGMENTS = ['a', 'ab', 'a-b', 'b'];
const RARE_SEGMENTS = ['.lock', '%', '%25', 'é', '😀', 'a b', 'x:y,z', 'a\\b', 'q?#&+', '"<'];
const VALUES = ['', 'x', 'y', '{"a":1}', '\0\xff\n'].map((text) => Buffer.from(text, 'latin1'));
const KEYS_PER_SEQUENCE = 10;
const TXN_VERBS = [
  'set',
  'set',
  'set',
  'cas',
  'get',
  'get-tree',
  'delete',
  'delete-cas',
  'check-index',
  'check-not-exists',
];

interface Pair {
  readonly Key: string;
  readonly ModifyIndex: number;
}

export class KvWorkload implements Workload {
  readonly reset: readonly Request[] = [{ method: 'DELETE', path: '/v1/kv/?recurse' }];
  readonly #random: Random;
  readonly #keys: readonly string[];
  /** The step of each key's last seen ModifyIndex, which may be out of date. */
  readonly #modified = new Map<string, number>();

  constructor(random: Random) {
    this.#random = random;
    this.#keys = Array.from({ length: KEYS_PER_SEQUENCE }, () => this.#createKey());
  }

  next(): Request {
    const roll = this.#random.below(100);
    if (roll < 25) return this.#put();
    if (roll < 35) return this.#delete();
    if (roll < 55) return this.#get();
    return roll < 80 ? this.#list() : this.#transaction();
  }

  observe({ method }: Request, { body }: Response): void {
    if (method !== 'GET' || !Array.isArray(body)) return;
    for (const pair of body as (Pair | string)[])
      if (typeof pair !== 'string') this.#modified.set(pair.Key, pair.ModifyIndex);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  #createKey(): string {
    const segments = Array.from({ length: 1 + this.#random.below(3) }, () =>
      this.#pick(this.#oneIn(6) ? RARE_SEGMENTS : COMMON_SEGMENTS),
    );
    return segments.join('/') + (this.#oneIn(6) ? '/' : '');
  }

  /** Returns the start of a key. A final "." would be a dot segment, which Consul redirects. */
  #prefix(): string {
    const characters = [...this.#pick(this.#keys)];
    const length = this.#oneIn(10) ? 0 : 1 + this.#random.below(characters.length);
    return characters.slice(0, length).join('').replace(/\.$/, '.l');
  }

  #index(key: string): string | number {
    const step = this.#modified.get(key);
    return step === undefined || this.#oneIn(5) ? 0 : indexAt(step);
  }

  #path(key: string, ...options: readonly (string | false)[]): string {
    const encoded = encodeURIComponent(key);
    const query = options.filter(Boolean).join('&');
    return `/v1/kv/${this.#oneIn(5) ? encoded : encoded.replaceAll('%2F', '/')}?${query}`;
  }

  #flag(name: string): string {
    return name + this.#pick(['', '', '=', '=1', '=True', '=false']);
  }

  #readOptions(): (string | false)[] {
    const index = this.#oneIn(10) && `index=${this.#index(this.#pick(this.#keys))}&wait=2ms`;
    return [this.#pick([false, false, 'stale', 'consistent', 'dc=dc1'] as const), index];
  }

  #put(): Request {
    const key = this.#pick(this.#keys);
    const path = this.#path(
      key,
      this.#oneIn(3) && `cas=${this.#index(key)}`,
      this.#oneIn(10) && 'flags=0',
    );
    return { method: 'PUT', path, body: this.#pick(VALUES) };
  }

  #delete(): Request {
    if (this.#oneIn(4))
      return { method: 'DELETE', path: this.#path(this.#prefix(), this.#flag('recurse')) };
    const key = this.#pick(this.#keys);
    return { method: 'DELETE', path: this.#path(key, this.#oneIn(2) && `cas=${this.#index(key)}`) };
  }

  #get(): Request {
    const key = (this.#oneIn(5) && this.#prefix()) || this.#pick(this.#keys);
    const raw = this.#oneIn(5) && this.#flag('raw');
    return { method: 'GET', path: this.#path(key, raw, ...this.#readOptions()) };
  }

  #list(): Request {
    const mode = this.#flag(this.#pick(['recurse', 'keys']));
    const separator =
      this.#oneIn(2) && `separator=${this.#pick(['/', '%2F', '-', 'b/', '', '%C3%A9'])}`;
    return {
      method: 'GET',
      path: this.#path(this.#prefix(), mode, separator, ...this.#readOptions()),
    };
  }

  #transaction(): Request {
    const operations = Array.from({ length: this.#random.below(6) }, (_, i) => {
      const Verb = i === 0 && this.#oneIn(6) ? 'delete-tree' : this.#pick(TXN_VERBS);
      const Key = Verb.endsWith('-tree') ? this.#prefix() : this.#pick(this.#keys);
      const Value = this.#pick(VALUES).toString('base64');
      return { KV: { Verb, Key, Value, Index: this.#index(Key) } };
    });
    return { method: 'PUT', path: '/v1/txn', body: JSON.stringify(operations) };
  }
}
