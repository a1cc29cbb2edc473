/**
 * Index of service names for DNS, kept up to date by a watch. Queries for nonexistent names are
 * resolved from this index, so a flood of them costs no more than handling the packets.
 */

import { attachContained, type CallContext, type CallSink } from '../../api/fault-isolation.js';
import { refusalIn } from '../../api/operation.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import { groupBy } from '../../lib/collections/group-by.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import type { RollcallError } from '../../model/errors.js';
import { nameOf, parentPath } from '../../model/path.js';
import type { Attachment, Delivery } from '../../server/service.js';
import type { Directory } from './names.js';

const WATCH = { type: 'watch', id: 1, watch: 1, timeoutMs: 0 } as const;
const AGAIN_MS = 250;

export class LiveDirectory implements CallSink {
  readonly #context: CallContext;
  #names = new Set<string>();
  /** The names received so far in a snapshot that is still incomplete. */
  #coming: Set<string> | undefined;
  /** Lookup tables keyed by normalized name, rebuilt lazily on the first query after a change. */
  #index: Index | undefined;
  #attachment: Attachment | undefined;
  #isWhole = false;
  /** Whether a leader has confirmed this member's state since the member started. */
  #isVouched = false;
  #isClosed = false;
  /** Callbacks to call once, when the index becomes ready. */
  readonly #waiting = new Set<() => void>();

  constructor(context: CallContext) {
    this.#context = context;
    this.#begin();
  }

  get isKnown(): boolean {
    return this.#isWhole && this.#isVouched;
  }

  /**
   * Calls `callback` once when the index becomes ready. Returns a function that cancels the wait.
   */
  whenKnown(tell: () => void): () => void {
    this.#waiting.add(tell);
    return () => void this.#waiting.delete(tell);
  }

  /**
   * Returns the index as one client sees it. Services that the client may not read appear not to
   * exist.
   */
  filter(mayRead: (service: string) => boolean): Directory {
    return {
      find: (name) => {
        const found = this.#indexed().services.get(spelling(name))?.filter(mayRead);
        return found?.find((one) => one.toLowerCase() === name) ?? found?.[0];
      },
      endsSome: (name) => this.#indexed().ends.get(spelling(name))?.some(mayRead) === true,
    };
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) this.#take(delivery);
    if (!this.isKnown) return;
    for (const tell of [...this.#waiting]) tell();
    this.#waiting.clear();
  }

  unsentBytes(): number {
    return 0;
  }

  /**
   * Restarts the watch after a failure. The existing names are served until the new watch replaces
   * them.
   */
  fail(_: RollcallError): void {
    const { ports } = this.#context;
    const ended = this.#attachment;
    this.#attachment = undefined;
    this.#coming = undefined;
    ports.defer(() => ended?.close('local'));
    if (!this.#isClosed) ports.after(AGAIN_MS, () => this.#begin());
  }

  close(): void {
    this.#isClosed = true;
    this.#attachment?.close('local');
  }

  #begin(): void {
    if (this.#isClosed) return;
    const { service } = this.#context;
    this.#isVouched ||= Number.isFinite(service.status().confirmationAgeMs);
    const party = { identities: [MEMBER_ITSELF], ordered: false };
    this.#attachment = attachContained(this.#context, party, this);
    this.#attachment.submit([
      { ...WATCH, path: SERVICES_ROOT, scope: 'children', start: 'snapshot' },
    ]);
  }

  #take(delivery: Delivery): void {
    const refusal = refusalIn(delivery);
    if (refusal !== undefined) return this.fail(refusal.error);
    switch (delivery.type) {
      case 'snapshot':
        if (delivery.restarted) this.#coming = undefined;
        this.#coming ??= new Set();
        for (const { path } of delivery.nodes) this.#note(path, true);
        if (delivery.complete) this.#replace(this.#coming);
        return;
      case 'events':
        for (const { type, path } of delivery.batch.events) this.#note(path, type !== 'deleted');
        return;
      case 'live':
        this.#isVouched = true;
        return;
      default:
        return;
    }
  }

  #note(path: string, isThere: boolean): void {
    if (parentPath(path) !== SERVICES_ROOT) return;
    const names = this.#coming ?? this.#names;
    if (isThere) names.add(nameOf(path));
    else names.delete(nameOf(path));
    if (names === this.#names) this.#index = undefined;
  }

  #replace(names: Set<string>): void {
    this.#names = names;
    this.#coming = undefined;
    this.#index = undefined;
    this.#isWhole = true;
  }

  #indexed(): Index {
    this.#index ??= indexOf(this.#names);
    return this.#index;
  }
}

interface Index {
  readonly services: ReadonlyMap<string, readonly string[]>;
  /** Services by each suffix that follows a dot in their names. */
  readonly ends: ReadonlyMap<string, readonly string[]>;
}

function indexOf(names: Iterable<string>): Index {
  const services = groupBy(names, spelling);
  const ends = new Map<string, string[]>();
  for (const [key, spellings] of services)
    for (let dot = key.indexOf('.'); dot >= 0; dot = key.indexOf('.', dot + 1)) {
      const end = key.slice(dot + 1);
      if (!ends.has(end)) ends.set(end, []);
      ends.get(end)!.push(...spellings);
    }
  return { services, ends };
}

/**
 * Normalizes a name for lookup. "_" is treated as "-" because Java rejects host names that contain
 * "_".
 */
const spelling = (name: string): string => name.toLowerCase().replaceAll('_', '-');
