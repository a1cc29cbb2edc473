/**
 * The digest of a state from its rows as they are stored, added up as they pass, without building the state.
 * Must say what `Tree.digest` says once these rows are loaded.
 */
import { decodeRow, isNodeRow } from '../codec/row.js';
import { Digest } from './dirty-tracking.js';
import { SessionRecord } from './sessions.js';

export class StoredDigest {
  readonly #digest = new Digest();
  #isBroken = false;

  /** A session counts by its head and its outcomes one by one, everything else by its bytes: of nodes nothing else is read. */
  add(key: Uint8Array, value: Uint8Array): void {
    const isNode = isNodeRow({ key });
    const row = isNode ? undefined : decodeRow({ key, value });
    const session = row?.table === 'session' ? SessionRecord.load(row) : undefined;
    if (session !== undefined) return this.#digest.recount(session);
    if (row?.table === 'session' || (row === undefined && !isNode)) this.#isBroken = true;
    this.#digest.add(key, value);
  }

  /** Empty when what was added makes no state. */
  text(): string {
    return this.#isBroken ? '' : this.#digest.text();
  }
}
