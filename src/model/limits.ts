/** Every bound in the system, with the reason for its value. Bytes, counts and milliseconds, as named. */

// ---- What all share (`fair-share.ts`) ----
/** So many times what is free somebody may have: a single one four fifths of all, and of two with as much each four ninths. */
export const SHARE_OF_FREE_MAX = 4;
/** Of all places: for operators alone. */
export const LAST_PLACES_SHARE = 0.05;

// ---- The tree ----
/** ZooKeeper's classic ceiling (jute.maxbuffer); a node is a fact, not a file. */
export const NODE_DATA_BYTES_MAX = 1024 * 1024;
export const PATH_BYTES_MAX = 4096;
/** Keeps one apply near SLICE_MS_MAX. ZooKeeper has no bound but the request's bytes, and programs fill those. */
export const TRANSACTION_OPERATIONS_MAX = 10_000;
/** Of an exported node: a node's data, where JSON writes each byte with six characters, and the rest of it. */
export const LINE_BYTES_MAX = 6 * NODE_DATA_BYTES_MAX + 64 * 1024;
/** What a create count can be raised to: suffixes of sequential names have ten digits, and sort by them. */
export const RAISED_COUNT_MAX = 9_999_999_999;
/** A page of children or instances. */
export const PAGE_NODES_MAX = 1000;
/** Bytes of node data in a page, so that an answer stays a fraction of the 4 MiB gRPC default. */
export const PAGE_BYTES_MAX = 1024 * 1024;
/**
 * Paths and data of an answer that comes in one piece: a few milliseconds of work. ZooKeeper's Java client reads 1 MiB
 * unless told otherwise (jute.maxbuffer); others read all that they are sent.
 */
export const WHOLE_ANSWER_BYTES_MAX = 4 * 1024 * 1024;
/** Of all names of one node's children: a frame of ZooKeeper's protocol ends at 2 GiB, a character has up to three bytes. */
export const NAMES_BYTES_MAX = 512 * 1024 * 1024;
/** Questions answered together: a few milliseconds of work. */
export const POINT_READS_MAX = 10_000;
/** Names of services and instances are single path segments people type. */
export const NAME_BYTES_MAX = 255;
/** Access lists are read at every change of their node; ZooKeeper's own lists hold a handful. */
export const ACL_ENTRIES_MAX = 64;
/** Identities of one request: certificate, token and a few digests. */
export const IDENTITIES_MAX = 16;
/** Schemes, ids, addresses, and the who and why of an override. */
export const TEXT_BYTES_MAX = 1024;

/** One entry's work at apply stays within SLICE_MS_MAX or close to it; larger subtrees go in pieces. */
export const DELETE_TREE_NODES_MAX = 10_000;
/** Looked at in one piece, to count a subtree: ten milliseconds. */
export const SUBTREE_WALK_NODES_MAX = 100_000;
/** Looked at on every change below: a handful is what operators set. */
export const QUOTAS_MAX = 1_000;
/** Environments, teams and tests under way: each costs a node, and a look where somebody asks for all of them. */
export const NAMESPACES_MAX = 1_000;
/** Drained and taken off at once: more than any fleet that people look after. */
export const OVERRIDES_MAX = 10_000;
/** Remembered of a service, for "why did it vanish?". */
export const DEPARTURES_PER_SERVICE_MAX = 50;
/** Of all services together, about 200 bytes each. */
export const DEPARTURES_MAX = 20_000;
/** Roles, those who have some, and tokens: one for each program of a large company. */
export const RULES_MAX = 10_000;
/** Grants of a role, and roles of somebody: more than anybody keeps in his head. */
export const RULE_TEXTS_MAX = 256;
/** Callers whose grants are known already: worked out anew after a change of the rules. */
export const STANDINGS_MAX = 20_000;
/** Operators' acts remembered; a year of a busy team. */
export const AUDIT_ENTRIES_MAX = 10_000;
/** Of them, for acts about access and membership: no other act pushes out one of these. */
export const AUDIT_ENTRIES_KEPT = 3_000;
export const SETTINGS_FIELDS_MAX = 256;
/** Settings as JSON: sent to every subscriber at every change. */
export const SETTINGS_BYTES_MAX = 64 * 1024;

