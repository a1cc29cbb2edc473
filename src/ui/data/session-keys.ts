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
import { discardUserState } from './identity.js';

/**
 * The local storage entry that holds the session key. Its name includes the URL path, because a
 * proxy can serve several members on one origin under different paths.
 */
const SESSION_ENTRY = `rollcall.session-key:${location.pathname}`;

/**
 * The key of a user who has not signed in. The header marks a request of the web UI, whose Basic
 * credentials can only be those of a proxy.
 */
const NO_SESSION_KEY = 'none';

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
    [UI_SESSION_HEADER]: sessionKey || NO_SESSION_KEY,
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
  checkSession();
}

/** The key under which this tab has loaded its data. */
let currentKey = getSessionKey();

/** Discards the user's state if the session has changed. A renewal continues the session. */
function checkSession(): void {
  const keys = [currentKey, getSessionKey()] as const;
  currentKey = keys[1];
  const isRenewal = keys.every((key) => key.startsWith(OIDC_KEY_PREFIX));
  if (keys[0] !== keys[1] && !isRenewal) discardUserState();
}

// Another tab may sign in or out, even while this page is in the back/forward cache.
addEventListener('storage', checkSession);
addEventListener('pageshow', checkSession);

function readEntry(name: string): string {
  try {
    return localStorage.getItem(name) ?? '';
  } catch {
    return '';
  }
}
