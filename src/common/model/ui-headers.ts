/**
 * HTTP headers that carry the web UI's secret keys, which it stores in `localStorage`. A login
 * cookie is accepted only together with its key, because browsers send cookies to every port of a
 * host but scope storage to one origin.
 */

/** HTTP header with the secret key that must accompany the login cookie of a web UI session. */
export const UI_SESSION_HEADER = 'rollcall-session-key';

/** Prefix of the session key after an OpenID Connect sign-in. Such a session can be renewed. */
export const OIDC_KEY_PREFIX = 'oidc.';

/**
 * HTTP header with the secret key that authenticates the browser to the local proxy started by
 * `rollcall ui`.
 */
export const UI_RELAY_HEADER = 'rollcall-relay-key';

/**
 * Name of the `localStorage` entry that holds the secret key for the local proxy started by
 * `rollcall ui`.
 */
export const UI_RELAY_ENTRY = 'rollcall.relay-key';
