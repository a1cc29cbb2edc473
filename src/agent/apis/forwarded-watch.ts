/**
 * Streams a watch of the cluster to one local client, with the events that a member would send. It
 * has no queue: under backpressure it stops the watch, and later resumes from the last event sent.
 */
import type { InternalClient } from '../../client/api/internal.js';
import type { TreeWatch } from '../../client/core/watch.js';
import type { WatchEvent } from '../../client/index.js';
import { type ClientMemory, MemoryAccount } from '../../common/admission/client-memory.js';
import { quotaKey } from '../../common/admission/fair-share.js';
import type { ResumePoint } from '../../common/catalog/instance-cursor.js';
import { overloadedError, RollcallError } from '../../common/model/errors.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import { estimateNodesBytes } from '../../common/model/node-size.js';
import {
  toEventMessage,
  toSnapshotNodeMessage,
  toWireMs,
} from '../../common/rpc/proto-conversions.js';
import { toJson } from '../../common/rpc/proto-json.js';
import type { WatchTarget } from '../../protocols/http/routes/node-reads.js';
import type { Request } from '../../protocols/http/routes/request-params.js';
import { formatSseEvent, parseLastEventId } from '../../protocols/http/routes/sse-format.js';
import { EventStream, type EventStreamDeps } from '../../protocols/http/sse-stream.js';
import type { Lease } from '../catalog/pool.js';

/** The SDK assembles a whole snapshot for each stream, and its text must fit in the send buffers. */
const SNAPSHOT_BYTES_MAX = 4 * 1024 * 1024;

interface ForwardedWatchDeps {
  readonly memory: ClientMemory;
  readonly streams: EventStreamDeps;
  acquireClient(): Lease<{ readonly client: InternalClient }>;
}

type DataEvent = Extract<WatchEvent, { readonly type: 'snapshot' | 'change' }>;

export class ForwardedWatch {
  readonly #target: WatchTarget;
  readonly #stream: EventStream;
  readonly #client: InternalClient;
  readonly #memory: ClientMemory;
  readonly #quotaKey: string;
  /** The memory of the snapshot that is being assembled. */
  readonly #account: MemoryAccount;
  /** The client has every change up to here. Undefined until its first snapshot. */
  #position: ResumePoint | undefined;
  #watch: TreeWatch | undefined;
  #liveness: 'live' | 'stale' | undefined;

  constructor(c: Request, deps: ForwardedWatchDeps, target: WatchTarget) {
    this.#target = target;
    this.#position = parseLastEventId(c);
    this.#memory = deps.memory;
    this.#quotaKey = quotaKey(c.get('client').identities);
    this.#account = new MemoryAccount(deps.memory);
    const { resource, release } = deps.acquireClient();
    this.#client = resource.client;
    try {
      this.#stream = new EventStream(c, deps.streams);
    } catch (error) {
      release();
      throw error;
    }
    const close = () => {
      this.#stop();
      release();
    };
    if (this.#stream.isOver) close();
    else this.#stream.signal.addEventListener('abort', close, { once: true });
    this.#stream.onDrained = () => this.#start();
    this.#start();
  }

  get response(): Promise<Response> {
    return this.#stream.response;
  }

  #start(from: number | 'snapshot' = this.#position?.revision ?? 'snapshot'): void {
    if (this.#watch !== undefined || this.#stream.isOver) return;
    const { path, isSubtree } = this.#target;
    const scope = isSubtree ? 'subtree' : 'node';
    const watch = this.#client.watch(path, { scope, from }) as TreeWatch;
    this.#watch = watch;
    watch.deliverTo({
      onEvent: (event) => this.#watch === watch && this.#onEvent(event, watch),
      checkSnapshot: (nodes) => this.#chargeSnapshot(nodes),
      onEnd: (error) => {
        if (this.#watch !== watch) return;
        this.#stream.fail(error ?? new RollcallError('UNAVAILABLE', 'the watch ended: reconnect'));
      },
    });
  }

  #stop(): void {
    const watch = this.#watch;
    this.#watch = undefined;
    this.#account.set(0);
    void watch?.close();
  }

  #restart(from?: 'snapshot'): void {
    this.#stop();
    this.#start(from);
  }

