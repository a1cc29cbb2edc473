/**
 * Stores the secret keys that the web UI sends in request headers. A request is authenticated only
 * if it has both the cookie and the matching key (see `model/ui-headers.ts`).
 */
import {
  OIDC_KEY_PREFIX,
  UI_RELAY_ENTRY,
  UI_RELAY_HEADER,
  UI_SESSION_HEADER,
} from '../../common/model/ui-headers.js';

/**
 * The local storage entry that holds the session key. Its name includes the URL path, because a
 * proxy can serve several members on one origin under different paths.
 */
const SESSION_ENTRY = `rollcall.session-key:${location.pathname}`;

/** This tab's session key, kept in memory if the browser does not allow storing it. */
let unstoredKey = '';

/**
 * Returns the authentication headers that carry the session key and the relay key. Local storage is
 * read for each request, because another tab may have signed in or out.
 */
export function keyHeaders(): Record<string, string> {
  const sessionKey = getSessionKey();
  const relayKey = readEntry(UI_RELAY_ENTRY);
  return {
    ...(sessionKey !== '' && { [UI_SESSION_HEADER]: sessionKey }),
    ...(relayKey !== '' && { [UI_RELAY_HEADER]: relayKey }),
  };
}

/** Returns the session key, or an empty string. */
export const getSessionKey = (): string => unstoredKey || readEntry(SESSION_ENTRY);

export const hasOidcSession = (): boolean => getSessionKey().startsWith(OIDC_KEY_PREFIX);

/** Stores the session key. An empty key removes the stored one. */
export function storeSessionKey(key: string): void {
  unstoredKey = '';
  try {
    if (key === '') localStorage.removeItem(SESSION_ENTRY);
    else localStorage.setItem(SESSION_ENTRY, key);
  } catch {
    unstoredKey = key;
  }
}

function readEntry(name: string): string {
  try {
    return localStorage.getItem(name) ?? '';
  } catch {
    return '';
  }
}
