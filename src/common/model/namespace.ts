/**
 * Namespaces are isolated partitions of one cluster. Each has its own root next to the default
 * namespace's root. Inside a member, paths and service names are fully qualified ("full"): they
 * start with the namespace root. Clients send and receive them without the root, and no client path
 * can start with one.
 */
import { ROOT, validateName, validatePath } from './path.js';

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
const ROOT_PREFIX = '\x7f';
const ROOT_PREFIX_CODE = 0x7f;
const SLASH_CODE = 0x2f;
/** A prefix that no valid node path starts with. */
const INVALID_PATH_PREFIX = '//';
/**
 * The prefix of token identities. It is followed by the token name, which for a namespaced token
 * looks like "staging/ci".
 */
const TOKEN_IDENTITY_PREFIX = 'token:';
/** Namespace names are lowercase, because some file systems are case-insensitive. */
const NAMESPACE_NAME_PATTERN = /^[a-z0-9][a-z0-9_.-]{0,63}$/;

/** Returns an error message if the namespace name is invalid, otherwise undefined. */
export function validateNamespaceName(name: string): string | undefined {
  if (NAMESPACE_NAME_PATTERN.test(name)) return undefined;
  return 'a namespace name must have at most 64 lowercase letters, digits, "-", "_" and ".", and start with a letter or digit';
}

/**
 * Maps the explicit name "default" to the empty string, which represents the default namespace
 * internally.
 */
export function normalizeNamespace(name: string): string {
  return name === DEFAULT_NAMESPACE ? '' : name;
}

/**
 * Returns the root path of the namespace that the client requested or, if it requested none, of its
 * token's namespace.
 */
export function resolveNamespaceRoot(principal: {
  readonly identities: readonly string[];
  readonly namespace?: string | undefined;
}): string {
  return toNamespaceRoot(principal.namespace || findTokenNamespace(principal.identities));
}

/**
 * Returns the namespace of the client's token, if it has a namespaced token. Such a client is
 * confined to that namespace.
 */
export function findTokenNamespace(identities: readonly string[]): string | undefined {
  for (const identity of identities) {
    const slashIndex = identity.indexOf('/');
    if (slashIndex > 0 && identity.startsWith(TOKEN_IDENTITY_PREFIX))
      return identity.slice(TOKEN_IDENTITY_PREFIX.length, slashIndex);
  }
  return undefined;
}

/**
 * Returns whether an identity is valid in the namespace with this root. A token bound to another
 * namespace is not, even if roles are granted to it here.
 */
export function isIdentityValidIn(root: string, identity: string): boolean {
  const tokenNamespace = findTokenNamespace([identity]);
  return tokenNamespace === undefined || tokenNamespace === toNamespaceName(root);
}

/**
 * Returns whether the identity belongs to a token created in a different namespace than the one
 * with this root.
 */
export function isForeignToken(root: string, identity: string): boolean {
  return (
    identity.startsWith(TOKEN_IDENTITY_PREFIX) &&
    (findTokenNamespace([identity]) ?? '') !== toNamespaceName(root)
  );
}

export function toNamespaceRoot(namespace = ''): string {
  return normalizeNamespace(namespace) === '' ? ROOT : ROOT_PREFIX + namespace;
}

/** Name of the namespace with this root; empty for the default one. */
export function toNamespaceName(root: string): string {
  return root === ROOT ? '' : root.slice(1);
}

/** Returns the namespace root of a fully qualified path or name. */
export function extractNamespaceRoot(qualifiedPath: string): string {
  if (qualifiedPath.charCodeAt(0) !== ROOT_PREFIX_CODE) return ROOT;
  const slashIndex = qualifiedPath.indexOf('/');
  return slashIndex < 0 ? qualifiedPath : qualifiedPath.slice(0, slashIndex);
}

/**
 * Prefixes a client path with the namespace root. A path without a leading slash must not escape
 * the namespace, so it maps to a path that no node can have.
 */
export function qualifyPath(root: string, path: string): string {
  if (path.charCodeAt(0) !== SLASH_CODE) return `${INVALID_PATH_PREFIX}${path}`;
  if (root === ROOT) return path;
  return path === ROOT ? root : root + path;
}

/** Prefixes a service name, or any other per-namespace name, with the namespace root. */
export function qualifyName(root: string, name: string): string {
  return root === ROOT ? name : `${root}/${name}`;
}

/** Strips the namespace root from a fully qualified path, yielding the path that clients see. */
export function toClientPath(qualifiedPath: string): string {
  if (qualifiedPath.charCodeAt(0) !== ROOT_PREFIX_CODE) return qualifiedPath;
  const slashIndex = qualifiedPath.indexOf('/');
  return slashIndex < 0 ? ROOT : qualifiedPath.slice(slashIndex);
}

export function toClientName(qualifiedName: string): string {
  return qualifiedName.charCodeAt(0) === ROOT_PREFIX_CODE
    ? qualifiedName.slice(qualifiedName.indexOf('/') + 1)
    : qualifiedName;
}

/** Removes a namespace's root from all fully qualified paths in a message. */
export function stripNamespaceRoot(root: string, text: string): string {
  if (root === ROOT || !text.includes(root)) return text;
  return text.replaceAll(`${root}/`, ROOT).replaceAll(root, ROOT);
}

/** Returns an error message if the fully qualified path is invalid, otherwise undefined. */
export function validateQualifiedPath(qualifiedPath: string): string | undefined {
  const root = extractNamespaceRoot(qualifiedPath);
  if (root === ROOT) return validatePath(qualifiedPath);
  return validateNamespaceName(toNamespaceName(root)) ?? validatePath(toClientPath(qualifiedPath));
}

/** Returns an error message if the fully qualified service name is invalid, otherwise undefined. */
export function validateQualifiedName(qualifiedName: string): string | undefined {
  const root = extractNamespaceRoot(qualifiedName);
  const namespaceError = root === ROOT ? undefined : validateNamespaceName(toNamespaceName(root));
  return namespaceError ?? validateName(toClientName(qualifiedName));
}
