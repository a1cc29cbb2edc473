/**
 * Computes a state digest by streaming over encoded rows, without building the state. The result
 * must equal `Tree.digest` after loading the same rows.
 */
import { decodeRow, isNodeRow } from '../../common/codec/checkpoint-row.js';
import { Digest } from './dirty-tracking.js';
import { SessionRecord } from './sessions.js';

export class StoredDigest {
  readonly #digest = new Digest();
  #isDamaged = false;

  /**
   * Adds an encoded checkpoint row to the digest. Session rows are decoded first, because their
   * stored request results are hashed individually. All other rows are hashed as raw bytes.
   */
  add(key: Uint8Array, value: Uint8Array): void {
    const isNode = isNodeRow({ key });
    const row = isNode ? undefined : decodeRow({ key, value });
    const session = row?.table === 'session' ? SessionRecord.load(row) : undefined;
    if (session !== undefined) return this.#digest.recount(session);
    if (row?.table === 'session' || (row === undefined && !isNode)) this.#isDamaged = true;
    this.#digest.add(key, value);
  }

  /** Returns the digest, or an empty string if any added row was malformed. */
  toHex(): string {
    return this.#isDamaged ? '' : this.#digest.toHex();
  }
}
