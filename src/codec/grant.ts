/**
 * Parses and formats RBAC grants. "read /config" covers a node and its subtree, "register web"
 * covers one service, "read web-*" covers services with that name prefix, and "read *" covers all
 * services.
 */
import { VERBS, type Verb } from '../model/access.js';
import { isWithin, nameProblem, pathProblem } from '../model/path.js';
import { SERVICES_ROOT, servicePath } from './instance.js';

export interface Grant {
  readonly verb: Verb;
  readonly path: string;
  /**
   * If true, the grant covers every path that starts with `path`, not only at a segment boundary.
   */
  readonly isPrefix: boolean;
}

/** Parses a grant. Returns an error message if the text is invalid. */
export function parseGrant(text: string): Grant | string {
  const [word = '', place, ...rest] = text.split(' ');
  const verb = VERBS.find((known) => known === word);
  if (verb === undefined) return `"${text}" must begin with one of ${VERBS.join(', ')}`;
  if (place === undefined || rest.length > 0)
    return `"${text}" must name exactly one resource: a path, a service, or * for all services`;
  const found = placeOf(place);
  return typeof found === 'string' ? `"${text}": ${found}` : { verb, ...found };
}

export function covers({ path, isPrefix }: Grant, wanted: string): boolean {
  return isPrefix ? wanted.startsWith(path) : isWithin(wanted, path);
}

/** Formats the grant that would allow `verb` on `path`, in the syntax that operators write. */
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
