/**
 * Grants as operators write them: "read /config" for a node and all below it, "register web" for a service, "read web-*"
 * for those whose names begin so, "read *" for all services.
 */
import { VERBS, type Verb } from '../model/access.js';
import { isWithin, nameProblem, pathProblem } from '../model/path.js';
import { SERVICES_ROOT, servicePath } from './instance.js';

export interface Grant {
  readonly verb: Verb;
  readonly path: string;
  /** Of all paths that begin so, not only at a name's end. */
  readonly isPrefix: boolean;
}

/** A text: why it is none. */
export function parseGrant(text: string): Grant | string {
  const [word = '', place, ...rest] = text.split(' ');
  const verb = VERBS.find((known) => known === word);
  if (verb === undefined) return `"${text}" must begin with one of ${VERBS.join(', ')}`;
  if (place === undefined || rest.length > 0)
    return `"${text}" must name one place: a path, a service, or * for all services`;
  const found = placeOf(place);
  return typeof found === 'string' ? `"${text}": ${found}` : { verb, ...found };
}

export function covers({ path, isPrefix }: Grant, wanted: string): boolean {
  return isPrefix ? wanted.startsWith(path) : isWithin(wanted, path);
}

/** The grant that would allow it, as one writes it. */
export function grantText(verb: Verb, path: string): string {
  const [service, ...below] = path.slice(SERVICES_ROOT.length + 1).split('/');
  const isService = path.startsWith(`${SERVICES_ROOT}/`) && below.length < 2;
  return `${verb} ${path === SERVICES_ROOT ? '*' : isService ? service : path}`;
}

function placeOf(place: string): Omit<Grant, 'verb'> | string {
  if (place.startsWith('/')) return pathProblem(place) ?? { path: place, isPrefix: false };
  if (place === '*') return { path: SERVICES_ROOT, isPrefix: false };
  const isPrefix = place.endsWith('*');
  const name = isPrefix ? place.slice(0, -1) : place;
  return nameProblem(name) ?? { path: servicePath(name), isPrefix };
}
