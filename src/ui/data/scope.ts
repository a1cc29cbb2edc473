/**
 * The cluster and the namespace in which the web UI acts. The member reports them, because a token
 * can select a namespace that the route does not name.
 */
import { DEFAULT_NAMESPACE, normalizeNamespace } from '../../common/model/namespace.js';
import { frame } from './view-feed.js';

/** Returns the name of the namespace, or undefined for the default one. */
export function getNamespace(): string | undefined {
  return normalizeNamespace(frame.value?.namespace ?? DEFAULT_NAMESPACE) || undefined;
}

/** Returns a text such as "prod" or "prod, namespace staging". */
export function describeScope(): string {
  const cluster = frame.value?.cluster ?? '';
  const namespace = getNamespace();
  return namespace === undefined ? cluster : `${cluster}, namespace ${namespace}`;
}