// ---- The past of values ----
/** A value that stood for so long was in use, whoever overwrites it. */
export const PAST_STOOD_MS = 10_000;
/** Of one path: a month of a setting that people change every other day. */
export const PAST_VALUES_PER_PATH_MAX = 20;
/** Of them, those that stood for less: what many write in turn must not push out what was in use… */
export const PAST_BRIEF_PER_PATH_MAX = 10;
/** …and is not kept more often than these, each such time: a counter that many share costs next to nothing. */
export const PAST_BRIEF_MS = PAST_STOOD_MS;
/** Of one path, with what each value takes beside its data: a quarter of the largest node. */
export const PAST_PATH_BYTES_MAX = 256 * 1024;
/** Of all paths: as much as the events that members keep for watches. */
export const PAST_BYTES_MAX = 64 * 1024 * 1024;
/** That one change may leave: some ten milliseconds' work, where all of it takes the place of small ones. */
export const PAST_CHANGE_BYTES_MAX = 16 * 1024 * 1024;
/** What one of them takes in memory beside its row, and each path besides: measured. */
export const PAST_VALUE_BYTES = 256;
/** Of the name of whoever wrote a value: it stands at each node. */
export const AUTHOR_CHARACTERS_MAX = 128;

// ---- Sessions ----
/** Of the whole cluster, about two kilobytes each at every member: four times what three members were seen to carry. */
export const SESSIONS_MAX = 200_000;
export const SESSION_TIMEOUT_MS_MIN = 2_000;
export const SESSION_TIMEOUT_MS_MAX = 600_000;
export const SESSION_TIMEOUT_MS_DEFAULT = 10_000;
/** What ZooKeeper grants its clients at most, unless told otherwise: they ask for more, and a dead server stays listed as long. */
export const ZOOKEEPER_SESSION_TIMEOUT_MS_MAX = 40_000;
export const SESSION_GRACE_MS_MIN = 250;
/** SDK default for registrations. */
export const SESSION_GRACE_MS_DEFAULT = 2_000;
/** Unacknowledged requests of one session; beyond, new seqs are turned away. */
export const SESSION_WINDOW_SEQS_MAX = 1024;
/** Stored outcomes of one session. */
export const SESSION_WINDOW_BYTES_MAX = 1024 * 1024;
/** A name, a host and a process id. */
export const SESSION_LABEL_BYTES_MAX = 256;
export const SESSION_SECRET_BYTES_MIN = 16;
export const SESSION_SECRET_BYTES_MAX = 64;
/** Assumed bound on the relative rate error of two monotonic clocks. */
export const CLOCK_RATE_ERROR = 0.05;
/** Past this age of the leader's confirmation streams turn STALE (contract 8). */
export const CONFIRMATION_AGE_MS_MAX = 1_500;
/**
 * A touch that no leader has confirmed by then is dropped: its client touches again. Longer than streams stay LIVE,
 * for members that are busy for seconds must not cost everybody's session; much shorter than sessions usually live.
 */
export const TOUCH_AGE_MS_MAX = 4_000;
/** Graces are cancelled when this share of the sessions with grace… (contract 6) */
export const MASS_DISCONNECT_SHARE = 0.3;
/** …and at least this many lose their connection within one grace. */
export const MASS_DISCONNECT_SESSIONS_MIN = 20;
/** Suspects are served as a last resort when at least this many of one service timed out… */
export const SUSPECT_BURST_MIN = 3;
/** …within this window. Instances that are cut off together time out up to a heartbeat apart. */
export const SUSPECT_BURST_WINDOW_MS = 60_000;
/** How long a suspect is remembered, unless its service sets `suspectTimeoutMs`. */
export const SUSPECT_TIMEOUT_MS_DEFAULT = 300_000;
/** The longest that a service may set. */
export const SUSPECT_TIMEOUT_MS_MAX = 3_600_000;
/** Suspects in the cluster. Further timeouts are believed at once. */
export const SUSPECTS_MAX = 100_000;
/** Their data: 100,000 instances of the usual size. */
export const SUSPECT_BYTES_MAX = 64 * 1024 * 1024;
/** Sessions in one message of a report: well below PEER_FRAME_BYTES_MAX at 13 bytes each. */
export const SESSION_REPORT_ATTACHMENTS_MAX = 100_000;
/** Expiries proposed per session tick, and as many ends for want of a right: bounded work, heartbeats unaffected. */
export const EXPIRIES_PER_TICK_MAX = 200;

// ---- What the leader does by itself ----
/** A container goes this long after its last child (ZooKeeper's interval of looking is the same). */
export const CONTAINER_IDLE_MS = 60_000;
/** Reaps and ends of overrides proposed per session tick: bounded work. */
export const REAPS_PER_TICK_MAX = 200;
/** Revisions between two comparisons of the members' digests. */
export const DIGEST_MARK_REVISIONS = 256;
/** Time between two comparisons where fewer revisions came: a quiet cluster is compared too, once it has changed. */
export const DIGEST_MARK_MS = 5_000;