  #onEvent(event: WatchEvent, watch: TreeWatch): void {
    const clusterEpoch = watch.clusterEpoch ?? '';
    const isComparable = this.#position?.clusterEpoch === clusterEpoch;
    if (event.type === 'stale') return this.#onStale(event.ageMs, watch, isComparable);
    // The watch has resumed from a revision of another cluster epoch.
    if (event.type !== 'snapshot' && !isComparable) return this.#restart('snapshot');
    if (event.type !== 'live') return this.#sendData(event, clusterEpoch);
    if (this.#liveness === 'live') return;
    this.#liveness = 'live';
    this.#stream.write(formatSseEvent('live', JSON.stringify({ revision: event.revision })));
  }

  /**
   * The cluster closes the connection of a revoked token, and the SDK reports that only to watches
   * that start afterwards. So a watch that becomes stale starts again.
   */
  #onStale(ageMs: number, watch: TreeWatch, isComparable: boolean): void {
    if (this.#liveness !== 'stale')
      this.#stream.write(formatSseEvent('stale', JSON.stringify({ ageMs: toWireMs(ageMs) })));
    const wasStale = this.#liveness === 'stale';
    this.#liveness = 'stale';
    if (wasStale) return;
    if (isComparable && watch.assembler.isResumable)
      this.#position = { ...this.#position!, revision: watch.revision };
    this.#restart();
  }

  #sendData(event: DataEvent, clusterEpoch: string): void {
    const nodes = event.type === 'snapshot' ? event.nodes : event.changes.map(({ node }) => node);
    this.#account.set(0);
    const bytes = estimateNodesBytes(nodes);
    if (event.type === 'snapshot' && bytes > SNAPSHOT_BYTES_MAX)
      return this.#stream.fail(this.#createTooLargeError());
    // The event history may no longer reach back to the last event that was sent.
    if (event.type === 'change') this.#position = { clusterEpoch, revision: event.revision - 1 };
    if (this.#stream.unsentBytes(() => bytes) > ATTACHMENT_UNSENT_BYTES_MAX) return this.#stop();
    const position = { clusterEpoch, revision: event.revision };
    const text = formatDataEvent(event, position, this.#position);
    this.#position = position;
    this.#stream.write(text);
  }

  #chargeSnapshot(nodes: Iterable<TreeNode>): RollcallError | undefined {
    const bytes = estimateNodesBytes(nodes);
    if (bytes > SNAPSHOT_BYTES_MAX) return this.#createTooLargeError();
    this.#account.set(bytes, this.#quotaKey);
    if (this.#memory.admits(this.#quotaKey)) return undefined;
    return overloadedError(this.#memory.describeRejection(this.#quotaKey));
  }

  #createTooLargeError(): RollcallError {
    const text = `the subtree ${this.#target.path} exceeds the agent's limit of ${SNAPSHOT_BYTES_MAX} bytes for a watch: watch a part of it, or send the request to a member`;
    return new RollcallError('TOO_LARGE', text);
  }
}

function formatDataEvent(
  event: DataEvent,
  position: ResumePoint,
  previous: ResumePoint | undefined,
): string {
  const { revision } = event;
  if (event.type === 'change') {
    const events = event.changes.map(({ node, type, cause }) =>
      toEventMessage({ ...node, type, cause }),
    );
    return formatSseEvent(
      'events',
      JSON.stringify(toJson('Events', { revision, events })),
      position,
    );
  }
  const snapshot = {
    nodes: event.nodes.map(toSnapshotNodeMessage),
    revision,
    complete: true,
    epochAgeMs: event.epochAgeMs ?? 0,
    resync: previous !== undefined,
    epochChanged: previous !== undefined && previous.clusterEpoch !== position.clusterEpoch,
  };
  return formatSseEvent('snapshot', JSON.stringify(toJson('Snapshot', snapshot)), position);
}
