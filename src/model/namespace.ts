/**
 * Namespaces are parts of one cluster that know nothing of each other: each has a root of its own, beside that of the
 * default one. Within the members a path, or the name of a service, is *full*: it begins with that root. Clients write and
 * read both without it, and no path of theirs can begin so.
 */
import { nameProblem, pathProblem, ROOT } from './path.js';

/** What users call the one that every cluster has; elsewhere it is the empty text. */
export const DEFAULT_NAMESPACE = 'default';

/** In place of how much there is in the whole cluster, for whoever is in a part of it. */
export const HIDDEN_COUNTS = {
  sessions: 0,
  watches: 0,
  nodes: 0,
  ephemerals: 0,
  dataBytes: 0,
  services: 0,
  connections: 0,
  clients: 0,
};

/** The first character of the other roots: paths hold no controls. */
const MARK = '\x7f';
const MARK_CODE = 0x7f;
const SLASH_CODE = 0x2f;
/** No node ever has a path that begins so. */
const NOWHERE = '//';
/** What the identities of tokens begin with. Behind it stands the name, of one of a namespace "staging/ci". */
const TOKEN = 'token:';
/** In small letters, since names of files may not tell them from capitals. */
const NAME = /^[a-z0-9][a-z0-9_.-]{0,63}$/;

/** Why no namespace can be called so. */
export function namespaceProblem(name: string): string | undefined {
  if (NAME.test(name)) return undefined;
  return 'the name of a namespace has up to 64 small letters, digits, "-", "_" and ".", and begins with a letter or digit';
}

/** The empty text for the default one, which may be written out. */
export function asNamespace(name: string): string {
  return name === DEFAULT_NAMESPACE ? '' : name;
}

/** Root of the namespace that a client has chosen, or else of the one that its token belongs to. */
export function rootFor(who: {
  readonly identities: readonly string[];
  readonly namespace?: string | undefined;
}): string {
  return rootOf(who.namespace || boundNamespace(who.identities));
}

/** Whoever shows a token of a namespace is in that one, and in no other. */
export function boundNamespace(identities: readonly string[]): string | undefined {
  for (const identity of identities) {
    const slash = identity.indexOf('/');
    if (slash > 0 && identity.startsWith(TOKEN)) return identity.slice(TOKEN.length, slash);
  }
  return undefined;
}

/** Whether an identity counts in the namespace with this root: that of a token made elsewhere does not, whatever is given to it there. */
export function countsIn(root: string, identity: string): boolean {
  const home = boundNamespace([identity]);
  return home === undefined || home === namespaceOf(root);
}

/** Whether it is that of a token made in another namespace than the one with this root. */
export function isForeignToken(root: string, identity: string): boolean {
  return identity.startsWith(TOKEN) && (boundNamespace([identity]) ?? '') !== namespaceOf(root);
}

export function rootOf(namespace = ''): string {
  return asNamespace(namespace) === '' ? ROOT : MARK + namespace;
}

/** Name of the namespace with this root; empty for the default one. */
export function namespaceOf(root: string): string {
  return root === ROOT ? '' : root.slice(1);
}

/** The root that a full path or name is below. */
export function rootAbove(full: string): string {
  if (full.charCodeAt(0) !== MARK_CODE) return ROOT;
  const slash = full.indexOf('/');
  return slash < 0 ? full : full.slice(0, slash);
}

/** A text that is not a path must not lead out of the namespace: it becomes one that no node has. */
export function fullPath(root: string, path: string): string {
  if (path.charCodeAt(0) !== SLASH_CODE) return `${NOWHERE}${path}`;
  if (root === ROOT) return path;
  return path === ROOT ? root : root + path;
}

/** Of a service, or of what else has a name of its own in each namespace. */
export function fullName(root: string, name: string): string {
  return root === ROOT ? name : `${root}/${name}`;
}

/** As clients of the namespace know it. */
export function shownPath(full: string): string {
  if (full.charCodeAt(0) !== MARK_CODE) return full;
  const slash = full.indexOf('/');
  return slash < 0 ? ROOT : full.slice(slash);
}

export function shownName(full: string): string {
  return full.charCodeAt(0) === MARK_CODE ? full.slice(full.indexOf('/') + 1) : full;
}

/** Of a text that names full paths of one namespace. */
export function shownText(root: string, text: string): string {
  if (root === ROOT || !text.includes(root)) return text;
  return text.replaceAll(`${root}/`, ROOT).replaceAll(root, ROOT);
}

/** Why this is no full path. */
export function fullPathProblem(full: string): string | undefined {
  const root = rootAbove(full);
  if (root === ROOT) return pathProblem(full);
  return namespaceProblem(namespaceOf(root)) ?? pathProblem(shownPath(full));
}

/** Why no service is called so. */
export function fullNameProblem(full: string): string | undefined {
  const root = rootAbove(full);
  const problem = root === ROOT ? undefined : namespaceProblem(namespaceOf(root));
  return problem ?? nameProblem(shownName(full));
}