/** Marks whose digests are remembered, of each member: what a slower one may still have to compare. */
export const DIGEST_MARKS_KEPT = 8;
/** Members that disagree wait so long for one that has not said yet, before nothing is served. */
export const DIGEST_SPLIT_MS = 1_000;
/** Between two marks that somebody's coming asks for: links that flap must not fill the log. */
export const DIGEST_MARK_SOON_MS = 250;
/** A member that was fenced starts again in place so often within the window; then its process ends. */
export const FENCINGS_MAX = 3;
export const FENCINGS_WINDOW_MS = 600_000;

// ---- A member ----
/** Of a configuration file: many times what any needs, and soon read. */
export const CONFIG_BYTES_MAX = 64 * 1024;
/** Requests accepted from clients and not yet applied, bytes: past it OVERLOADED. */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;
export const PENDING_REQUESTS_MAX = 200_000;
/** What one of them takes beside its body, about. */
export const PENDING_REQUEST_BYTES = 512;
/**
 * Of changes on their way to the leader: a few milliseconds of a disk, and two of the largest. What comes meanwhile waits in the lane of
 * its holder.
 */
export const ENTRANCE_BYTES_MAX = 2 * 1024 * 1024;
/** Of them, those of one holder, or one change: others wait for all of it on every disk, and a whole megabyte takes some tens of milliseconds. */
export const HOLDER_ENTRANCE_BYTES_MAX = 512 * 1024;
/** That a lane lets pass when it is its turn, or one change. */
export const LANE_TURN_BYTES = 64 * 1024;
/** Clients connected to one member, unless told otherwise: at some ten kilobytes each, a few hundred megabytes. */
export const CONNECTIONS_MAX = 20_000;
/** Calls open at one member, over all connections, at some two kilobytes each. */
export const CALLS_MAX = 250_000;
/** Of answers and events that clients have not taken yet, over all connections: sixty that are full. */
export const UNREAD_BYTES_MAX = 256 * 1024 * 1024;
/** Taken between two looks at a connection by a client that reads: less would be answers to pings. */
export const READ_BYTES_MIN = 16 * 1024;
/** Instances that a scrape looks at in one piece: a few milliseconds. */
export const INSTANCES_COUNTED_AT_ONCE_MAX = 250;
/** Scrapers and probes, each with a connection or two; half of DESCRIPTORS_RESERVED. */
export const HTTP_CONNECTIONS_MAX = 256;
/**
 * At the peer port, which is open to whoever reaches it: members need a few each. A quarter of DESCRIPTORS_RESERVED, and
 * time enough for one that comes among a thousand strangers a second to say who it is.
 */
export const PEER_CONNECTIONS_MAX = 128;
/** Of a join secret: what nobody guesses who was dialed by a member once, and saw its proof. */
export const JOIN_SECRET_BYTES_MIN = 16;
export const JOIN_SECRET_BYTES_MAX = 1024;
/** For one that connects to prove that it is a member, TLS included: some round trips, on a busy machine. */
export const PEER_PROOF_MS_MAX = 5_000;
/** Open on one of them: a link, a transfer and a meeting have a connection of their own. */
export const PEER_STREAMS_MAX = 8;
/** Of a call there: a founder's question names all of them. Answers are longer, and only members give any. */
export const PEER_QUESTION_BYTES_MAX = 64 * 1024;
/** Open files that clients must leave: peers, log, state, metrics; half of them where few are allowed. */
export const DESCRIPTORS_RESERVED = 512;
/**
 * Connections that the system completes before a busy member comes to take them. When a member dies, thousands of
 * clients come within a second; whoever finds no room there tries again a second later, then three, then seven. The
 * system may allow fewer (Linux: net.core.somaxconn).
 */
export const CONNECTIONS_WAITING_MAX = 4_096;
/** Past the limit: so many are told why at once, the others are dropped. */
export const CONNECTIONS_REFUSED_AT_ONCE_MAX = 64;
/** Requests open on one attachment. */
export const ATTACHMENT_REQUESTS_MAX = 20_000;
/** Frames and operations taken from a stream while its client reads nothing: some megabytes of refusals. */
export const UNREAD_OPERATIONS_MAX = 2 * ATTACHMENT_REQUESTS_MAX;
/** A message of a ZooKeeper client: its own default (jute.maxbuffer). */
export const ZOOKEEPER_FRAME_BYTES_MAX = 1024 * 1024 - 1;
/** Requests taken from a ZooKeeper connection and not answered; then it is not read. ZooKeeper's own bound. */
export const ZOOKEEPER_REQUESTS_MAX = 1000;
/** The same in bytes: some of the largest that there are. */
export const ZOOKEEPER_REQUESTS_BYTES_MAX = 4 * 1024 * 1024;
/** Bytes handed to a connection and not yet written; past it its watches wait on the history. */
export const ATTACHMENT_UNSENT_BYTES_MAX = 256 * 1024;
/**
 * The same over all calls of a connection, which may be ten thousand: sixteen of them that are full. Past it streams wait,
 * past twice as much unary reads, past three times all that is asked.
 */
