/**
 * Client-side cache of one service: its instance list, revision, settings, freshness state and age.
 * It keeps the last known instances through any loss of connection. `reduceCacheState` decides
 * which source the list comes from. Load balancing is done elsewhere.
 */
import type { RollChange } from '../../catalog/changes.js';
import { isSameCluster, isSameHistory } from '../../catalog/epoch-compare.js';
import { type RollView, ServiceNodes, SILENT } from '../../catalog/service-view.js';
import { unreachable } from '../../lib/assert.js';
import type { Cancel, Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import type { Instance } from '../../model/instance.js';
import { RESTORED_SESSION_MS } from '../../model/limits.js';
import { byCreation } from '../../model/node.js';
import { LockedOut } from '../core/log.js';
import { StateCell } from '../core/observable.js';
import type { TreeWatch } from '../core/watch.js';
import type * as api from '../types.js';
import type { DiscoveryState, RevisionNumber } from '../types.js';
import type { SavedPlace, SavedRoll, SavedRolls } from './disk-cache.js';
import { QuorumRead } from './quorum-read.js';

export interface KnownHost {
  readonly time: Time;
  /** Watches the node at `path` and all of its descendants. */
  watch(path: string, signal: AbortSignal | undefined): TreeWatch;
  /** Reads the service's instances with a linearizable read. */
  read(service: string): Promise<api.InstanceList>;
  readonly log: api.ClientLogger;
  /** The disk cache for last known instances, if one is configured. */
  readonly saved?: SavedRolls | undefined;
}

/** Internal listener of the cache. It is notified before the subscribers of `snapshots`. */
export interface KnownListener {
  settings(settings: api.ServiceSettingsView): void;
  /** Called when the instance list has changed. */
  instances(): void;
  ended(): void;
}

/**
 * Maximum age of a disk-cached list that may override a restored backup. Instances in an older list
 * may have been replaced long ago.
 */
const SAVED_AGE_MS_MAX = 600_000;
/**
 * Time for live servers to re-register with a replacement cluster. Only after it does the cache ask
 * the quorum to confirm an empty list.
 */
const REGISTER_AGAIN_MS = 3_000;

export class KnownRoll {
  /**
   * The published instance list and state. It updates when either changes, and closes with the
   * cache.
   */
  readonly sets: StateCell<api.InstanceSet>;
  readonly #service: string;
  readonly #host: KnownHost;
  readonly #listener: KnownListener;
  /** The service's nodes as received from the watch. */
  readonly #nodes: ServiceNodes;
  readonly #view: RollView;
  readonly #watch: TreeWatch;
  /** The quorum read that confirms that the service has no instances. */
  readonly #question: QuorumRead<api.InstanceList>;
  readonly #place: SavedPlace | undefined;
  #settings: api.ServiceSettingsView = SILENT;
  /**
   * The settings at the time of the last published snapshot. Subscribers may depend on them, so a
   * change publishes a new snapshot.
   */
  #shownSettings = this.#settings;
  #known: Known = NOTHING_KNOWN;
  /** Time at which the list was last known to be current. */
  #currentAtMs: number;
  /** The error that ended the watch, if it failed. */
  failure: RollcallError | undefined;
  readonly #lockedOut: LockedOut;

  constructor(
    host: KnownHost,
    options: api.DiscoverOptions & { readonly service: string },
    listener: KnownListener,
  ) {
    const { service, filter, signal } = options;
    this.#service = service;
    this.#host = host;
    this.#listener = listener;
    this.#lockedOut = new LockedOut(host.log, { service });
    this.#nodes = new ServiceNodes(service, filter);
    this.#view = this.#nodes.roll;
    this.#currentAtMs = host.time.nowMs();
    this.#question = new QuorumRead({
      time: host.time,
      read: () => host.read(service),
      answered: (list) => this.#onRead(list),
      isWanted: () => this.#isEmpty,
    });
    this.sets = new StateCell(this.#set());
    this.#place = host.saved?.open({ service, filter, take: () => this.#kept() });
    this.#place?.load().then((roll) => roll && this.#onSaved(roll));
    this.#watch = host.watch(this.#nodes.path, signal);
    this.#watch.deliverTo({
      event: (event) => this.#onEvent(event),
      denied: (error) => this.#onDenied(error),
      ended: (error) => this.#onEnd(error),
    });
  }

  get instances(): readonly Instance[] {
    return this.sets.value.instances;
  }

  get revision(): number {
    return this.#believed.revision;
  }

  get settings(): api.ServiceSettingsView | undefined {
    return this.#known.ground.type === 'nothing' ? undefined : this.#settings;
  }

  get state(): api.DiscoveryState {
    if (this.#isCurrent) this.#watch.checkAge();
    return stateOf(this.#known);
  }

  get ageMs(): number {
    if (this.#isCurrent) this.#watch.checkAge();
    return this.#isCurrent ? 0 : Math.max(0, this.#host.time.nowMs() - this.#currentAtMs);
  }

  async close(): Promise<void> {
    await this.#watch.close();
    this.#onEnd(undefined);
  }

  get #isCurrent(): boolean {
    const state = stateOf(this.#known);
    return state === 'LIVE' || state === 'CONFIRMED_EMPTY';
  }

  #learn(news: News): void {
    this.#known = next(this.#known, news);
  }

  /** Handles a permission error. The cached list is kept and becomes STALE as it ages. */
  #onDenied(error: RollcallError): void {
    if (this.#lockedOut.problem !== undefined || this.#known.isClosed) return;
    this.#lockedOut.heed(error);
    this.sets.set(this.#set());
  }

  #onEvent(event: api.WatchEvent): void {
    // Any event but `stale` proves that access is granted. `stale` only means that there is no
    // leader.
    if (event.type !== 'stale') this.#lockedOut.over();
    switch (event.type) {
      case 'snapshot':
        this.#onSnapshot(event);
        return;
      case 'change':
        this.#onChanges(event.changes, event.revision);
        return;
      case 'live':
        this.#view.confirm(event.revision);
        this.#learn({ type: 'live' });
        this.#retireSaved();
        this.#show();
        return;
      case 'stale':
        if (this.#isCurrent) this.#currentAtMs = this.#host.time.nowMs() - event.ageMs;
        this.#learn({ type: 'stale' });
        this.#show();
        return;
      default:
        unreachable(event);
    }
  }

  #onSaved(roll: SavedRoll): void {
    this.#learn({ type: 'saved', roll, isBehind: this.#isBehind(roll) });
    if (this.#known.isClosed || this.#known.ground.type !== 'saved') return;
    const { time } = this.#host;
    this.#currentAtMs = time.nowMs() - Math.max(0, time.wallMs() - roll.currentAt);
    this.#heed(roll.settings);
    this.#listener.instances();
    this.sets.set(this.#set());
  }

  /**
   * Handles a snapshot. If it empties a non-empty list, the empty list is not published until a
   * quorum read confirms it.
   */
  #onSnapshot(event: api.WatchEvent & { readonly type: 'snapshot' }): void {
    const { clusterEpoch } = this.#believed;
    const isOther = !isSameCluster(clusterEpoch, event.clusterEpoch);
    const isDeserted = this.#nodes.replace(event);
    const isCorrected = this.#isCorrected(clusterEpoch);
    this.#learnSettings();
    if (isCorrected) return this.#show();
    if (this.#known.ground.type === 'saved') this.#retireSavedUnlessBehind();
    else this.#learn({ type: 'told', nobodyAt: isDeserted ? this.#nobodyAt : undefined });
    if (isOther && this.#known.ground.type === 'doubted') this.#question.ask(REGISTER_AGAIN_MS);
    this.#show();
  }

  /**
   * Returns true if the cluster was recently restored from a backup or from a lagging member, so
   * that the pre-restore list takes precedence for a while. `previousEpoch` is the cluster epoch of
   * the published list.
   */
  #isCorrected(history: string | undefined): boolean {
    const isSame = isSameHistory(history, this.#view.clusterEpoch);
    const { ground } = this.#known;
    if (ground.type === 'restored') {
      if (isSame) return true;
      ground.before.stop();
    }
    const isRestored =
      !isSame &&
      (isSameCluster(history, this.#view.clusterEpoch) ||
        this.#view.instances.some(({ restored }) => restored));
    const isOld = ground.type === 'saved' && this.ageMs > SAVED_AGE_MS_MAX;
    if (!isRestored || isOld || this.instances.length === 0) return false;
    const before = new ListBeforeRestore(this.instances, this.#host.time, () => {
      this.#retire();
      this.#show();
    });
    this.#learn({ type: 'restored', before });
    return true;
  }

  /**
   * The watch's revision if it reports no instances while the published list has some; otherwise
   * undefined. Those stay published until the empty list is confirmed.
   */
  get #nobodyAt(): api.RevisionNumber | undefined {
    const isNobody = this.#view.instances.length === 0;
    return isNobody && this.instances.length > 0 ? this.#view.revision : undefined;
  }

  /**
   * Returns true if the member is behind the disk-cached list, typically because it has just
   * started.
   */
  #isBehind({ revision, clusterEpoch }: SavedRoll): boolean {
    return isSameHistory(this.#view.clusterEpoch, clusterEpoch) && this.#view.revision < revision;
  }

  #retireSavedUnlessBehind(): boolean {
    const { ground } = this.#known;
    const isDue = ground.type === 'saved' && !this.#isBehind(ground.roll);
    if (isDue) this.#retireSaved();
    return isDue;
  }

  #retireSaved(): void {
    if (this.#known.ground.type !== 'saved') return;
    this.#retire();
    this.#heed(this.#nodes.settings);
  }

  /** Switches the source of the published list to the watch. */
  #retire(): void {
    this.#learn({ type: 'told', nobodyAt: this.#nobodyAt });
  }

  #onChanges(changes: readonly api.TreeChange[], revision: api.RevisionNumber): void {
    const { settings } = this.#nodes;
    const seen = this.#nodes.apply(changes, revision);
    if (this.#nodes.settings !== settings) this.#learnSettings();
    if (!this.#retireSavedUnlessBehind()) {
      const { ground } = this.#known;
      const isSame = seen.length === 0 && this.#settings === this.#shownSettings;
      if (isSame || ground.type === 'saved') return;
      if (ground.type === 'restored') ground.before.heed(seen);
    }
    this.#show();
  }

  /**
   * Applies the settings from the watch, unless the disk-cached list and its settings are still in
   * use.
   */
  #learnSettings(): void {
    if (this.#known.ground.type !== 'saved') this.#heed(this.#nodes.settings);
  }

  #heed(settings: api.ServiceSettingsView): void {
    this.#settings = settings;
    this.#listener.settings(settings);
    this.#place?.note();
  }

  /**
   * Handles the result of the confirming quorum read. It applies only while the list is still
   * empty, because the watch has newer data otherwise.
   */
  #onRead(list: api.InstanceList): boolean {
    if (this.#known.isClosed || !this.#isEmpty) return true;
    const { instances, revision, clusterEpoch } = list;
    const { revision: known } = this.#view;
    if (!isSameHistory(clusterEpoch, this.#view.clusterEpoch)) return false;
    const { ground } = this.#known;
    const isOlder = ground.type === 'doubted' && revision < ground.at;
    if (isOlder || (instances.length > 0 && revision < known)) return false;
    if (revision >= known) this.#view.replaceWith(list);
    this.#learn({ type: 'read', isNobody: this.#view.instances.length === 0 });
    this.#show();
    return true;
  }

  #show(): void {
    if (!this.#isByMembers || this.#known.isClosed) return;
    if (!this.#isEmpty) this.#learn({ type: 'somebody' });
    if (this.#isCurrent) this.#currentAtMs = this.#host.time.nowMs();
    const { instances, state: shown, error } = this.sets.value;
    const set = this.#set();
    if (instances !== set.instances) this.#listener.instances();
    const isSame = instances === set.instances && error === set.error;
    const isAsSet = this.#settings === this.#shownSettings;
    this.#shownSettings = this.#settings;
    if (!isSame || !isAsSet || shown !== set.state) this.sets.set(set);
    this.#place?.note();
    if (this.#isEmpty && this.#known.ground.type !== 'confirmed') this.#question.ask();
  }

  get #isByMembers(): boolean {
    const { type } = this.#known.ground;
    return type !== 'nothing' && type !== 'saved';
  }

  get #isEmpty(): boolean {
    return this.#known.ground.type !== 'restored' && this.#view.instances.length === 0;
  }

  /** The instance list from the current source, regardless of its freshness. */
  get #believed(): api.InstanceList {
    const { ground } = this.#known;
    if (ground.type === 'saved') return ground.roll;
    if (ground.type === 'restored') {
      const { revision, clusterEpoch, instances } = this.#view;
      return { revision, clusterEpoch, instances: ground.before.correctedBy(instances) };
    }
    return ground.type === 'doubted' ? this.sets.value : this.#view;
  }

  #set(): api.InstanceSet {
    const { instances, revision, clusterEpoch } = this.#believed;
    const { problem } = this.#lockedOut;
    const state = stateOf(this.#known);
    return { instances, revision, clusterEpoch, state, ...(problem && { error: problem }) };
  }

  /**
   * Returns the list to write to the disk cache. Returns undefined for an unconfirmed empty or
   * restored list, so that the file keeps its previous contents.
   */
  #kept(): SavedRoll | undefined {
    const { type } = this.#known.ground;
    const isEmpty = this.#view.instances.length === 0 && type !== 'confirmed';
    const isDoubtful = isEmpty || type === 'restored';
    if (!this.#isByMembers || isDoubtful) return undefined;
    const { instances, revision, clusterEpoch } = this.#view;
    // The file format requires an integer. Round down, so that the list never appears newer than it
    // is.
    const currentAt = Math.floor(this.#host.time.wallMs() - this.ageMs);
    return { instances, revision, clusterEpoch, currentAt, settings: this.#settings };
  }

  #onEnd(error: RollcallError | undefined): void {
    const { ground, isClosed } = this.#known;
    if (isClosed) return;
    this.failure = error;
    const service = this.#service;
    if (error !== undefined) this.#host.log.error({ service, error }, 'service discovery watch failed');
    this.#place?.end();
    this.#learn({ type: 'closed' });
    this.#question.stop();
    if (ground.type === 'restored') ground.before.stop();
    this.sets.close(this.#set());
    this.#listener.ended();
  }
}

/** The source of the published instance list. */
export type Ground =
  /** No data has been loaded yet, from either a member or the disk cache. */
  | { readonly type: 'nothing' }
  /**
   * The disk cache. It is used until a member has caught up with it or confirms a leader, because a
   * member that has just started may be behind.
   */
  | { readonly type: 'saved'; readonly roll: SavedRoll }
  /** The live watch on a member. */
  | { readonly type: 'view' }
  /**
   * The watch has reported an empty list since this revision. The previous list stays published
   * until a quorum read confirms that.
   */
  | { readonly type: 'doubted'; readonly at: RevisionNumber }
  /** A linearizable read has confirmed that the service has no instances. */
  | { readonly type: 'confirmed' }
  /**
   * The cluster was restored from a backup. The pre-restore list corrects the watch's data for a
   * while.
   */
  | { readonly type: 'restored'; readonly before: ListBeforeRestore };

export interface Known {
  readonly ground: Ground;
  /** True if the watch has reported that there is no leader. Only a `live` event clears it. */
  readonly isStale: boolean;
  /** True once the watch has received a leader confirmation. */
  readonly isVouched: boolean;
  readonly isClosed: boolean;
}

export type News =
  /**
   * The disk cache was loaded. `isBehind` is true if the member has not reached the cached list's
   * revision.
   */
  | { readonly type: 'saved'; readonly roll: SavedRoll; readonly isBehind: boolean }
  /**
   * The watch becomes the source. `emptiedAt` is the revision at which it reported all published
   * instances gone, if it did.
   */
  | { readonly type: 'told'; readonly nobodyAt: RevisionNumber | undefined }
  /** The list has at least one instance, either registered or retained from before a restore. */
  | { readonly type: 'somebody' }
  /** A linearizable read has completed. */
  | { readonly type: 'read'; readonly isNobody: boolean }
  | { readonly type: 'restored'; readonly before: ListBeforeRestore }
  | { readonly type: 'live' | 'stale' | 'closed' };

const VIEW: Ground = { type: 'view' };

export const NOTHING_KNOWN: Known = {
  ground: { type: 'nothing' },
  isStale: false,
  isVouched: false,
  isClosed: false,
};

/**
 * Returns the next cache state. Invariant: a non-empty list becomes empty only through committed
 * leave events or after confirmation by a linearizable read.
 */
export function next(known: Known, news: News): Known {
  const { ground } = known;
  if (known.isClosed) return known;
  switch (news.type) {
    case 'saved':
      return isLate(known, news.isBehind)
        ? known
        : { ...known, ground: { type: 'saved', roll: news.roll } };
    case 'told':
      return { ...known, ground: groundOf(news.nobodyAt) };
    case 'somebody':
      return ground.type === 'restored' ? known : { ...known, ground: VIEW };
    case 'read':
      if (ground.type === 'saved') return known;
      return { ...known, ground: news.isNobody ? { type: 'confirmed' } : VIEW };
    case 'restored':
      return { ...known, ground: { type: 'restored', before: news.before } };
    case 'live':
      return { ...known, isStale: false, isVouched: true };
    case 'stale':
      return { ...known, isStale: true, ground: ground.type === 'confirmed' ? VIEW : ground };
    case 'closed':
      return { ...known, isClosed: true };
    default:
      return unreachable(news);
  }
}

/**
 * Returns true if the disk-cached list arrived too late: a member that has caught up with it, or
 * has a leader, responded first.
 */
function isLate({ ground, isVouched }: Known, isBehind: boolean): boolean {
  if (isVouched || ground.type === 'confirmed') return true;
  return ground.type !== 'nothing' && !isBehind;
}

function groundOf(nobodyAt: RevisionNumber | undefined): Ground {
  return nobodyAt === undefined ? VIEW : { type: 'doubted', at: nobodyAt };
}

export function stateOf({ ground, isStale, isClosed }: Known): DiscoveryState {
  if (isClosed) return 'CLOSED';
  if (ground.type === 'nothing') return 'PENDING';
  if (isStale || ground.type === 'saved' || ground.type === 'doubted') return 'STALE';
  return ground.type === 'confirmed' ? 'CONFIRMED_EMPTY' : 'LIVE';
}

/**
 * The list that a client had when its cluster was restored from a backup. For one minute it is more
 * accurate than the backup. Invariant: instances that have registered since are shown as
 * registered, explicitly deregistered ones are removed, and instances known only from the backup
 * are hidden.
 */
export class ListBeforeRestore {
  /** Pre-restore instances that have neither re-registered nor been deregistered since. */
  readonly #left: Map<string, Instance>;
  readonly #cancel: Cancel;
  #roll: readonly Instance[] | undefined;
  #list: readonly Instance[] = [];

  /**
   * `onExpire` is called when the pre-restore list expires and the catalog becomes authoritative.
   */
  constructor(instances: readonly Instance[], time: Time, over: () => void) {
    this.#left = new Map(instances.map((instance) => [instance.id, instance]));
    this.#cancel = time.after(RESTORED_SESSION_MS, over);
  }

  /**
   * Merges the pre-restore list with the current catalog instances, in registration order. Returns
   * the same array while the input is unchanged.
   */
  correctedBy(roll: readonly Instance[]): readonly Instance[] {
    if (roll === this.#roll) return this.#list;
    this.#roll = roll;
    const claimed = roll.filter(({ restored }) => !restored);
    const urls = new Set(claimed.map(({ url }) => url));
    for (const { id } of claimed) this.#left.delete(id);
    for (const { id, url } of this.#left.values()) if (urls.has(url)) this.#left.delete(id);
    this.#list = [...this.#left.values(), ...claimed].sort(byCreation);
    return this.#list;
  }

  /**
   * Removes explicitly deregistered instances. Must be called before the updated list is published.
   */
  heed(changes: readonly RollChange[]): void {
    for (const change of changes)
      if (change.type === 'leave' && change.reason !== 'restored')
        this.#left.delete(change.instance.id);
  }

  stop(): void {
    this.#cancel();
  }
}
