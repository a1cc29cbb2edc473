/**
 * Reads a view for a dialog, which must describe its target as it is now. Where the API has no
 * precondition for a write, the dialog reads the target again just before the write.
 */
import { currentRoute, type Query, withQuery } from '../router.js';
import { ApiError, request } from './api-client.js';

export async function fetchCurrentView<View>(name: string, query: Query): Promise<View> {
  const { namespace } = currentRoute.peek().query;
  // The time makes the query unique, so that the member does not respond from its view cache.
  const uniqueQuery = { ...query, namespace, time: String(Date.now()) };
  return (await request(withQuery(`views/${name}`, uniqueQuery))).json();
}

/** Returns the error of an action whose target has changed since the user saw it. */
export function createConflictError(message: string): ApiError {
  return new ApiError('BAD_VERSION', message, false);
}