export const CONNECTION_UNSENT_BYTES_MAX = 16 * ATTACHMENT_UNSENT_BYTES_MAX;
export const RETRY_AFTER_MS = 250;
/** A change of this size that the rules refuse goes into the log without its body; smaller ones cost less there than two entries. */
export const REFUSED_BYTES_MIN = 1024;
/** Callers over one connection whose unary calls keep an attachment while none is open: a gateway's, at two kilobytes each. */
export const CALLERS_PER_CONNECTION_MAX = 64;
/** Instances that wait for slow subscribers, of all of them together: some 200 bytes each. */
export const SUBSCRIPTIONS_WAITING_MAX = 1_000_000;
/** Between saying that it drains and leaving, a server waits so long at least: callers with streams have heard of it long before. */
export const DRAIN_WAIT_MS_MIN = 250;
/**
 * Clients of Eureka ask every 10 s where they are set as its document says, and Spring's balancer keeps what it heard for 5 s more. The
 * rest is for the answers to come.
 */
export const EUREKA_HEARS_MS = 17_000;
/** Who is told later than this cannot hold up every rolling deploy. */
export const DRAIN_WAIT_MS_MAX = 20_000;
/** A reader who has not come back for so long asks no more, and what was kept ready for him goes. */
export const SLOW_READERS_WITHIN_MS = 120_000;
/** Services that a member names to the others for that, twice a second. */
export const SLOW_READERS_TOLD_MAX = 64;
/** Readers of one set whose last question is remembered, each by his address: the slowest of them says how long a server drains. */
export const ROLL_POLLERS_MAX = 1_000;
/** Changes of a service that such a reader may have missed and still be told one by one. */
export const ROLL_CHANGES_KEPT_MAX = 256;
/** Instances of such a set that are read in one piece: some milliseconds. */
export const ROLL_READ_AT_ONCE_MAX = 500;
/** Instances in all such sets together: a kilobyte each, decoded. */
export const ROLL_SETS_INSTANCES_MAX = 100_000;
/** Such sets that are empty and unused, as for names that do not exist: ten kilobytes each. */
export const ROLL_EMPTY_SETS_MAX = 256;
/** What a server says of itself over HTTP: tags and ports of an instance take a few kilobytes. */
export const HTTP_BODY_BYTES_MAX = 64 * 1024;
/** Of all bodies over HTTP that are still coming: sixty of the largest values. Small ones find room beside them. */
export const HTTP_BODIES_BYTES_MAX = 64 * 1024 * 1024;
/** Objects and lists within each other in such a body: no message has more than four. */
export const HTTP_BODY_DEPTH_MAX = 16;
/** Services and rows that the page is shown at once: nobody reads more, and a browser draws them in some milliseconds. */
export const PAGE_ROWS_MAX = 200;
/** Of each kind of thing that a search over everything finds: who sees more types another letter. */
export const PAGE_FOUND_MAX = 20;
/** Of a value that the page shows as text; a longer one is read by itself. */
export const PAGE_VALUE_BYTES_MAX = 64 * 1024;
/** Of values that the page exports or imports as one file: a browser holds them several times over. More goes by the command line. */
export const PAGE_FILE_BYTES_MAX = 64 * 1024 * 1024;
/** Values that a search on the page looks at: some fifty milliseconds of work, in pages. */
export const PAGE_WALK_MAX = 50_000;
/** Between two makings of a view: nobody reads faster. */
export const PAGE_PAUSE_MS = 500;
/** Of a processor, for all makings together: the page must not harm what it shows. */
export const PAGE_SHARE_MAX = 0.03;
/** A view is remembered so long after somebody has looked, for whoever comes back. */
export const PAGE_LINGER_MS = 10_000;
/** Views that differ, by what is asked for and by who may see what: each is up to a few hundred kilobytes. */
export const PAGE_MAKINGS_MAX = 200;
/** Answers that a member remembers for the page, for each who looks: of members, calls and a few services. */
export const PAGE_ANSWERS_MAX = 100;
/** Questions that an address may ask over DNS in a second: ten times what a busy proxy asks. */
export const DNS_QUESTIONS_PER_SECOND_MAX = 5_000;
/** Strangers who are told in a second that they are refused: whoever borrows addresses reaches nobody with more. */
export const DNS_REFUSALS_PER_SECOND_MAX = 1_000;
/** Questions over DNS that wait while a member that has just started learns of the services, and for how long: askers try again after a second. */
export const DNS_WAITING_MAX = 1_000;
export const DNS_WAIT_MS_MAX = 900;
/** Replies kept of a service as it stands: each name, type and size that is asked for has one, of 64 KiB at most. */
export const DNS_REPLIES_KEPT_MAX = 64;
/** An asker over TCP who says nothing for so long asks nothing more: proxies keep one connection and ask each second. */
export const DNS_IDLE_MS_MAX = 120_000;
/** A question over HTTP waits for a change for so long at most: proxies give up after a minute, unless told otherwise. */
export const HTTP_WAIT_MS_MAX = 600_000;
/** Event streams and long polls over HTTP at one member, at some ten kilobytes each. */
export const HTTP_WAITING_MAX = 5_000;
/** Requests that a connection sends before it has the answer to the one under way: some kilobytes each. Few clients send any. */
export const HTTP_REQUESTS_AHEAD_MAX = 32;
/**
 * Requests that a connection has open over HTTP/2, with streams of events and long polls among them: what every client expects at least.
 * Whoever needs more opens another connection.
 */
