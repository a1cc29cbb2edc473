/**
 * Streams a service to one client as server-sent events: a snapshot of its instances, then each
 * change. It encodes the updates of an `InstanceFeed`.
 */

import type { ServiceState } from '../../../common/catalog/catalog-reader.js';
import type { InstanceChange } from '../../../common/catalog/instance-changes.js';
import type {
  ChangesUpdate,
  InstanceUpdate,
  SnapshotUpdate,
} from '../../../common/catalog/instance-cursor.js';
import { truncateOutput } from '../../../common/health/check-output.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { isRollcallError } from '../../../common/model/errors.js';
import type { Instance, InstanceFilter } from '../../../common/model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX, USER_AGENT_BYTES_MAX } from '../../../common/model/limits.js';
import { toSettingsMessage } from '../../../common/rpc/proto-conversions.js';
import { toJson } from '../../../common/rpc/proto-json.js';
import { toReleaseMessage } from '../../../common/rpc/release-messages.js';
import { getAgeHeader } from '../response-writer.js';
import { type EncodedText, EventStream, encodeText } from '../sse-stream.js';
import { serializeInstance, serializeInstances } from './instance-json.js';
import { getPrincipal, getReader, type Request } from './request-params.js';
import type { DiscoveryDeps } from './route-builders.js';
import { formatSseEvent, parseLastEventId } from './sse-format.js';

export function streamService(
  c: Request,
  deps: DiscoveryDeps,
  filter: InstanceFilter | undefined,
): Promise<Response> {
  const { deps: env, onFault } = deps.context;
  const resumeFrom = parseLastEventId(c);
  const stream = new EventStream(c, deps.streams);
  const fail = (error: unknown) => stream.fail(isRollcallError(error) ? error : onFault(error));
  let flush = (): void => {};
  try {
    const feed = deps.catalogCache.subscribe(c.req.param('service')!, getReader(c), {
      filter,
      appliesRouting: true,
      resumeFrom,
      onChange: () => flush(),
      sink: {
        encode: (update, state) => encodeUpdate(update, state, deps),
        hasCapacity: (measureNext) => stream.hasCapacity(measureNext),
        write: (text) => stream.write(text),
      },
    });
    if (stream.signal.aborted) feed.close();
    else stream.signal.addEventListener('abort', () => feed.close(), { once: true });
    trackSubscriber(c, deps, stream);
    feed.open().then(({ staleMs }) => {
      const { age } = getAgeHeader(staleMs);
      if (age !== undefined && !c.env.outgoing!.headersSent) c.env.outgoing!.setHeader('age', age);
      flush = () => {
        try {
          feed.flush();
        } catch (error) {
          fail(error);
        }
      };
      // Resume in a later event-loop iteration, so that sending ten thousand instances does not
      // block other clients.
      stream.onDrained = () => env.defer(flush);
      flush();
    }, fail);
  } catch (error) {
    fail(error);
  }
  return stream.response;
}

/** Lists the client among the callers of its service until the stream ends. */
function trackSubscriber(c: Request, { context }: DiscoveryDeps, stream: EventStream): void {
  if (context.service === undefined) return;
  const services = new Set([c.req.param('service')!]);
  const userAgent = truncateOutput(c.req.header('user-agent') ?? '', USER_AGENT_BYTES_MAX);
  const untrack = context.service.trackSubscriber(getPrincipal(c), () => {
    return { protocol: 'sse', label: '', userAgent, services, behindSinceMs: stream.fullSinceMs };
  });
  if (stream.signal.aborted) untrack();
  else stream.signal.addEventListener('abort', untrack, { once: true });
}

const CHANGE_TYPE_NAMES: Readonly<Record<InstanceChange['type'], string>> = {
  join: 'JOIN',
  change: 'CHANGE',
  leave: 'LEAVE',
};

function encodeUpdate(
  update: InstanceUpdate,
  state: ServiceState,
  { getEpochAgeMs }: DiscoveryDeps,
): Iterator<string | EncodedText> {
  if (update.type === 'changes') return encodeChanges(update, state.clusterEpoch);
  return update.type === 'snapshot'
    ? encodeSnapshot(update, state, Math.floor(getEpochAgeMs()))
    : [encodeSettings(state)].values();
}

function* encodeSnapshot(
  { instances, resync, isEpochChanged }: SnapshotUpdate,
  { lastChangeRevision: revision, clusterEpoch }: ServiceState,
  epochAgeMs: number,
): Generator<string | EncodedText> {
  yield `id: ${clusterEpoch}:${revision}\nevent: snapshot\ndata: {"instances":[`;
  yield* serializeInstances(instances);
  yield `],"revision":${revision},"resync":${resync},"epochChanged":${isEpochChanged},"epochAgeMs":${epochAgeMs}}\n\n`;
}

function encodeSettings({
  lastChangeRevision: revision,
  clusterEpoch,
  settings,
}: ServiceState): string {
  const json = {
    ...toJson('ServiceSettings', toSettingsMessage(settings, settings)),
    release: toJson('Release', toReleaseMessage(settings.release)),
  };
  return formatSseEvent('settings', JSON.stringify(json), { clusterEpoch, revision });
}

/** The encoded parts of a `changes` event, shared by all clients that receive it. */
const getEncodedParts = memoizeWeak((_: readonly InstanceChange[]): EncodedText[] => []);

function* encodeChanges(
  { revision, changes }: ChangesUpdate,
  clusterEpoch: string,
): Generator<EncodedText> {
  const parts = getEncodedParts(changes);
  for (let i = 0; i * HTTP_INSTANCES_AT_ONCE_MAX < changes.length; i++) {
    if (i === parts.length) {
      const end = (i + 1) * HTTP_INSTANCES_AT_ONCE_MAX;
      const list = changes.slice(end - HTTP_INSTANCES_AT_ONCE_MAX, end).map(serializeChange);
      const start = `id: ${clusterEpoch}:${revision}\nevent: changes\ndata: {"revision":${revision},"changes":[`;
      const suffix = end < changes.length ? '' : ']}\n\n';
      parts.push(encodeText(`${i === 0 ? start : ','}${list.join(',')}${suffix}`));
    }
    yield parts[i]!;
  }
}

function serializeChange(change: InstanceChange): string {
  const reason = change.type === 'leave' ? change.reason : '';
  const instance: Instance = change.instance;
  return `{"type":"${CHANGE_TYPE_NAMES[change.type]}","instance":${serializeInstance(instance)},"reason":"${reason}"}`;
}
