/**
 * Bounds the total size of the cached views of a member or an agent. Unused views are evicted first,
 * least recently used first. If those in use are too large, the heaviest client loses its largest.
 * A view counts for the client that put it to use.
 */
import { overloadedError, type RollcallError } from '../model/errors.js';
import { UsageLedger } from './fair-share.js';

export interface BudgetedView {
  /** Frees the view, and fails its readers with the error. It has already left the budget. */
  evict(error: RollcallError): void;
}

export class ViewBudget {
  readonly #ledger: UsageLedger;
  readonly #views = new Map<BudgetedView, { bytes: number; quotaKey: string }>();
  /** Least recently used first. */
  readonly #unused = new Set<BudgetedView>();

  constructor(limitBytes: number) {
    this.#ledger = new UsageLedger(limitBytes);
  }

  get used(): number {
    return this.#ledger.used;
  }

  /** Adds a view, or marks an unused one as used. */
  markUsed(view: BudgetedView, quotaKey: string): void {
    const usage = this.#views.get(view);
    if (usage === undefined) this.#views.set(view, { bytes: 0, quotaKey });
    else if (this.#unused.delete(view)) {
      this.#ledger.add(usage.quotaKey, -usage.bytes);
      this.#ledger.add(quotaKey, usage.bytes);
      usage.quotaKey = quotaKey;
    }
  }

  markUnused(view: BudgetedView): void {
    if (this.#views.has(view)) this.#unused.add(view);
  }

  /** Records the size of a view. This may evict any view, including this one. */
  resize(view: BudgetedView, bytes: number): void {
    const usage = this.#views.get(view);
    if (usage === undefined) return;
    this.#ledger.add(usage.quotaKey, bytes - usage.bytes);
    usage.bytes = bytes;
    while (this.used > this.#ledger.limit) {
      const [evicted = this.#findHeaviest()] = this.#unused;
      this.delete(evicted);
      const text = `the instance lists that clients read exceed their memory budget of ${Math.round(this.#ledger.limit / 2 ** 20)} MiB: read fewer services, or give this process more memory`;
      evicted.evict(overloadedError(text));
    }
  }

  delete(view: BudgetedView): void {
    const usage = this.#views.get(view);
    if (usage !== undefined) this.#ledger.add(usage.quotaKey, -usage.bytes);
    this.#views.delete(view);
    this.#unused.delete(view);
  }

  #findHeaviest(): BudgetedView {
    let heaviest: BudgetedView | undefined;
    let [clientBytes, viewBytes] = [0, 0];
    this.#views.forEach(({ quotaKey, bytes }, view) => {
      const total = this.#ledger.getUsedBy(quotaKey);
      if ((total - clientBytes || bytes - viewBytes) < 0) return;
      heaviest = view;
      clientBytes = total;
      viewBytes = bytes;
    });
    return heaviest!;
  }
}