export const HTTP_STREAMS_MAX = 100;
/** Of answers that such a connection has not taken, and of what HTTP/2 keeps for it: a few of the longest lists. It gets no more beside. */
export const HTTP_STREAMS_MEGABYTES_MAX = 32;
/** For a request to come whole, with its body. */
export const HTTP_REQUEST_MS_MAX = 30_000;
/** Who neither says nor takes anything for so long, where something is under way, is cut off: he may come again. */
export const HTTP_UNREAD_MS_MAX = 30_000;
/** Guests' connections without a request: their programs keep them for a minute and a half, and take them to be open. */
export const HTTP_GUEST_IDLE_MS_MAX = 120_000;
/** Sessions of the web UI at one member, each at most 4 KiB: more than a cluster has operators. */
export const UI_SESSIONS_MAX = 1_000;
/** A session of the web UI expires after this long without a request or an open stream. */
export const UI_SESSION_IDLE_MS_MAX = 30 * 60_000;
/** A session of the web UI expires this long after sign-in, whatever its use: one shift. */
export const UI_SESSION_MS_MAX = 8 * 3_600_000;
/** Registrations by Consul's API that a member remembers, some hundred bytes each: more than machines have services. */
export const CONSUL_REGISTERED_MAX = 10_000;
/** Servers that a member looks after at once, a connection or two each: those that do not answer must not keep it from the others. */
export const CONSUL_CHECKS_AT_ONCE_MAX = 500;
/** Whoever wants to be asked more often is asked so often: a check costs more than the heartbeat that it stands for. */
export const CONSUL_CHECK_EVERY_MS_MIN = 1_000;
/** So that three checks fit into the longest session. */
export const CONSUL_CHECK_EVERY_MS_MAX = 180_000;
/** As Consul has it, and no check takes longer. */
export const CONSUL_CHECK_WITHIN_MS_MAX = 10_000;
/** Of one service. */
export const CONSUL_PROBES_MAX = 4;
/** Another member takes over when the one that looked after a server has died; all of them may be restarted one after the other. */
export const CONSUL_EXAMINED_TTL_MS_MIN = 60_000;
/** Who hold a semaphore at once. Whoever waits reads the line of all of them: some hundred kilobytes. */
export const SEMAPHORE_LIMIT_MAX = 1_000;
/** An answer to a guest that is shorter fits into a packet, and packing it would save nothing. */
export const HTTP_PACKED_BYTES_MIN = 1_400;
/** An answer over HTTP that is longer waits until the member has done what else there is: each takes it some milliseconds. */
export const HTTP_ANSWER_AT_ONCE_BYTES_MAX = 256 * 1024;
/** Instances written as JSON in one piece: some fifty kilobytes, in less than a millisecond. */
export const HTTP_INSTANCES_AT_ONCE_MAX = 100;
/** Blocking queries that are resumed or answered in one turn of the event loop. */
export const HTTP_RESPONSES_AT_ONCE_MAX = 16;
/** Encoded responses that are cached for one revision of a list, one for each filter. */
export const HTTP_CACHED_BODIES_MAX = 64;
/** Their total size, as a multiple of the largest. */
export const HTTP_CACHED_BODIES_SIZE_FACTOR = 8;
/** Snapshots of services under way at once: each takes a millisecond of a turn. */
export const SNAPSHOTS_AT_ONCE_MAX = 8;
/** Instances kept encoded for subscribers that begin: some fifty thousand. */
export const INSTANCE_BYTES_KEPT_MAX = 32 * 1024 * 1024;
/** Data of the instances in one message of a snapshot: well inside SLICE_MS_MAX. */
export const ROLL_PART_BYTES_MAX = 128 * 1024;
/** Events kept for watches that resume or lag. */
export const HISTORY_EVENTS_MAX = 100_000;
export const HISTORY_BYTES_MAX = 64 * 1024 * 1024;
/** Replay that a start has to do, up to a second of it; a checkpoint is taken when any is reached. */
export const CHECKPOINT_ENTRIES = 256 * 1024;
/** Of log. */
export const CHECKPOINT_BYTES = 16 * 1024 * 1024;
export const CHECKPOINT_INTERVAL_MS = 5_000;
/**
 * Of log, written last and kept at least, for members that were away, in memory too: seconds of the fastest writes, hours
 * of quiet ones. Who misses more is given the state.
 */
