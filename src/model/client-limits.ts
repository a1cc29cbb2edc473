/** The same as `limits.ts`, for what runs at callers and operators: the SDK, its integrations, the command line. */

// ---- The command line ----
/** Of an answer to a health check: its status decides, the rest is only read past. */
export const CHECK_BODY_BYTES_MAX = 64 * 1024;
/** Between probes of a server that has never been well: it is about to be. */
export const CHECK_STARTING_INTERVAL_MS = 500;
/** In one environment variable of a command run by a watch: Linux takes 128 KiB of one string. */
export const HOOK_VARIABLE_BYTES_MAX = 120 * 1024;
/** One run of a command that a watch starts: the changes behind it wait. Rendering and reloading take seconds. */
export const HOOK_MS_DEFAULT = 5 * 60_000;
/** Between the last change and the files that it changes: a rolling deploy reloads a proxy a few times, not hundreds. */
export const RENDER_DEBOUNCE_MS_DEFAULT = 100;
/**
 * Copies of another registry's instances stay for so long without their mirror: time for a service manager to start it
 * again, or a machine.
 */
export const MIRROR_SESSION_MS = 120_000;
/** For servers to come back to a registry that had lost sight of them, before their copies go. */
export const MIRROR_DOUBT_MS = 30_000;
/** Registrations, changes and ends of a mirror under way at once: well below ATTACHMENT_REQUESTS_MAX. */
export const MIRROR_ACTS_MAX = 500;
/** Questions to a Consul under way at once: its servers take 200 connections of one address. */
export const CONSUL_QUESTIONS_MAX = 50;
/** Between two readings of a Consul, or as long as the last one took: each asks for every service. */
export const CONSUL_READ_PAUSE_MS = 100;
/** Of one of its answers: twenty thousand instances of a service take 1.5 kB each. */
export const CONSUL_ANSWER_CHARACTERS_MAX = 32 * 1024 * 1024;
/** Of a Kubernetes' list, and of what a watch says before the next one: 150,000 pods, the most it is made for, take half. */
export const KUBERNETES_LIST_CHARACTERS_MAX = 128 * 1024 * 1024;
/** Of its list, with 500 slices each: more than those characters hold, unless they are empty. */
export const KUBERNETES_PAGES_MAX = 1000;
/** Requests to a ZooKeeper under way at once: half of what one of its servers takes. */
export const ZOOKEEPER_QUESTIONS_MAX = 500;
/** Of completion: what a shell shows without asking twice. */
export const COMPLETIONS_MAX = 200;

// ---- Callers ----
/** Asked for at once, without an answer: the secret of each is kept for the next attempt. */
export const UNHEARD_SESSIONS_MAX = 256;

/** Instances whose calls could not be reported yet, some 250 bytes each; of more only the sums of their services are kept. */
export const CALLED_KEPT_MAX = 10_000;

// ---- Integrations of callers ----
/** Addresses of one service whose health is watched, each over a connection of its own. */
export const GRPC_HEALTH_WATCHES_MAX = 1024;
/** Services behind one dispatcher, each with a view: their names come from URLs. The one unused for longest is closed. */
export const DISPATCHER_SERVICES_MAX = 1024;
/** Kinds of picks (role, tags) with a picker of their own, which may hold a whole list; the one unused for longest goes. */
export const PICK_KINDS_MAX = 64;
/** Hosts that a service's redirects lead to: a handful, and their names come from answers. The longest unused goes. */
export const REDIRECT_HOSTS_MAX = 256;
/** Pools of instances that are gone and whose last requests are awaited; of more the oldest is destroyed. */
export const RETIRED_POOLS_MAX = 256;
/** How long those last requests are awaited. */
export const RETIRED_POOL_MS_MAX = 300_000;

// ---- Last known instances on a caller's disk ----
/** Of one service: some 50,000 instances. More is not kept. */
export const SAVED_ROLL_BYTES_MAX = 16 * 1024 * 1024;
/** In one folder, the oldest go first: services whose names are used once must not fill a disk. */
export const SAVED_ROLLS_MAX = 4096;
