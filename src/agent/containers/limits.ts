/** Limits of the registration of containers, each with the reason for its value. */

/** How often containers are listed. Podman has no event for the start of a stop, but a state. */
export const LIST_INTERVAL_MS = 1_000;
/** How often a container without events is inspected, in case an event was lost. */
export const INSPECT_INTERVAL_MS = 15_000;
/** How often the token file is read. A refused token costs a connection to the cluster each time. */
export const TOKEN_INTERVAL_MS = 10_000;
/** The timeout of a request. An engine that starts many containers at once takes seconds. */
export const REQUEST_TIMEOUT_MS = 5_000;
/** Maximum number of concurrent inspections. A few containers that hang do not delay the others. */
export const INSPECTIONS_MAX = 8;
/** Maximum number of labeled containers. It equals the limit for service files. */
export const CONTAINERS_MAX = 1_000;
/** Maximum length of a response or an event. A container takes a few KiB in the list. */
export const MESSAGE_LENGTH_MAX = 16 * 1024 * 1024;
/**
 * How long a container counts as stopping after its stop signal. The engine does not report the
 * timeout of a stop, and a container that ignores a signal from `docker kill` must return.
 */
export const STOPPING_MS_MAX = 600_000;