export const LOG_KEPT_BYTES = 8 * 1024 * 1024;
/** Less than the log between two checkpoints and a fetched state may take: worth a warning. */
export const DISK_FREE_BYTES_LOW = 256 * 1024 * 1024;
/** Acknowledged into a log that was removed by hand: so long at most. */
export const LOG_PLACE_CHECK_MS = 1_000;
/** Bytes of rows encoded in one slice of a checkpoint: well inside SLICE_MS_MAX. */
export const CHECKPOINT_SLICE_BYTES_MAX = 1024 * 1024;
/** A fetch of a checkpoint that was interrupted can go on for so long. */
export const CHECKPOINT_HELD_MS = 60_000;
/** Log kept for members that fetch a checkpoint; past it they have to start over with a newer one. */
export const CHECKPOINT_HELD_LOG_BYTES_MAX = 1024 * 1024 * 1024;
/** Synchronous work in one piece. */
export const SLICE_MS_MAX = 10;
/**
 * Of one kind of work for clients in a turn of the event loop, while there is more of it: whoever comes meanwhile waits for several
 * turns, and one costs a member a tenth of a millisecond besides.
 */
export const CLIENTS_TURN_MS_MAX = 2;
export const REQUEST_TIMEOUT_MS_DEFAULT = 5_000;
export const REQUEST_TIMEOUT_MS_MAX = 600_000;

/** Joins and departures in the mass that a member remembers, about a kilobyte each: hours of a restless cluster. */
export const TIMELINE_CROWDS_MAX = 1_000;
/** Instances that left, of which it remembers with whom, about a hundred bytes each; the last half as many in any case. */
export const TIMELINE_LEAVERS_MAX = 50_000;
/** Departures that it takes from the record when it starts, or gets its state as a whole: a few milliseconds' work. */
export const TIMELINE_RECALLED_MAX = 2_000;
/** Changes of leader that it remembers. */
export const TIMELINE_LEADERS_MAX = 200;
/** Of instances that came or went together, so many are looked at, then a sample: some microseconds each. */
export const CROWD_SAMPLE_MAX = 1_000;
/** Instances whose JSON is larger are not read for what they share: parsing it holds up every member. */
export const TRAITS_DATA_BYTES_MAX = 16 * 1024;
/** Of a zone, a host or a version: longer ones are no names, and a thousand events keep some of each. */
export const TRAIT_CHARACTERS_MAX = 128;
/** Values told apart of what they may have in common: a few hosts or services at fault, not a whole fleet. */
export const TRAIT_VALUES_MAX = 32;

/** Warnings and errors of its log that a member remembers: hours, unless something repeats itself. */
export const LOG_LINES_KEPT_MAX = 500;
/** Of one of them. Stacks are longer, and stand in the log itself. */
export const LOG_LINE_CHARACTERS_MAX = 500;
/** Requests that take this long may be kept for whoever asks what was slow; a healthy member answers in a tenth of it. */
export const SLOW_REQUEST_MS = 20;
/** Kept of each minute of an hour. */
export const SLOW_REQUESTS_A_MINUTE = 5;
/** Shown of the largest nodes. */
export const LARGEST_NODES_MAX = 100;

