/**
 * Parses and formats RBAC grants. "read /config" covers a node and its subtree, "register web"
 * covers one service, "read web-*" covers services with that name prefix, and "read *" covers all
 * services.
 */
import { VERBS, type Verb } from '../model/access.js';
import { isWithin, validateName, validatePath } from '../model/path.js';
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
  const [verbText = '', resource, ...extraWords] = text.split(' ');
  const verb = VERBS.find((candidate) => candidate === verbText);
  if (verb === undefined) return `"${text}" must begin with one of ${VERBS.join(', ')}`;
  if (resource === undefined || extraWords.length > 0)
    return `"${text}" must name exactly one resource: a path, a service, or * for all services`;
  const parsedResource = parseResource(resource);
  return typeof parsedResource === 'string'
    ? `"${text}": ${parsedResource}`
    : { verb, ...parsedResource };
}

export function grantCovers({ path, isPrefix }: Grant, requestedPath: string): boolean {
  return isPrefix ? requestedPath.startsWith(path) : isWithin(requestedPath, path);
}

/** Formats the grant that would allow `verb` on `path`, in the syntax that operators write. */
export function formatGrant(verb: Verb, path: string): string {
  const [service, ...subSegments] = path.slice(SERVICES_ROOT.length + 1).split('/');
  const isService = path.startsWith(`${SERVICES_ROOT}/`) && subSegments.length < 2;
  return `${verb} ${path === SERVICES_ROOT ? '*' : isService ? service : path}`;
}

function parseResource(resource: string): Omit<Grant, 'verb'> | string {
  if (resource.startsWith('/'))
    return validatePath(resource) ?? { path: resource, isPrefix: false };
  if (resource === '*') return { path: SERVICES_ROOT, isPrefix: false };
  const isPrefix = resource.endsWith('*');
  const name = isPrefix ? resource.slice(0, -1) : resource;
  return validateName(name) ?? { path: servicePath(name), isPrefix };
}
