/**
 * Resolves the host names of instances for templates. A proxy that resolves them itself rejects its
 * whole file if one fails, and may hang meanwhile. Invariant: a lookup delays at most one render,
 * and by a bounded time.
 */
import type { LookupAddress } from 'node:dns';
import { validateAddress } from '../../../common/codec/instance-address.js';
import type { Time } from '../../../common/lib/environment.js';
import { withTimeout } from '../../../common/lib/time/timeout.js';
import { PENDING_LOOKUPS_MAX } from '../../limits.js';

/** How long the result of a lookup is used. The system resolver does not report TTLs. */
export const LOOKUP_TTL_MS = 5_000;
/** How long a render waits for the first lookup of a name. */
const LOOKUP_WAIT_MS = 2_000;

/** The IP address of a host name, or the reason why it has none. */
type Resolution = { readonly ip: string } | { readonly ip?: undefined; readonly error: string };

export type Resolutions = ReadonlyMap<string, Resolution>;

interface Entry {
  resolution: Resolution;
  /** Infinity while a lookup is in progress. */
  expiresAtMs: number;
}

type Lookup = (name: string) => Promise<readonly LookupAddress[]>;

export class HostResolver {
  readonly #time: Time;
  readonly #lookup: Lookup;
  /** The names of the last call of `resolve`. */
  #entries = new Map<string, Entry>();
  #pendingCount = 0;

  constructor(time: Time, lookup: Lookup) {
    this.#time = time;
    this.#lookup = lookup;
  }

  get hasNames(): boolean {
    return this.#entries.size > 0;
  }

  /**
   * Returns the last known resolution of each name. An expired one is refreshed in the background,
   * for a later call. Never rejects.
   */
  async resolve(names: Iterable<string>): Promise<Resolutions> {
    const previousEntries = this.#entries;
    this.#entries = new Map();
    const firstLookups: Promise<void>[] = [];
    for (const name of new Set(names)) {
      const known = previousEntries.get(name);
      const entry = known ?? { resolution: { error: 'no response from DNS' }, expiresAtMs: 0 };
      this.#entries.set(name, entry);
      const isDue = entry.expiresAtMs <= this.#time.nowMs();
      if (!isDue || this.#pendingCount >= PENDING_LOOKUPS_MAX) continue;
      const lookup = this.#refresh(name, entry);
      if (known === undefined) firstLookups.push(lookup);
    }
    await withTimeout(this.#time, LOOKUP_WAIT_MS, Promise.all(firstLookups));
    return new Map([...this.#entries].map(([name, { resolution }]) => [name, resolution]));
  }

  async #refresh(name: string, entry: Entry): Promise<void> {
    entry.expiresAtMs = Number.POSITIVE_INFINITY;
    this.#pendingCount++;
    try {
      entry.resolution = chooseIp(await this.#lookup(name));
    } catch (error) {
      const { code = String(error) } = error as NodeJS.ErrnoException;
      // Keep the last address unless the name is gone, so that a DNS outage empties no file.
      if (code === 'ENOTFOUND' || entry.resolution.ip === undefined)
        entry.resolution = { error: code };
    }
    this.#pendingCount--;
    entry.expiresAtMs = this.#time.nowMs() + LOOKUP_TTL_MS;
  }
}

/** Prefers IPv4, and ignores the order of the records, so that round-robin DNS causes no reloads. */
function chooseIp(addresses: readonly LookupAddress[]): Resolution {
  const [first] = addresses
    .filter(({ address }) => validateAddress(address) === undefined)
    .sort((a, b) => a.family - b.family || a.address.localeCompare(b.address));
  return first === undefined ? { error: 'no usable address' } : { ip: first.address };
}
