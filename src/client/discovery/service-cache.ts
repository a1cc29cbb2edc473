/**
 * What is known of one service: list, revision, settings, state, age. It keeps the last known instances through every loss of
 * connection; what they rest on is decided in `next`. Who is picked from the list is not its business.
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
  /** The node and everything below it. */
  watch(path: string, signal: AbortSignal | undefined): TreeWatch;
  /** Linearizable. */
  read(service: string): Promise<api.InstanceList>;
  readonly log: api.ClientLogger;
  /** Where last known instances are kept on disk, if they are. */
  readonly saved?: SavedRolls | undefined;
}

/** Told before those who follow the sets. */
export interface KnownListener {
  settings(settings: api.ServiceSettingsView): void;
  /** The list is another one. */
  instances(): void;
  ended(): void;
}

/** Those of an older file may have been replaced long ago: what came back with a backup is better at once. */
const SAVED_AGE_MS_MAX = 600_000;
/** Servers that live register with another cluster in this time: only then is it asked whether there is nobody. */
const REGISTER_AGAIN_MS = 3_000;

export class KnownRoll {
  /** Changes with the list and with the state; closed at the end. */
  readonly sets: StateCell<api.InstanceSet>;
  readonly #service: string;
  readonly #host: KnownHost;
  readonly #listener: KnownListener;
  /** As members have told it. */
  readonly #nodes: ServiceNodes;
  readonly #view: RollView;
  readonly #watch: TreeWatch;
  /** Whether there is nobody. */
  readonly #question: QuorumRead<api.InstanceList>;
  readonly #place: SavedPlace | undefined;
  #settings: api.ServiceSettingsView = SILENT;
  /** Those in force when the set was shown last: who follows it may go by them, too. */
  #shownSettings = this.#settings;
  #known: Known = NOTHING_KNOWN;
  /** When the view was last known to be current. */
  #currentAtMs: number;
  /** Why it ended by itself. */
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

  /** What is shown stays, and turns STALE by its age. */
  #onDenied(error: RollcallError): void {
    if (this.#lockedOut.problem !== undefined || this.#known.isClosed) return;
    this.#lockedOut.heed(error);
    this.sets.set(this.#set());
  }

  #onEvent(event: api.WatchEvent): void {
    // It is let in. That nobody leads says nothing of that.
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

  /** A list that a gap left empty is not shown before it was confirmed. */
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
   * Whether the cluster came back lately from a backup, or from a member that knew less, so that what was shown before
   * corrects it. `history`: of that.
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

  /** The view's revision when nobody is left in it of all who are shown: they are still shown until that is confirmed. */
  get #nobodyAt(): api.RevisionNumber | undefined {
    const isNobody = this.#view.instances.length === 0;
    return isNobody && this.instances.length > 0 ? this.#view.revision : undefined;
  }

  /** The member has not come as far as the saved list: it has just started. */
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

  /** From now on the view counts. */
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

  /** Those of a saved list stay in force as long as it does. */
  #learnSettings(): void {
    if (this.#known.ground.type !== 'saved') this.#heed(this.#nodes.settings);
  }

  #heed(settings: api.ServiceSettingsView): void {
    this.#settings = settings;
    this.#listener.settings(settings);
    this.#place?.note();
  }

  /** What it says counts only while the view is still empty; the watch knows of what came after. */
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

  /** What the list rests on, whatever the state. */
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

  /** Nothing of what is doubted: the file keeps what was there before. */
  #kept(): SavedRoll | undefined {
    const { type } = this.#known.ground;
    const isEmpty = this.#view.instances.length === 0 && type !== 'confirmed';
    const isDoubtful = isEmpty || type === 'restored';
    if (!this.#isByMembers || isDoubtful) return undefined;
    const { instances, revision, clusterEpoch } = this.#view;
    // Whole, as the file wants it; never later than it was.
    const currentAt = Math.floor(this.#host.time.wallMs() - this.ageMs);
    return { instances, revision, clusterEpoch, currentAt, settings: this.#settings };
  }

  #onEnd(error: RollcallError | undefined): void {
    const { ground, isClosed } = this.#known;
    if (isClosed) return;
    this.failure = error;
    const service = this.#service;
    if (error !== undefined) this.#host.log.error({ service, error }, 'discovery ended');
    this.#place?.end();
    this.#learn({ type: 'closed' });
    this.#question.stop();
    if (ground.type === 'restored') ground.before.stop();
    this.sets.close(this.#set());
    this.#listener.ended();
  }
}

/** What the list that is shown rests on. */
export type Ground =
  /** Neither a member nor a file has said anything. */
  | { readonly type: 'nothing' }
  /** A file, until a member knows as much, or follows a leader: one that has just started is behind. */
  | { readonly type: 'saved'; readonly roll: SavedRoll }
  /** What members say. */
  | { readonly type: 'view' }
  /** Members say since this revision that there is nobody; until a read confirms it, what was shown stays. */
  | { readonly type: 'doubted'; readonly at: RevisionNumber }
  /** A linearizable read has found what members say: nobody. */
  | { readonly type: 'confirmed' }
  /** What members say came back from a backup: what was shown before corrects it for a while. */
  | { readonly type: 'restored'; readonly before: ListBeforeRestore };

export interface Known {
  readonly ground: Ground;
  /** The watch says that nobody leads; only the watch takes it back. */
  readonly isStale: boolean;
  /** A member has followed a leader. */
  readonly isVouched: boolean;
  readonly isClosed: boolean;
}

export type News =
  /** The disk was read. `isBehind`: members have not come as far as this list. */
  | { readonly type: 'saved'; readonly roll: SavedRoll; readonly isBehind: boolean }
  /** From now on it counts what members say. `nobodyAt`: that all who are shown are gone, as of this revision. */
  | { readonly type: 'told'; readonly nobodyAt: RevisionNumber | undefined }
  /** Somebody is on the roll, or is held. */
  | { readonly type: 'somebody' }
  /** A linearizable read was answered. */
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

/** Pure. N > 0 becomes 0 only by leaves in the log, or when a linearizable read has confirmed it. */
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

/** A member that knows as much, or follows a leader, was faster than the disk. */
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
 * The list that a caller had when its cluster came back from a backup: for a minute it is better than what the backup
 * says. Invariant: who claims a place since is shown as he says, and who is taken off the roll by somebody's word is not
 * shown any more; whom only the backup knows is not shown either.
 */
export class ListBeforeRestore {
  /** Instances of which nothing was heard since. */
  readonly #left: Map<string, Instance>;
  readonly #cancel: Cancel;
  #roll: readonly Instance[] | undefined;
  #list: readonly Instance[] = [];

  /** `over`: from now on the roll is believed. */
  constructor(instances: readonly Instance[], time: Time, over: () => void) {
    this.#left = new Map(instances.map((instance) => [instance.id, instance]));
    this.#cancel = time.after(RESTORED_SESSION_MS, over);
  }

  /** In the order of joining; the same array as long as the roll is the same. */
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

  /** Called before the list without them is shown. */
  heed(changes: readonly RollChange[]): void {
    for (const change of changes)
      if (change.type === 'leave' && change.reason !== 'restored')
        this.#left.delete(change.instance.id);
  }

  stop(): void {
    this.#cancel();
  }
}
