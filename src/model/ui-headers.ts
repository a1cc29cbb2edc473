/**
 * The headers in which the web UI sends the keys that it stores in `localStorage`. Browsers send a
 * cookie to every port of a host but scope storage to one origin, so a cookie is accepted only
 * together with its key.
 */

/** The header that carries the key of a web UI session on a member. */
export const UI_SESSION_HEADER = 'rollcall-session-key';

/** The header that carries the key of the `rollcall ui` relay. */
export const UI_RELAY_HEADER = 'rollcall-relay-key';

/** The entry of `localStorage` in which `rollcall ui` stores its key. */
export const UI_RELAY_ENTRY = 'rollcall.relay-key';