// ---- How calls go ----
/** Callers say so this often: a graph by the minute, and little to say. */
export const CALL_REPORT_MS = 10_000;
/** A caller whom the new version of a split service fails does not wait for that: a rollout is to return within seconds. */
export const CALL_REPORT_SOON_MS = 1_000;
/** So often in a row; in the long run once as often as the others: callers by the thousand may see the same version fail. */
export const CALL_REPORTS_SOON_MAX = 8;
/** In one report; all beyond is summed by service. Ten thousand callers send a member a megabyte a second so, if all have so much to say. */
export const CALL_REPORT_ROWS_MAX = 200;
export const CALL_REPORT_BYTES_MAX = 8 * 1024;
/** More than anybody makes while no member can be reached. */
export const CALLS_PER_REPORT_MAX = 1_000_000_000;
/** What a member keeps, in minutes: "how was it an hour ago" by service, "which one is it" by instance. */
export const CALLS_MINUTES = 60;
export const CALLS_INSTANCE_MINUTES = 15;
/** Of all that: a quarter of an hour of five thousand instances. The oldest goes first. */
export const CALLS_BYTES_MAX = 32 * 1024 * 1024;
/** Of one minute, shared by those who report: what comes last is called least. */
export const CALLS_MINUTE_BYTES_MAX = CALLS_BYTES_MAX / 4;
/**
 * Identities whose reports on a split service a member keeps for each step, at up to 3 KiB each.
 * Reports of further identities do not count towards the split.
 */
export const SPLIT_REPORTERS_MAX = 256;
/** Shown of services or instances: a page. */
export const CALLS_ROWS_MAX = PAGE_NODES_MAX;
/** Services whose call counts a member sends in each status message: about 5 KiB. */
export const CALL_COUNTS_SHARED_MAX = 256;

// ---- Messages ----
/** A client's request on the wire. */
export const REQUEST_BYTES_MAX = 1536 * 1024;
/** Of requests that have not come whole, over all calls of one connection: forty of the largest at once. */
export const UNFINISHED_REQUESTS_BYTES_MAX = 64 * 1024 * 1024;
/** A frame between members: heartbeats never queue behind more. */
export const PEER_FRAME_BYTES_MAX = 4 * 1024 * 1024;
/** Appends and forwards are cut into pieces of this size: one is written while the next is prepared. */
export const PEER_CHUNK_BYTES = 32 * 1024;
/** Appends and forwards waiting for one peer; Raft's window of unanswered appends stays well below. */
export const PEER_BULK_QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/** Votes, heartbeats and answers waiting for one peer: many seconds of them. */
export const PEER_URGENT_QUEUE_BYTES_MAX = 1024 * 1024;
/** Bytes of one direction in the network: a ping passes them within its timeout at 2 Mbit/s. */
export const PEER_WINDOW_BYTES = 256 * 1024;
/** After each so many a member says how much it has read: a quarter of the window, so that the other side need not stop. */
export const PEER_TAKEN_BYTES = 64 * 1024;
/** Addresses of one DNS name that are asked at once: one answer is enough, for each member knows the cluster. */
export const NAME_ADDRESSES_MAX = 32;
/** Questions about who is a member, open at one member: operators ask one at a time, a newcomer too. */
export const MEMBERSHIP_QUESTIONS_MAX = 64;
/** Of an answer to one: it names each member a few times at most. */
export const MEMBERSHIP_TEXT_BYTES_MAX = 4096;
/**
 * Clients' questions that a member passes on to others, under way at once and shared by their holders: a command asks a few of
 * each member, and each question has a connection of its own.
 */
export const PASSED_QUESTIONS_MAX = 64;
/** Each costs a link from every member, and a place in every configuration. Past it silent ones make room. */
export const LEARNERS_MAX = 128;
/** Removed members that are remembered; one that is forgotten is so far behind that nobody heeds it. */
export const REMOVED_MEMBERS_MAX = 1024;
/** Newcomers whose names are barred and who wait for an operator's word. */
export const WAITING_NEWCOMERS_MAX = 64;
/** Names, ids, addresses, versions, and why a link ends; a DNS name has at most 253 bytes. */
export const PEER_TEXT_BYTES_MAX = 512;

/** Of one member's changes, kept by a leader that is not open yet; what is beyond comes again. Above a sender's window. */
export const EARLY_FORWARDS_BYTES_MAX = 16 * 1024 * 1024;

// ---- The log on disk ----
/** Trimming removes whole segments, and a start reads all that are left: half of CHECKPOINT_BYTES. */
export const LOG_SEGMENT_BYTES = 8 * 1024 * 1024;
/** Writes that wait for the disk share one frame up to this size; a single larger one has its own. */
export const LOG_FRAME_BYTES_MAX = 4 * 1024 * 1024;

