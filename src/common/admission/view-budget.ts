/**
 * Bounds the total size of the cached views of a member or an agent. Unused views are evicted first,
 * least recently used first. If those in use are too large, the heaviest client loses its largest.
 * A view counts for the client that put it to use.
 */
import { overloadedError, type RollcallError } from '../model/errors.js';
import { UsageCounter } from './fair-share.js';

export interface BudgetedView {
  /** Frees the view, and fails its readers with the error. It has already left the budget. */
  evict(error: RollcallError): void;
}

export class ViewBudget {
  readonly limit: number;
  used = 0;
  readonly #views = new Map<BudgetedView, { bytes: number; quotaKey: string }>();
  /** Least recently used first. */
  readonly #unused = new Set<BudgetedView>();

  constructor(limitBytes: number) {
    this.limit = limitBytes;
  }

  /** Adds a view, or marks an unused one as used. */
  markUsed(view: BudgetedView, quotaKey: string): void {
    const usage = this.#views.get(view);
    if (usage === undefined) this.#views.set(view, { bytes: 0, quotaKey });
    else if (this.#unused.delete(view)) usage.quotaKey = quotaKey;
  }

  markUnused(view: BudgetedView): void {
    if (this.#views.has(view)) this.#unused.add(view);
  }

  /** Records the size of a view. This may evict any view, including this one. */
  resize(view: BudgetedView, bytes: number): void {
    const usage = this.#views.get(view);
    if (usage === undefined) return;
    this.used += bytes - usage.bytes;
    usage.bytes = bytes;
    while (this.used > this.limit) {
      const [evicted = this.#findHeaviest()] = this.#unused;
      this.delete(evicted);
      const text = `the instance lists that clients read exceed their memory budget of ${Math.round(this.limit / 2 ** 20)} MiB: read fewer services, or give this process more memory`;
      evicted.evict(overloadedError(text));
    }
  }

  delete(view: BudgetedView): void {
    this.used -= this.#views.get(view)?.bytes ?? 0;
    this.#views.delete(view);
    this.#unused.delete(view);
  }

  #findHeaviest(): BudgetedView {
    const totals = new UsageCounter();
    for (const { quotaKey, bytes } of this.#views.values()) totals.add(quotaKey, bytes);
    const [view] = [...this.#views].reduce((heaviest, candidate) => {
      const [a, b] = [heaviest[1], candidate[1]];
      const difference = totals.get(b.quotaKey) - totals.get(a.quotaKey) || b.bytes - a.bytes;
      return difference >= 0 ? candidate : heaviest;
    });
    return view;
  }
}
