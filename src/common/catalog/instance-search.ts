/** Matches instances and departures against the text of a search box. Pure. */
import { formatHostPort } from '../lib/net/address.js';
import type { Instance } from '../model/instance.js';

type Searchable = Pick<Instance, 'service' | 'id' | 'address' | 'port'> &
  Partial<Pick<Instance, 'zone' | 'tags' | 'annotations'>> & { readonly host?: string | undefined };

/** Returns whether a property of the instance contains `text`, which must be in lower case. */
export function matchesInstance(instance: Searchable, text: string): boolean {
  return listTerms(instance, text).some((term) => term.toLowerCase().includes(text));
}

/** Returns whether a property of the instance equals `text`, which must be in lower case. */
export function matchesInstanceExactly(instance: Searchable, text: string): boolean {
  const terms = [...listTerms(instance, text), instance.address, String(instance.port)];
  return terms.some((term) => term.toLowerCase() === text);
}

/** The service counts only in "service/id", or its name would match all of its instances. */
function listTerms(instance: Searchable, text: string): string[] {
  const { service, id, address, port, host = '', annotations, zone = '', tags = {} } = instance;
  return [
    text.includes('/') ? `${service}/${id}` : id,
    formatHostPort(address, port),
    host,
    annotations?.host ?? '',
    zone,
    ...Object.entries(tags).map(([name, value]) => `${name}=${value}`),
  ];
}
