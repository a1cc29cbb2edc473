/**
 * Namespaces are isolated partitions of one cluster. Each has its own root next to the default
 * namespace's root. Inside a member, paths and service names are fully qualified ("full"): they
 * start with the namespace root. Clients send and receive them without the root, and no client path
 * can start with one.
 */
import { nameProblem, pathProblem, ROOT } from './path.js';

/**
 * The user-facing name of the namespace that every cluster has. Internally, it is the empty string.
 */
export const DEFAULT_NAMESPACE = 'default';

/**
 * Zero counts that replace the cluster-wide totals for clients that are confined to a namespace.
 */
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

/**
 * The first character of every non-default namespace root. Client paths cannot contain control
 * characters, so they never collide with a root.
 */
const MARK = '\x7f';
const MARK_CODE = 0x7f;
const SLASH_CODE = 0x2f;
/** A prefix that no valid node path starts with. */
const NOWHERE = '//';
/**
 * The prefix of token identities. It is followed by the token name, which for a namespaced token
 * looks like "staging/ci".
 */
const TOKEN = 'token:';
/** Namespace names are lowercase, because some file systems are case-insensitive. */
const NAME = /^[a-z0-9][a-z0-9_.-]{0,63}$/;

/** Returns an error message if the namespace name is invalid, otherwise undefined. */
export function namespaceProblem(name: string): string | undefined {
  if (NAME.test(name)) return undefined;
  return 'a namespace name must have at most 64 lowercase letters, digits, "-", "_" and ".", and start with a letter or digit';
}

/**
 * Maps the explicit name "default" to the empty string, which represents the default namespace
 * internally.
 */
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

/**
 * Returns the namespace of the client's token, if it has a namespaced token. Such a client is
 * confined to that namespace.
 */
export function boundNamespace(identities: readonly string[]): string | undefined {
  for (const identity of identities) {
    const slash = identity.indexOf('/');
    if (slash > 0 && identity.startsWith(TOKEN)) return identity.slice(TOKEN.length, slash);
  }
  return undefined;
}

/**
 * Returns whether an identity is valid in the namespace with this root. A token bound to another
 * namespace is not, even if roles are granted to it here.
 */
export function countsIn(root: string, identity: string): boolean {
  const home = boundNamespace([identity]);
  return home === undefined || home === namespaceOf(root);
}

/**
 * Returns whether the identity belongs to a token created in a different namespace than the one
 * with this root.
 */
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

/** Returns the namespace root of a fully qualified path or name. */
export function rootAbove(full: string): string {
  if (full.charCodeAt(0) !== MARK_CODE) return ROOT;
  const slash = full.indexOf('/');
  return slash < 0 ? full : full.slice(0, slash);
}

/**
 * Prefixes a client path with the namespace root. A path without a leading slash must not escape
 * the namespace, so it maps to a path that no node can have.
 */
export function fullPath(root: string, path: string): string {
  if (path.charCodeAt(0) !== SLASH_CODE) return `${NOWHERE}${path}`;
  if (root === ROOT) return path;
  return path === ROOT ? root : root + path;
}

/** Prefixes a service name, or any other per-namespace name, with the namespace root. */
export function fullName(root: string, name: string): string {
  return root === ROOT ? name : `${root}/${name}`;
}

/** Strips the namespace root from a fully qualified path, yielding the path that clients see. */
export function shownPath(full: string): string {
  if (full.charCodeAt(0) !== MARK_CODE) return full;
  const slash = full.indexOf('/');
  return slash < 0 ? ROOT : full.slice(slash);
}

export function shownName(full: string): string {
  return full.charCodeAt(0) === MARK_CODE ? full.slice(full.indexOf('/') + 1) : full;
}

/** Removes a namespace's root from all fully qualified paths in a message. */
export function shownText(root: string, text: string): string {
  if (root === ROOT || !text.includes(root)) return text;
  return text.replaceAll(`${root}/`, ROOT).replaceAll(root, ROOT);
}

/** Returns an error message if the fully qualified path is invalid, otherwise undefined. */
export function fullPathProblem(full: string): string | undefined {
  const root = rootAbove(full);
  if (root === ROOT) return pathProblem(full);
  return namespaceProblem(namespaceOf(root)) ?? pathProblem(shownPath(full));
}

/** Returns an error message if the fully qualified service name is invalid, otherwise undefined. */
export function fullNameProblem(full: string): string | undefined {
  const root = rootAbove(full);
  const problem = root === ROOT ? undefined : namespaceProblem(namespaceOf(root));
  return problem ?? nameProblem(shownName(full));
}
