/** The limits of registrations. */

/**
 * Maximum number of calls that wait for the changes of one registration. One write serves all of
 * them, so this many wait only if a program keeps calling during an outage.
 */
export const WAITING_CALLS_MAX = 1024;