// ---- Backups ----
/** Rows that a member reads and sums up in one piece for a backup: a few milliseconds' work… */
export const BACKUP_PIECE_BYTES = 128 * 1024;
/** …and how long it does nothing for it then: a gigabyte still takes minutes only. */
export const BACKUP_PAUSE_MS = 5;
/** Of a backup: a piece, or one row, which is a node with its data or a session with its window. */
export const BACKUP_BLOCK_BYTES_MAX = 8 * 1024 * 1024;
/** Given out by one member at the same time: each reads the whole state from its disk. */
export const BACKUPS_AT_ONCE_MAX = 2;
/** For a majority to confirm what is committed, and for the state to be on disk. */
export const BACKUP_BEGINS_MS_MAX = 30_000;
/** Whoever takes no block for so long is not waited for: the state on disk is held for him. */
export const BACKUP_STALL_MS = CHECKPOINT_HELD_MS;
/** Rows that a restore writes at once; as many are read meanwhile. */
export const RESTORE_BATCH_BYTES = 2 * 1024 * 1024;
/** After a restore, for servers to come back and claim their places on the roll: some attempts of the slowest. */
export const RESTORED_SESSION_MS = 60_000;

// ---- Raft ----
/** One append; several fit into a peer frame, and a follower's disk is busy with one for about a millisecond. */
export const RAFT_APPEND_BYTES_MAX = 256 * 1024;
/** Appends to one follower without an answer: enough to cover a slow sync at full speed. */
export const RAFT_INFLIGHT_APPENDS_MAX = 64;
export const RAFT_INFLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** Entries a leader has taken and not committed; past it proposals are turned away. */
export const RAFT_UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024;
/** Reads that wait for a round; each belongs to a request, which is bounded already. */
export const RAFT_READS_PENDING_MAX = PENDING_REQUESTS_MAX;
/** Read requests of a follower under way at once; the rest batch behind them. */
export const RAFT_FORWARDED_READS_MAX = 4;
/** How far a message may run ahead of our term: more than any cluster's life, less than what would exhaust it. */
export const RAFT_TERM_JUMP_MAX = 2 ** 32;
/** Watches on one member: each costs about half a kilobyte. */
export const WATCHES_MAX = 1_000_000;
/** Told of one change in one piece of work: a few milliseconds. The others read it from the history, turn by turn. */
export const WATCHES_TOLD_AT_ONCE_MAX = 5_000;

// ---- Callers who are nobody yet ----
/** For a request to come whole: a megabyte over the slowest network. */
export const STRANGER_REQUEST_MS_MAX = 30_000;
/** Calls that strangers hold open at one member, each some two kilobytes; past it each connection has a few. */
export const STRANGERS_CALLS_MAX = 10_000;
export const STRANGER_CALLS_FREE = 8;
/** The same for what they have sent of requests that are not whole; all together UNFINISHED_REQUESTS_BYTES_MAX. */
export const STRANGER_BYTES_FREE = 16 * 1024;
/** Of a message at ZooKeeper's port: a greeting, a password, and the watches of a client that comes back. */
export const STRANGER_FRAME_BYTES_MAX = 128 * 1024;
/** Addresses and names of those who failed, a hundred bytes each. */
export const FAILURES_KNOWN_MAX = 10_000;

// ---- JWTs of other issuers ----
/** Public keys of an issuer, in the state or fetched: ten times what the largest providers have. */
export const JWKS_BYTES_MAX = 64 * 1024;
/** To read an issuer's keys, discovery included: callers wait for it, and ask again after some seconds. */
export const JWKS_FETCH_MS_MAX = 3_000;
/** Between two questions to an issuer that unknown keys cause: much less than sessions live, and no load for anybody. */
export const JWKS_PAUSE_MS = 2_000;
/** Then keys are read again: so long one that was withdrawn is good. */
export const JWKS_AGE_MS = 300_000;
/** Tokens known to be good, some 300 bytes each: one for each caller, and those that took their places. */
export const JWTS_KNOWN_MAX = 50_000;
/** Under way at once: the callers of a member that has just started. */
export const JWT_CHECKS_MAX = 4_096;
/** Of the eight threads that a member has for its disk and for this. */
export const JWTS_VERIFIED_AT_ONCE = 2;
/** Clocks of issuers and members differ. */
export const JWT_LEEWAY_MS = 30_000;

// ---- Certificates ----
/** The CAs that a Linux distribution trusts, all in one file, are a quarter of it. */
export const CREDENTIAL_FILE_BYTES_MAX = 1024 * 1024;
/** Between looks at the files: certificates are replaced days before they end, and three small reads cost nothing. */
export const CREDENTIALS_LOOK_MS = 10_000;

/** For a client to say something, and for its handshake: some round trips of the slowest network. */
export const CLIENT_HANDSHAKE_MS_MAX = 10_000;
/** So long a client of ours waits for a connection: a handshake for one that has gone would keep others waiting in vain. */
export const HANDSHAKE_WAIT_MS_MAX = 1_500;
