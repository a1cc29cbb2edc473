/** Lookup tables from DNS names, which ignore case, to a fixed set of service names. */
import { toHostLabel } from '../../common/lib/net/address.js';
import type { ServiceNameLookup } from './name-parser.js';

export class ServiceNameTable {
  readonly #services: ReadonlyMap<string, readonly string[]>;
  /** Services by each suffix that follows a dot in their names. */
  readonly #bySuffix = new Map<string, string[]>();

  constructor(names: Iterable<string>) {
    this.#services = Map.groupBy(names, toHostLabel);
    for (const [key, spellings] of this.#services)
      for (let dot = key.indexOf('.'); dot >= 0; dot = key.indexOf('.', dot + 1)) {
        const suffix = key.slice(dot + 1);
        if (!this.#bySuffix.has(suffix)) this.#bySuffix.set(suffix, []);
        this.#bySuffix.get(suffix)!.push(...spellings);
      }
  }

  /** Returns the names that differ from `service` only in case. */
  listOtherSpellings(service: string): readonly string[] {
    return (this.#services.get(toHostLabel(service)) ?? []).filter(
      (name) => name !== service && name.toLowerCase() === service.toLowerCase(),
    );
  }

  /** Returns an index in which only the services that pass `mayRead` exist. */
  filter(mayRead: (service: string) => boolean): ServiceNameLookup {
    return {
      find: (name) => {
        const matches = this.#services.get(toHostLabel(name))?.filter(mayRead);
        return matches?.find((service) => service.toLowerCase() === name) ?? matches?.[0];
      },
      hasSuffix: (name) => this.#bySuffix.get(toHostLabel(name))?.some(mayRead) === true,
    };
  }
}
