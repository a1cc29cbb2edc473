/** Limits of the codecs, each with the reason for its value. */

/**
 * Maximum number of identities per request: enough for a certificate, a token and a few digest
 * logins.
 */
export const IDENTITIES_MAX = 16;
/**
 * Maximum number of grants per role, and of roles per subject. Maintainable policies stay far below
 * this.
 */
export const RULE_TEXTS_MAX = 256;
/** Maximum JSON size of a service's settings, which are sent to every subscriber on each change. */
export const SETTINGS_BYTES_MAX = 64 * 1024;
/**
 * Maximum length of the name that records who wrote a node's value. It is kept short because it is
 * stored with every node.
 */
export const AUTHOR_CHARACTERS_MAX = 128;
/**
 * Maximum size of the message text in the response to a cluster membership request. The text names
 * each member only a few times.
 */
export const MEMBERSHIP_TEXT_BYTES_MAX = 4096;
